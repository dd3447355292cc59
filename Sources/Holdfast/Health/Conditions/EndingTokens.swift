internal import ReplicaCore

extension AccessTable {
    private static let day: UInt64 = 86_400_000

    /// The conditions about clients' tokens that end within a week. Everybody who may see the status reads them, so
    /// they name a token only by its ID.
    ///
    /// - Parameter isPrimary: the other site speaks only of its own tokens, so that nobody hears of one twice.
    func endingTokens(at now: UInt64, isPrimary: Bool) -> [Condition] {
        var ending: [(id: TokenID, end: UInt64, kind: ConditionFacts.Kind)] = []
        // This runs every second, and `tokens` would sort them all.
        _ = token { token in
            if token.kind == .client, token.state == .active, isPrimary || token.isLocal, let end = token.expires,
                end > now, end - now <= 7 * Self.day
            {
                // A token for one job is meant to end. Its maker's clock may have been a little ahead.
                let isShort = end - min(end, token.created) <= Self.day + 60_000
                ending.append((token.id, end, isShort ? .shortTokenEnding : .tokenEnding))
            }
            return false
        }
        return [ConditionFacts.Kind.tokenEnding, .shortTokenEnding].compactMap { kind in
            let same = ending.filter { $0.kind == kind }
            guard let first = same.min(by: { ($0.end, $0.id) < ($1.end, $1.id) }) else { return nil }
            let others = same.count > 1 ? ", and \(same.count - 1) more within a week" : ""
            let advice =
                kind == .tokenEnding
                ? "Give its users a new one, and revoke it." : "It was made for a day or less, so this may be intended."
            return Condition(
                kind, node: nil,
                "The token \(first.id) ends in \(Wording.span(Double(first.end - now) / 1_000))\(others). \(advice)",
                "holdfast access token list")
        }
    }
}
