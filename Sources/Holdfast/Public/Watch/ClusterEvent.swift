/// Something that happened to a cluster, or that it did by itself. See `Store.events`.
public struct ClusterEvent: Codable, Sendable, Hashable {
    /// The kinds of the events that have a `condition`.
    public static let conditionBegan = "condition-began", conditionEnded = "condition-ended"

    /// When it happened, by the clock of `node`: milliseconds since 1970.
    public var timeMilliseconds: UInt64
    /// The node that recorded it.
    public var node: UInt64
    /// Higher than the number of each event that `node` knew then. With `node`, it names the event.
    public var number: UInt64
    /// A name for programs, which does not change, such as `leader`. Later releases may add more.
    public var kind: String
    /// Whether the cluster did something that would otherwise need a person.
    public var isAutomatic: Bool
    /// What happened, in a sentence or two.
    public var text: String
    /// Why, in a sentence each.
    public var reasons: [String]
    /// The condition that began or ended.
    public var condition: Condition?
    /// For a condition: whether `node` alerts by itself. If it does not, the other members alert.
    public var isAlerted: Bool?
    /// For `alert-failed` and `alert-delivered`: the `number` of the event that the alert tells of.
    public var alertNumber: UInt64?
}

extension Store {
    /// What happened at this site, oldest first. The members keep the last 1,000 events. This needs no quorum.
    ///
    /// - Parameters:
    ///   - sinceMilliseconds: leaves out what is older; milliseconds since 1970.
    ///   - limit: returns only so many of the newest events.
    public func events(
        sinceMilliseconds: UInt64? = nil, limit: Int? = nil
    ) async throws(HoldfastError) -> [ClusterEvent] {
        let question = EventQuestion(sinceMilliseconds: sinceMilliseconds, limit: limit)
        return try await router.call(EventRequests.list, question, deadline: deadline).events
    }
}
