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
    /// What the name means; nil if the token may not pull it.
    let home: ModelHome?
    /// Whether readers of `name` get another model: a fetched one, or one in another letter case.
    let isShadowed: Bool

    /// The model, in its own letter case.
    var name: String { id.name }

    /// The cluster's revision when the request arrived. It is never below the last leap.
    var revision: Revision? { home.map { max($0.revision, $0.leap ?? 0) } }

    /// The caller of a request. It has shown a good token, and may not have any right to the model.
    ///
    /// - Parameter isExact: no other spelling of the name is meant.
    init(of visit: Visit, to name: String, in uploads: HubUploads, isExact: Bool = false) async throws {
        let store = try await visit.inTime { try await visit.writer() }
        guard Names.isModel(name), let token = try visit.token() else {
            throw Refusal(
                .badRequest,
                "That is not a model name. Write NAME or ORG/NAME with up to \(Names.modelBytesMax) letters, digits, '.', '_' and '-'."
            )
        }
        let home = try await visit.inTime { try await uploads.catalog.home(of: name, as: store) }
        if let home, home.wasPushed, home.name == nil, !isExact {
            let reason =
                home.pushed.isEmpty
                ? "\(name) differs only in letter case from another model. Choose another name."
                : Refusal.ambiguous(name, home).message
            throw Refusal(.badRequest, reason)
        }
        let made = await uploads.newRepositories.spelling(of: ID(token: token.id, name: name))
        var held = home?.name.flatMap { $0.lowercased() == name.lowercased() ? $0 : nil }
        // A deleted model keeps no other spelling from beginning a model of its own.
        if let twin = held, twin != name, home?.wasPushed == true,
            try await !visit.inTime({ try await uploads.catalog.hasVersions(twin, as: store) })
        {
            held = nil
        }
        let own = isExact ? name : held ?? made ?? name
        (self.store, self.home, id) = (store, home, ID(token: token.id, name: own))
        isShadowed = home.map { $0.wasPushed ? $0.name == nil || held ?? own != own : $0.fetched != nil } == true
    }

    /// Throws for a model of the upstream. A commit would change it for everybody, and end its fetching.
    func requireNotFetched(head: ModelVersion? = nil) async throws {
        guard home?.wasPushed == false && home?.fetched != nil || head?.isFetched == true else { return }
        let user = try await store.ownToken()?.name ?? "USER"
        let own = "\(user)/\(name.split(separator: "/").last ?? "")"
        throw Refusal(
            .badRequest,
            "\(name) was fetched from an upstream hub, so an upload cannot change it. Upload to a name of your own, "
                + "such as \(own)\(own.lowercased() == name.lowercased() ? "-tuned" : "").")
    }

    /// Throws for a new model without an organisation. At the Hub that name is the user's own, and here it would be shared.
    func requireOrganisationIfNew(in catalog: Catalog) async throws {
        guard !name.contains("/"), try await !catalog.hasVersions(name, as: store) else { return }
        throw Refusal(
            .badRequest,
            "A new model needs an organisation, because all users would share the name \(name). Upload to "
                + "ORG/\(name), with the name of your team or your own for ORG.")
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
