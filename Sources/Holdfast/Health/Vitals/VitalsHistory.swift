internal import NIOCore
internal import Primitives

/// A node's vitals of the last hour, and what they say about the resources that run out.
struct VitalsHistory: Sendable {
    /// One point for so many samples, and so many points: an hour by default.
    static let (samplesPerPoint, pointsMax) = (15, 240)
    /// A forecast needs ten minutes.
    private static let forecastPointsMin = 40

    private(set) var points: [(at: NIODeadline, vitals: NodeVitals)] = []
    private var isDiskFilling = false
    private var isMemoryHigh = false
    private var areFilesHigh = false

    mutating func add(_ vitals: NodeVitals, at time: NIODeadline) {
        points = Array(points.suffix(Self.pointsMax - 1)) + [(time, vitals)]
        // Each ends a little later than it begins, so that it does not flicker.
        isDiskFilling = vitals.diskFullInSeconds ?? .infinity <= (isDiskFilling ? 8 : 6) * 3_600
        func isHigh(_ used: Double, of limit: Double, _ was: Bool) -> Bool {
            limit > 0 && used / limit >= (was ? 0.8 : 0.9)
        }
        isMemoryHigh = isHigh(Double(vitals.memoryBytes), of: Double(vitals.memoryBytesMax), isMemoryHigh)
        areFilesHigh = isHigh(Double(vitals.openFiles), of: Double(vitals.openFilesMax), areFilesHigh)
    }

    /// How long the room lasts, at the pace that the disk has kept in four of the six parts of this history. So one
    /// push, which falls into fewer parts, is no trend. Nil if the disk does not fill.
    func seconds(until roomBytes: UInt64) -> Double? {
        guard points.count >= Self.forecastPointsMin else { return nil }
        func pace(_ from: Int, _ to: Int) -> Double {
            let (first, last) = (points[(points.count - 1) * from / 6], points[(points.count - 1) * to / 6])
            let seconds = (last.at - first.at).inSeconds
            return seconds > 0 ? (Double(first.vitals.diskFreeBytes) - Double(last.vitals.diskFreeBytes)) / seconds : 0
        }
        let steady = min((0..<6).map { pace($0, $0 + 1) }.sorted()[2], pace(0, 6))
        return steady > 0 ? Double(roomBytes) / steady : nil
    }

    /// What runs out at the node, which listens at `endpoint`.
    func conditions(at endpoint: String, isStandby: Bool, isDiskFull: Bool) -> [Condition] {
        guard let vitals = points.last?.vitals else { return [] }
        let (node, metrics) = (vitals.node, "holdfast node metrics --endpoint \(endpoint)")
        var found: [Condition] = []
        if isDiskFilling, !isDiskFull, let seconds = vitals.diskFullInSeconds {
            let left = seconds < 7_200 ? "\(max(Int(seconds / 60), 2)) minutes" : "\(Int(seconds / 3_600)) hours"
            found.append(
                Condition(
                    .diskFilling, node: node,
                    "At this pace, the disk of node \(node) is full within about \(left). "
                        + SpaceWatch.remedy(isStandby: isStandby), isStandby ? metrics : "holdfast model list"))
        }
        if isMemoryHigh {
            found.append(
                Condition(
                    .memoryHigh, node: node,
                    "Node \(node) uses \(ByteSize.text(vitals.memoryBytes)) of the "
                        + "\(ByteSize.text(vitals.memoryBytesMax)) of memory that it may have. "
                        + "Give it more, or the system may end it.", metrics))
        }
        if areFilesHigh {
            found.append(
                Condition(
                    .openFilesHigh, node: node,
                    "Node \(node) has \(vitals.openFiles) open files, and its limit is \(vitals.openFilesMax). "
                        + "Raise the limit, and start the node again.",
                    "ulimit -n \(max(65_536, vitals.openFilesMax * 2))"))
        }
        return found
    }
}
