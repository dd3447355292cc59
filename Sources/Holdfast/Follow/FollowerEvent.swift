/// Something that a `Follower` reports. Fields that do not belong to the kind are nil.
public struct FollowerEvent: Sendable, Hashable {
    /// What can happen. A later release may add kinds.
    public enum Kind: String, Sendable {
        /// The first version is in force: the newest if the cluster has answered soon, and else the one on disk.
        case ready
        /// Another version is in force.
        case switched
        /// The version of a rollout, or of a move together, is on disk.
        case prepared
        /// A version is being fetched. This comes at most five times a second.
        case progress
        /// A version could not be fetched or put in force. The follower tries again, and does not repeat the event.
        case failed
        /// The follower cannot read the alias, or the alias names no version. It says so once, and keeps trying.
        case waiting
        /// There is something that a person should know.
        case notice
    }

    /// What happened.
    public var kind: Kind
    /// The model's name.
    public var name: String
    /// The version that it is about.
    public var version: String?
    /// The root hash of that version.
    public var root: String?
    /// The folder of the version in force.
    public var path: String?
    /// The bytes that were fetched for this version since an event last said so.
    public var fetchedBytes: UInt64?
    /// What has really crossed the network for them. A changed chunk crosses as its difference to the version in force.
    public var wireBytes: UInt64?
    /// How far a fetch is.
    public var progress: TransferProgress?
    /// The sentences for people.
    public var message: String?
    /// What kind of failure it is.
    public var code: HoldfastError.Code?
}
