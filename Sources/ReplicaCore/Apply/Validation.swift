internal import Primitives

/// What makes a command wrong in every state. A leader refuses such a command before it proposes
/// it, and apply refuses it again.
extension Command {
    /// Why this command can never be applied, if so.
    package var refusal: Refusal? {
        switch self {
        case .put(let key, let value, let lease): return Check.put(key, value, lease)
        case .delete(let keys): return keys.refusal
        case .transaction(let transaction): return transaction.refusal
        case .uploadBegin(let id, let name, let version):
            if id == .zero { return Refusal(.invalidArgument, "An upload ID must not be zero.") }
            return Check.name(name) ?? version.flatMap(Check.version)
        case .uploadAdd(_, let first, let ids, let bases):
            if let bases {
                if let refusal = Check.name(bases.name) ?? Check.version(bases.version) { return refusal }
                if bases.ids.count != ids.count { return Refusal(.invalidArgument, "Give one base for each chunk.") }
            }
            if ids.isEmpty || ids.count > Limits.uploadAddMax {
                return Refusal(
                    .invalidArgument, "\(ids.count) chunk IDs in one addition; give 1 to \(Limits.uploadAddMax)")
            }
            if first > Limits.uploadChunksMax || first + UInt64(ids.count) > Limits.uploadChunksMax {
                return Refusal(.resourceExhausted, "An upload has at most \(Limits.uploadChunksMax) chunks.")
            }
            return nil
        case .uploadReserve, .uploadReceived: return nil
        case .quota(let quota): return quota.refusal
        case .uploadSeal(let publication, let name): return Command.publish(publication).refusal ?? name.refusal
        case .publish(let publication), .bucket(_, .revive(let publication, _)):
            if publication.durableOn.count > Limits.membersMax {
                return Refusal(.invalidArgument, "\(publication.durableOn.count) receipts; a cluster is smaller")
            }
            if let refusal = publication.placement?.refusal { return refusal }
            return Check.name(publication.name) ?? publication.version.flatMap(Check.version)
                ?? publication.notes.refusal ?? publication.ifLatest.flatMap { $0.isEmpty ? nil : Check.version($0) }
        case .deletion(let deletion):
            if case .latest(let word) = deletion.condition, !word.isEmpty, let refusal = Check.version(word) {
                return refusal
            }
            return deletion.refusal ?? Check.name(deletion.name) ?? deletion.versions.compactMap(Check.version).first
        case .free(let name, let version, _): return Check.name(name) ?? Check.version(version)
        case .policy(.replace(let old, let new)): return old.refusal ?? new.refusal
        case .policy(.endorse(let name, let version, _, _)): return Check.name(name) ?? Check.version(version)
        case .access(let command): return command.refusal
        case .alias(let change):
            return Check.name(change.name) ?? change.refusalOfAlias ?? change.versions.compactMap(Check.version).first
        case .rollout(let command): return command.refusal
        case .trust: return nil
        case .lineage(let lineage):
            return lineage == .zero ? Refusal(.invalidArgument, "A cluster ID must not be zero.") : nil
        case .audit, .layerDigests: return nil
        case .mirror(let command): return command.refusal
        case .backup(let command): return command.refusal
        case .bucket(_, let command): return command.refusal
        case .automation(let reason):
            guard let reason, reason.utf8.count > AutomationRecord.reasonBytesMax else { return nil }
            return Refusal(
                .invalidArgument, "A reason has at most \(AutomationRecord.reasonBytesMax) bytes. Shorten it.")
        case .raiseFeatures(let version):
            return version > FeatureVersion.first
                ? nil : Refusal(.invalidArgument, "Every cluster has feature version \(version) already.")
        case .site(let command): return command.refusal
        case .compact, .openSession, .closeSession, .uploadAbort, .uploadExpire, .partsExpire, .complete, .beginRefs:
            return nil
        }
    }
}

extension SiteCommand {
    /// Why this command can never be applied, if so.
    var refusal: Refusal? {
        switch self {
        case .stage(let stage):
            if stage.upload == .zero || stage.number == 0 {
                return Refusal(.invalidArgument, "An upload from the primary needs an ID and a number.")
            }
            return Check.name(stage.name) ?? Check.version(stage.version)
                ?? Command.uploadAdd(stage.upload, first: stage.first, ids: stage.ids).refusal
        case .apply(let shipment):
            guard shipment.entries.count <= Limits.shipmentEntriesMax, shipment.durableOn.count <= Limits.membersMax
            else { return Refusal(.invalidArgument, "\(shipment.entries.count) revisions in one shipment") }
            return nil
        case .admit(_, let peer), .meet(let peer): return peer.refusal
        case .vouched(let voucher): return voucher.refusal
        case .foresee(let news, _): return news.refusal
        case .follow(let follow): return follow.primary.refusal
        case .limit(let caps):
            return caps.bytes > 0 && caps.milliseconds > 0
                ? nil : Refusal(.invalidArgument, "The limits of what is kept for the standby must be more than 0.")
        case .pace(let pace): return pace.refusal
        case .seedStep(let step):
            guard step.spans.count <= Limits.seedLeavesMax, step.durableOn.count <= Limits.membersMax else {
                return Refusal(.invalidArgument, "\(step.spans.count) ranges in one step of a seed")
            }
            return nil
        case .dropOrphans(let rewind):
            // The command deletes all rows below the next number, so there must be a next number.
            return rewind < .max
                ? nil
                : Refusal(
                    .invalidArgument,
                    "There is no group \(rewind) of orphans. List them with: holdfast site orphans list")
        case .seed(let head):
            return head.target.revision < Leaps.revisionMax
                ? nil
                : Refusal(
                    .corrupted,
                    "The primary names revision \(head.target.revision), which no primary ever reaches.")
        case .seedClear(let from, let below):
            // A seed has no rows of other kinds.
            let isInside =
                !from.lexicographicallyPrecedes(SeedRecord.start) && !SeedRecord.end.lexicographicallyPrecedes(below)
            return isInside
                ? nil
                : Refusal(
                    .invalidArgument,
                    "A copy of the primary may hold only keys and their old values.")
        case .enroll, .acknowledge, .freeze, .unfreeze, .grant, .promote, .force, .fence, .rewind, .tick, .drilled,
            .holdForSeed, .seedEnd:
            return nil
        }
    }
}

