internal import ReplicaCore

/// How a rollout goes through its followers.
public struct RolloutOptions: Sendable {
    /// The size of a wave.
    public struct Wave: Sendable, Hashable {
        let count: Int
        let isPercent: Bool

        /// So many followers.
        public static func followers(_ count: Int) -> Wave { Wave(count: count, isPercent: false) }
        /// So many percent of the followers, rounded down, but one at least.
        public static func percent(_ count: Int) -> Wave { Wave(count: count, isPercent: true) }
    }

    /// How many followers switch together after the first one. A group is never split.
    public var atOnce = Wave.percent(25)
    /// How long all followers of the new version must be healthy before the next wave.
    public var soak = Duration.seconds(60)
    /// How long the preparation and each wave may take, besides the soak.
    public var deadline = Duration.seconds(600)
    /// Starts although followers are silent.
    public var skipsSilent = false
    /// Also takes a version that is `incomplete`. Its followers must allow that too.
    public var allowIncomplete = false

    /// The defaults.
    public init() {}
}

/// The last rollout of an alias.
public struct RolloutStatus: Codable, Sendable, Hashable {
    /// The state of a rollout. A later release may add states.
    public enum State: String, Codable, Sendable {
        /// The followers fetch the new version.
        case preparing
        /// Some followers serve it.
        case running
        /// It has failed or was aborted, and the followers go back.
        case undoing
        /// The alias has moved to the new version.
        case done
        /// The alias has stayed where it was.
        case undone
        /// Somebody has set or deleted the alias meanwhile.
        case superseded
    }

    /// A follower of the alias. It has sent these texts itself, so do not trust them.
    public struct Follower: Codable, Sendable, Hashable {
        /// Its name and its directory.
        public var name, directory: String
        /// Its group, if it has one.
        public var group: String?
        /// The version in force.
        public var version: String?
        /// `preparing`, `prepared`, `loading`, `healthy`, `failed` or `silent`.
        public var state: String
        /// Why its last attempt failed.
        public var error: String?
    }

    /// The model and its alias.
    public var name, alias: String
    /// The new version, and the one that the alias named at the start.
    public var version, previous: String
    /// The revision of its start, which tells it from other rollouts.
    public var revision: Revision
    /// Its present state.
    public var state: State
    /// Whether it has not ended yet.
    public var isActive: Bool
    /// How many followers it has reached.
    public var admitted: Int
    /// Why it is undone or superseded.
    public var reason: String?
    /// The time of its last step, in milliseconds since 1970.
    public var changedMilliseconds: UInt64
    /// The followers in the order of their turns, while it is active.
    public var followers: [Follower] = []
    /// Why followers may be missing from that list.
    public var gaps: [String] = []

    init(_ rollout: Rollout) {
        let progress = rollout.progress
        (name, alias, version, previous, revision) = (rollout.name, rollout.alias, rollout.to, rollout.from, rollout.id)
        (state, isActive) = (State(progress.state), progress.state.isActive)
        (admitted, reason) = (Int(clamping: progress.admitted), progress.reason.isEmpty ? nil : progress.reason)
        changedMilliseconds = rollout.time
    }

    /// The same with the followers that the nodes know.
    func seeing(_ census: FollowerCensus) -> RolloutStatus {
        guard isActive else { return self }
        var status = self
        status.gaps = census.gaps.map(\.text)
        status.followers = census.followers(of: alias).sorted { $0.report.place ?? .max < $1.report.place ?? .max }.map
        {
            let report = $0.report
            return Follower(
                name: report.name, directory: report.directory, group: report.group, version: report.servedVersion,
                state: $0.isSilent ? "silent" : report.verdict(in: revision).rawValue, error: report.error)
        }
        return status
    }
}

extension RolloutStatus.State {
    fileprivate init(_ state: Rollout.State) {
        self =
            switch state {
            case .preparing: .preparing
            case .running: .running
            case .undoing: .undoing
            case .done: .done
            case .undone: .undone
            case .superseded: .superseded
            }
    }
}
