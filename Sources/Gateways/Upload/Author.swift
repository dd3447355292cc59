internal import Primitives
internal import Holdfast

/// A token that writes to one model.
struct Author: Sendable {
    struct ID: Sendable, Hashable {
        let token: String
        let name: String
    }

    let id: ID
    /// Acts as the token.
    let store: Store

    var name: String { id.name }

    /// The caller of a request. It has shown a good token, and may not have any right to the model.
    init(of visit: Visit, to name: String) async throws {
        store = try await visit.inTime { try await visit.writer() }
        guard Names.isModel(name), let token = try visit.token() else {
            throw Refusal(
                .badRequest,
                "That is not a model name. Write NAME or ORG/NAME with up to \(Names.modelBytesMax) letters, digits, '.', '_' and '-'."
            )
        }
        id = ID(token: token.id, name: name)
    }

    /// Asks the cluster for rights before the work begins. The cluster checks them again at each step.
    func require(_ verbs: String...) async throws {
        for verb in verbs {
            let decision = try await store.checkAccess(of: id.token, to: verb, on: name)
            guard decision.isAllowed else {
                throw Refusal(.forbidden, "This needs the right '\(verb)' on \(name). \(decision.reason)")
            }
        }
    }

    /// The smallest quota that the model is under. Throws if `bytes` alone exceed it.
    func quota(for bytes: UInt64) async throws -> UInt64? {
        let quota = try await store.quotas()
            .filter { $0.models.hasSuffix("*") ? name.hasPrefix(String($0.models.dropLast())) : name == $0.models }
            .map(\.bytes).min()
        if let quota, bytes > quota { throw Refusal.overQuota(quota, of: name) }
        return quota
    }
}
