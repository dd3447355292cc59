internal import RaftCore
internal import ReplicaCore

/// A node of one of two sites.
struct SiteNode {
    var place: Int
    var node: NodeID
}

/// What a node of one site says to a node of the other.
struct LinkMessage {
    var from: SiteNode
    var to: SiteNode
    /// The request's number at the node that asks; its answer has the same.
    var number: UInt64
    /// What the story calls it.
    var text: @Sendable () -> String
    /// What happens at the node that it reaches.
    var arrives: @Sendable (SimulatedServices) -> Void
}

extension SiteReport {
    /// What the story calls it.
    var text: String { "\(role) of epoch \(epoch), seen \(seen), at \(position.revision)" }
}

extension SiteAnswer {
    /// What the story calls it.
    var text: String {
        "\(report.text), \(relation) of \(asked.revision), \(entries.count) entries, floor \(feedFloor)\(grant == nil ? "" : ", grant")"
    }
}

/// The weather of the link: nothing on it is dependable.
struct Link {
    /// Out of 1000 messages.
    var lossPerMille = 0
    var duplicationPerMille = 0
    /// Microseconds that are added to a message's way, at most: messages overtake each other.
    var extraDelay: UInt64 = 0
    /// Whether nothing passes to a site.
    var isCut = [false, false]
    /// Nothing arrives before; then all of it does.
    var stalledUntil: Instant = 0

    /// When the copies of a message arrive: none, one or two of them.
    func arrivals(to place: Int, now: Instant, _ climate: SiteClimate, _ dice: inout Dice) -> [Instant] {
        guard !isCut[place], !dice.chance(perMille: lossPerMille) else { return [] }
        let copies = dice.chance(perMille: duplicationPerMille) ? 2 : 1
        return (0..<copies).map { _ in
            let usual = dice.between(climate.latency.low, climate.latency.high)
            return max(now + usual + (extraDelay == 0 ? 0 : dice.between(0, extraDelay)), stalledUntil)
        }
    }
}
