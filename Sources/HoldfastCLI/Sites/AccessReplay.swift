internal import Holdfast

/// The last change of each token, role and rule among the orphans.
///
/// A replay repeats only revocations: they are final, so they cannot undo a newer decision. It names the rest.
struct AccessReplay {
    private var tokens: [String: (revision: Revision, token: TokenInfo)] = [:]
    private var others: [String: (revision: Revision, sentence: String)] = [:]

    /// Takes orphans in any order.
    mutating func add(_ orphan: SiteOrphan) {
        func note(_ subject: String, _ deed: String) {
            guard others[subject]?.revision ?? 0 <= orphan.revision else { return }
            others[subject] = (orphan.revision, "The \(subject) \(deed)")
        }
        for change in orphan.changes {
            switch change {
            case .token(let token):
                let known = tokens[token.id]
                guard known?.token.state != .revoked else { continue }
                if token.state == .revoked || known?.revision ?? 0 <= orphan.revision {
                    tokens[token.id] = (orphan.revision, token)
                }
            case .role(let name, let grants):
                let words = grants.map { "was set to: " + $0.flatMap(\.words).joined(separator: " ") }
                note("role \(name)", words ?? "was deleted.")
            case .rule(let name): note("rule \(name)", "was changed.")
            case .put, .delete, .published, .deleted, .alias: continue
            }
        }
    }

    private var sortedTokens: [TokenInfo] { tokens.values.sorted { $0.revision < $1.revision }.map(\.token) }
    private var revoked: [TokenInfo] { sortedTokens.filter { $0.state == .revoked } }

    /// What a replay leaves to a person, as sentences.
    private var rest: [String] {
        sortedTokens.filter { $0.state == .active || $0.state == .suspended }.map {
            "The token \($0.name) (\($0.id)) was \($0.state == .active ? "made or resumed" : "suspended")."
        } + others.values.map(\.sentence).sorted()
    }

    /// What a rejoin tells the operator; empty if no orphan is about access.
    var lines: [String] {
        let all = revoked.map { "The token \($0.name) (\($0.id)) was revoked." } + rest
        guard !all.isEmpty else { return [] }
        let advice = "Repeat the revocations and the other lost writes: holdfast site orphans replay --if-unchanged"
        return ["These changes of access never reached the new primary:"] + all.map { "-  " + $0 }
            + (revoked.isEmpty ? [] : [advice])
    }

    /// Revokes the tokens at the primary, and returns how many of them were not revoked there yet.
    func run(at store: Store) async throws(HoldfastError) -> Int {
        for sentence in rest { StandardError.line("Not repeated: \(sentence)") }
        guard !revoked.isEmpty else { return 0 }
        let done = Set(try await store.tokens().filter { $0.state == .revoked }.map(\.id))
        let own = try await store.ownToken()?.id
        var count = 0
        for token in revoked where !done.contains(token.id) {
            guard token.id != own else {
                StandardError.line("Skipped the token \(token.name), which this replay uses. Afterwards, type:")
                StandardError.line("  " + Failure.suggestion(token.commandAgain, after: CommandLine.arguments))
                continue
            }
            do throws(HoldfastError) {
                try await store.revokeToken(token.id)
                count += 1
            } catch {
                guard error.code == .notFound else { throw error }
                StandardError.line(
                    "Skipped the token \(token.name). The primary never had it, or you may not revoke it.")
            }
        }
        return count
    }
}
