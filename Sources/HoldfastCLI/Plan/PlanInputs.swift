/// The inputs of a plan, each with the place where its value came from.
struct PlanInputs {
    /// Where a value came from. An option goes before the cluster, and the cluster before an assumption.
    enum Source: String, Encodable, CaseIterable {
        case given, cluster, assumed
    }

    /// One input, for people.
    struct Input: Encodable, Equatable {
        /// The option that sets it, without the dashes.
        var option: String
        /// Its value; empty for an option that takes none.
        var value: String
        var source: Source
    }

    /// A kind of number: how people write it, and which values make sense.
    struct Kind: Sendable {
        var range: ClosedRange<Double>
        /// What an error asks for.
        var wanted: String
        var read: @Sendable (String) -> Double?
        var write: @Sendable (Double) -> String
    }

    /// The inputs that matter to the plan, in the order in which they were chosen.
    private(set) var all: [Input] = []

    /// Notes an input.
    mutating func note(_ option: String, _ value: String, _ source: Source) {
        all.append(Input(option: option, value: value, source: source))
    }

    /// The value of an option, or else what the cluster knows; nil if there is neither.
    mutating func find(_ option: String, _ kind: Kind, _ given: String?, known: Double?) throws(Failure) -> Double? {
        if let given {
            let value = try kind.value(of: given, for: option)
            note(option, given, .given)
            return value
        }
        guard let known, known.isFinite, known >= 0 else { return nil }
        note(option, kind.write(known), .cluster)
        return known
    }

    /// As `find`, with an assumption as the last choice. The assumption is only listed if it `matters`.
    mutating func choose(
        _ option: String, _ kind: Kind, _ given: String?, known: Double? = nil, assumed: Double, matters: Bool = true
    ) throws(Failure) -> Double {
        if let value = try find(option, kind, given, known: known) { return value }
        if matters { note(option, kind.write(assumed), .assumed) }
        return assumed
    }
}

// The ranges keep every result finite.
extension PlanInputs.Kind {
    static let nodes = whole(1...9)
    static let drills = whole(0...1_000_000)
    static let share = percent(0...1, "from 0% to 100%")
    static let diskFailure = percent(1e-8...0.99, "from 0.000001% to 99%")

    static let time = Self(
        range: 1...(100 * 31_536_000), wanted: "a time from 1s to 100y, such as 30m, 24h or 7d",
        read: { Units.seconds(in: $0).map { Double($0) } }, write: { PlanUnits.time($0).replacing(" ", with: "") })

    static let size = Self(
        range: 1...1e18, wanted: "a size from 1B to 1000PB, such as 500GB",
        read: { Units.bytes(in: $0).map { Double($0) } }, write: { PlanUnits.bytes($0).replacing(" ", with: "") })

    static let speed = Self(
        range: 1e3...1e15, wanted: "a speed from 1kB/s to 1PB/s, such as 125MB/s or 10Gbit/s",
        read: { Units.bytesPerSecond(in: $0).map { Double($0) } }, write: { size.write($0) + "/s" })

    static let price = Self(
        range: 0...1e9, wanted: "a price from 0 to 1000000000, such as 12.50",
        read: { Double($0) }, write: { PlanUnits.number($0) })

    /// The number in `text`, or a usage error that names `option`.
    func value(of text: String, for option: String) throws(Failure) -> Double {
        guard let value = read(text), range.contains(value) else {
            throw .usage("--\(option) cannot be '\(text)'. Give \(wanted).")
        }
        return abs(value)  // The range lets -0 through.
    }

    private static func whole(_ range: ClosedRange<Double>) -> Self {
        Self(
            range: range, wanted: "a whole number from \(Int(range.lowerBound)) to \(Int(range.upperBound))",
            read: { Int($0).map { Double($0) } }, write: { Units.decimal($0, 0) })
    }

    private static func percent(_ range: ClosedRange<Double>, _ limits: String) -> Self {
        Self(
            range: range, wanted: "a percentage \(limits), such as 2%",
            read: { $0.hasSuffix("%") ? Double($0.dropLast()).map { $0 / 100 } : nil },
            write: { PlanUnits.number($0 * 100) + "%" })
    }
}
