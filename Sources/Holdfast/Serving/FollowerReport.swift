internal import Primitives
internal import NIOCore
internal import ReplicaCore

/// What a follower tells a node about itself.
struct FollowerReport: Codable, Sendable, Equatable {
    /// The longest time between two reports.
    static let pause = TimeAmount.seconds(10)
    /// After this time, a follower whose node has failed has reported to another one, or to the same one again.
    static let returnTime = pause + .seconds(5)
    /// A follower is silent when two reports are missing.
    static let silence = pause + returnTime

    /// Different for each copy of a machine. It changes when the machine boots again, but not during a rollout.
    var id: String
    var name: String
    var directory: String
    var model: String
    var alias: String
    var servedVersion: String?
    var servedRoot: String?
    var sinceMilliseconds: UInt64?
    var preparedRoot: String?
    var error: String?
    var isLeaving = false
    /// By the follower's clock, like `sinceMilliseconds`.
    var sentMilliseconds: UInt64 = 0
    /// Its place in rollouts; nil until the follower knows it, and for a release that knows none.
    var place: UInt64?
    var group: String?
    /// The version that it fetches, which `--keep` spares.
    var fetching: String?
    /// How long it has waited for any new version.
    var behindMilliseconds: UInt64?
    /// The rollout that it knows of, and a `Fleet.Verdict`.
    var rollout: UInt64?
    var verdict: String?
    /// How long ago its last passed check began.
    var checkMilliseconds: UInt64?
    /// The model that `model` means, if that is another spelling of its name.
    var home: String?
    /// How long the follower has run.
    var uptimeSeconds: UInt32?

    /// What sentences call the follower.
    var label: String { "\(name) (\(directory))" }

    func verdict(in id: UInt64) -> Fleet.Verdict {
        verdict.flatMap { rollout == id ? .init(rawValue: $0) : nil } ?? .preparing
    }

    /// The same with short texts and without control characters. Its JSON then has less than 2.7 kB.
    var bounded: FollowerReport {
        func cut(_ text: String, _ bytes: Int) -> String {
            String(decoding: text.utf8.prefix(bytes).map { max($0, UInt8(ascii: " ")) }, as: UTF8.self)
        }
        func word(_ text: String) -> String { String(decoding: text.utf8.prefix(64).filter(isPlain), as: UTF8.self) }
        func isPlain(_ byte: UInt8) -> Bool { byte > 0x22 && byte < 0x7F && byte != 0x5C && byte != 0x2F }
        let lastTime: UInt64 = 1 << 47
        return FollowerReport(
            id: String(word(id).prefix(32)), name: cut(name, 128), directory: cut(directory, 256), model: model,
            alias: alias,
            servedVersion: servedVersion.map(word), servedRoot: servedRoot.map(word),
            sinceMilliseconds: sinceMilliseconds.map { min($0, lastTime) }, preparedRoot: preparedRoot.map(word),
            error: error.map { cut($0, 400) }, isLeaving: isLeaving, sentMilliseconds: min(sentMilliseconds, lastTime),
            place: place, group: group.map(word), fetching: fetching.map(word),
            behindMilliseconds: behindMilliseconds.map { min($0, lastTime) }, rollout: rollout,
            verdict: verdict.flatMap(Fleet.Verdict.init)?.rawValue,
            checkMilliseconds: checkMilliseconds.map { min($0, lastTime) }, home: home, uptimeSeconds: uptimeSeconds)
    }
}

extension Store {
    /// Tells a node about a follower.
    func report(_ report: FollowerReport) async throws(HoldfastError) {
        var report = report.bounded
        report.sentMilliseconds = WallClock.milliseconds
        _ = try await router.call(ServingRequests.report, report, deadline: deadline)
    }
}
