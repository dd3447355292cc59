internal import Primitives

/// What a sender must be, or be allowed to do. Every request and every command has one, and `AccessTable` decides it.
///
/// Members meet all of these. An owner meets what an administrator's token meets.
package enum Access: Sendable, Hashable {
    /// Every valid token of a person or a program, whatever its role.
    case clients
    case members
    case otherSite
    /// The other site, or one that it has replaced.
    case anySite
    /// A join token.
    case joining
    /// An enrolment token.
    case enrolling
    /// A verb about the whole cluster.
    case cluster(Verb)
    /// A verb on all keys that a selector can mean. One rule must cover them all.
    case keys(Verb, KeySelector)
    /// A verb on all models that a pattern can mean.
    case models(Verb, NamePattern)
    /// A verb on at least one name. Whoever answers must still check or filter the names.
    case somewhere(Verb)
    /// Every verb on every name.
    case everything
    case all([Access])
    case either([Access])

    /// A verb on one model.
    package static func model(_ verb: Verb, _ name: String) -> Access { .models(verb, NamePattern(exactly: name)) }

    /// What a read or a watch of these keys needs. Of the system keys, clients see a model's history and rollouts.
    package static func reading(_ keys: KeySelector, in space: Keyspace) -> Access {
        if space == .user { return .keys(.get, keys) }
        if case .key(let key) = keys, let name = Rollout.model(in: key) { return .model(.pull, name) }
        guard case .prefix(let prefix) = keys else { return .members }
        let name = String(decoding: prefix.dropFirst(ModelLog.allKeys.count).dropLast(), as: UTF8.self)
        return Names.isModel(name) && prefix == ModelLog.keys(of: name) ? .model(.pull, name) : .members
    }
}

extension Command {
    /// What the sender of this command needs. The leader checks it, and every node checks it again when it applies the
    /// command. See also `author`.
    package var access: Access {
        switch self {
        case .put(let key, _, _): .keys(.put, .key(key))
        case .delete(let keys): .keys(.del, keys)
        // Both lists count, so that a refusal tells nothing about the compares.
        case .transaction(let asked):
            .all(
                [.clients] + asked.compares.map { Access.keys(.get, .key($0.key)) }
                    + (asked.then + asked.otherwise).map(\.access))
        case .trust: .members
        case .compact: .cluster(.compact)
        case .openSession, .closeSession: .clients
        case .uploadBegin(_, let name, _): .model(.push, name)
        // Apply looks the upload up, and checks its model.
        case .uploadAdd, .uploadReserve, .uploadAbort: .somewhere(.push)
        case .uploadReceived: .members
        case .quota: .cluster(.quota)
        case .publish(let publication), .uploadSeal(let publication, _): .model(.push, publication.name)
        case .deletion(let asked):
            .all(
                [.model(asked.state == .freed ? .deleteNow : .delete, asked.name)]
                    + (asked.isForced ? [.model(.alias, asked.name)] : []))
        case .policy(let command): command.access
        case .alias(let change): change.access
        case .rollout(let command): command.isOfLeader ? .members : .model(.alias, command.name)
        case .access(let command): command.access
        case .site(.follow), .site(.enroll): .everything
        case .site(.admit): .enrolling
        // What an operator begins. The later steps are the leader's own, so that a revocation leaves nothing half done.
        case .site(.freeze), .site(.force), .site(.limit), .site(.pace), .site(.dropOrphans): .cluster(.sites)
        case .site(.rewind): .cluster(.sites)
        case .automation: .cluster(.members)
        case .audit, .layerDigests: .members
        case .backup(let command): command.access
        case .mirror(let command): command.access
        case .bucket(_, let command): command.access
        case .complete, .lineage, .uploadExpire, .partsExpire, .raiseFeatures, .beginRefs, .site, .free: .members
        }
    }
}

extension Operation {
    fileprivate var access: Access {
        switch self {
        case .put(let key, _, _): .keys(.put, .key(key))
        case .delete(let keys): .keys(.del, keys)
        case .range(let query): .reading(query.keys, in: query.space)
        }
    }
}