extension SitePeer {
    fileprivate var refusal: Refusal? {
        let isSound =
            site != .zero && !endpoints.isEmpty && endpoints.count <= Limits.siteEndpointsMax
            && keys.members.count <= Limits.membersMax
            && endpoints.allSatisfy { !$0.isEmpty && $0.utf8.count <= Limits.endpointBytesMax }
        return isSound ? nil : Refusal(.invalidArgument, "The other site needs a name and an address.")
    }
}

extension KeySelector {
    /// Why these keys can never be meant, if so.
    package var refusal: Refusal? {
        switch self {
        case .key(let key): Check.key(key)
        case .prefix(let bytes), .from(let bytes): Check.bound(bytes)
        case .range(let from, let below): Check.bound(from) ?? Check.bound(below)
        }
    }
}

extension Transaction {
    /// Why this transaction can never be applied, if so.
    package var refusal: Refusal? {
        for count in [compares.count, then.count, otherwise.count] where count > Limits.transactionItemsMax {
            return Refusal(
                .invalidArgument,
                "A list of the transaction has \(count) items, and the limit is \(Limits.transactionItemsMax). Split it."
            )
        }
        var bytes = 0
        for compare in compares {
            if let refusal = Check.key(compare.key) { return refusal }
            bytes += compare.key.count
            if case .value(let value) = compare.operand { bytes += value.count }
        }
        for list in [then, otherwise] {
            for operation in list {
                if let refusal = operation.refusal { return refusal }
                if case .put(let key, let value, _) = operation { bytes += key.count + value.count }
            }
            if let refusal = Transaction.refusal(ofRepeatedKeysIn: list) { return refusal }
        }
        guard bytes <= Limits.transactionBytesMax else {
            return Refusal(
                .invalidArgument,
                "The transaction has \(bytes) bytes, and the limit is \(Limits.transactionBytesMax). Split it.")
        }
        return nil
    }

    /// One revision changes a key once: no key put twice, or put and deleted, in one list.
    static func refusal(ofRepeatedKeysIn list: [Operation]) -> Refusal? {
        guard list.count > 1 else { return nil }
        var puts: [Bytes] = []
        for case .put(let key, _, _) in list { puts.append(key) }
        puts.sort { $0.lexicographicallyPrecedes($1) }
        for (left, right) in zip(puts, puts.dropFirst()) where left == right {
            return Refusal(.invalidArgument, "The transaction puts the same key twice. Leave one put out.")
        }
        for case .delete(let keys) in list where puts.contains(where: keys.contains) {
            return Refusal(.invalidArgument, "The transaction puts and deletes the same key. Do only one of the two.")
        }
        return nil
    }
}

extension Operation {
    fileprivate var refusal: Refusal? {
        switch self {
        case .put(let key, let value, let lease): Check.put(key, value, lease)
        case .delete(let keys): keys.refusal
        case .range(let query):
            query.space == .system
                ? Refusal(.permissionDenied, "A transaction reads only user keys.") : query.keys.refusal
        }
    }
}

/// Single checks.
private enum Check {
    static func key(_ key: Bytes) -> Refusal? {
        guard !key.isEmpty else {
            return Refusal(.invalidArgument, "The key is empty. Give it at least one character.")
        }
        return bound(key)
    }

    static func bound(_ bytes: Bytes) -> Refusal? {
        guard bytes.count > Limits.keyBytesMax else { return nil }
        return Refusal(
            .invalidArgument,
            "The key has \(bytes.count) bytes, and the limit is \(Limits.keyBytesMax). Use a shorter key.")
    }

    static func put(_ key: Bytes, _ value: Bytes, _ lease: UInt64) -> Refusal? {
        if let refusal = Check.key(key) { return refusal }
        if value.count > Limits.valueBytesMax {
            return Refusal(
                .invalidArgument,
                "The value has \(value.count) bytes, and the limit is \(Limits.valueBytesMax). Push larger data as a model."
            )
        }
        return lease == 0 ? nil : Refusal(.invalidArgument, "Lease \(lease) is unknown: leases do not exist yet.")
    }

    static func name(_ name: String) -> Refusal? { Names.fault(ofModel: name).map { Refusal(.invalidArgument, $0) } }

    static func version(_ version: String) -> Refusal? {
        Names.fault(ofVersion: version).map { Refusal(.invalidArgument, $0) }
    }
}
