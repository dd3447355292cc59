/// How a follower arranges its directory, so that an engine finds the version in force.
public enum FollowerLayout: String, CaseIterable, Sendable {
    /// The link `DIR/current` names the version in force.
    case plain
    /// The directory is a cache of the Hugging Face Hub, for `HF_HUB_CACHE`. The branch `main` is the version in force.
    case hf
    /// The directory is a model repository of Triton. The highest number in `DIR/NAME` is the version in force.
    case triton
}

/// A version that a follower has put in force.
public struct ServedVersion: Codable, Sendable, Hashable {
    /// The model's name.
    public var name: String
    /// Its version.
    public var version: String
    /// Its root hash, in hex. Equal roots are equal files.
    public var root: String
    /// The folder with its files, as an absolute path without links. It names the same files after the next switch.
    public var path: String
    /// When it came into force, in milliseconds since 1970, by this machine's clock.
    public var sinceMilliseconds: UInt64

    /// A version as a test builds it.
    public init(name: String, version: String, root: String, path: String, sinceMilliseconds: UInt64) {
        self.name = name
        self.version = version
        self.root = root
        self.path = path
        self.sinceMilliseconds = sinceMilliseconds
    }
}

/// How far a follower has come. Its directory keeps this for the next start.
package struct FollowerPosition: Codable, Sendable, Equatable {
    /// The revision at which it last read the alias.
    package var revision: UInt64
    /// What its command has last accepted.
    package var accepted: String?
    /// The command has not succeeded since the last switch.
    package var isCommandOwed = false
    /// The alias that has named the accepted version.
    package var alias: String?
    /// The last follower that was no guest had a command or a check.
    package var hasCommand: Bool?
    /// The rollout that has brought the version in force, until the alias names that version.
    package var rollout: UInt64?
    package var refusal: Refusal?
    /// The earlier versions that have served well here, oldest first. The way back to them needs no reader.
    package var proven: [String]?
    /// Who the follower was at `revision`.
    package var identity: Identity?

    /// How a rollout knows a follower.
    package struct Identity: Codable, Sendable, Equatable {
        package var id: String
        /// The follower takes a rollout's version when the waves have reached this number.
        package var place: UInt64

        package init(id: String, place: UInt64) { (self.id, self.place) = (id, place) }
    }

    /// The last version that has failed its trial or its check.
    package struct Refusal: Codable, Sendable, Equatable {
        package var identity: String
        /// The rollout that has brought it.
        package var rollout: UInt64?
        package var reason: String
        /// Only readers have refused it, and not the follower's own command or check.
        package var isOfReader = false

        package init(identity: String, rollout: UInt64?, reason: String) {
            (self.identity, self.rollout, self.reason) = (identity, rollout, String(reason.prefix(1_000)))
        }
    }

    package init(revision: UInt64, accepted: String? = nil) {
        self.revision = revision
        self.accepted = accepted
    }

    package func isProven(_ identity: String) -> Bool { proven?.contains(identity) == true }

    /// Whether the readers of the directory, if it has any, must pass this version before it comes into force.
    package func needsReader(_ identity: String) -> Bool { identity != accepted && !isProven(identity) }

    /// Keeps the last 16 versions, because an alias can be rolled back so often.
    package mutating func setProven(_ identity: String, _ isProven: Bool) {
        let list = (proven ?? []).filter { $0 != identity } + (isProven ? [identity] : [])
        proven = list.isEmpty ? nil : Array(list.suffix(16))
    }
}
