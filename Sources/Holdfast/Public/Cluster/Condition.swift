/// Something that is wrong with a node or the cluster, or not finished yet.
public struct Condition: Codable, Sendable, Hashable {
    /// How much it matters, the worst first.
    public enum Severity: String, Codable, Sendable, CaseIterable {
        /// Somebody is refused, or something may be lost.
        case critical
        /// Everything works, but the next failure may not be survived.
        case warning
        /// It ends by itself, or may be intended.
        case info
    }

    /// A name for programs, which does not change, such as `disk-full`.
    public var id: String
    /// How much it matters.
    public var severity: Severity
    /// The node that it is about; nil if it is about the cluster.
    public var node: UInt64?
    /// When it was first seen: milliseconds since 1970.
    public var since: UInt64
    /// What is wrong, in a sentence or two.
    public var text: String
    /// The command to type next; nil if there is nothing to do but wait.
    public var command: String?
    /// What the cluster does about it without a person, in a sentence; nil if it does nothing, or `text` says it.
    public var automatic: String?

    /// A condition as a test or a gateway builds it.
    public init(
        id: String, severity: Severity, node: UInt64? = nil, since: UInt64 = 0, text: String, command: String? = nil
    ) {
        self.id = id
        self.severity = severity
        self.node = node
        self.since = since
        self.text = text
        self.command = command
    }
}
