/// The primary's changes of tokens, roles and policies that the standby lacks, as far as they can take a right away.
///
/// Revisions cross in order, so a revocation may wait for hours behind a model or a paused link. This list overtakes
/// them with every poll. The standby refuses what the list withdraws, and a forced promotion repeats these withdrawals.
/// Before feature version 6, the promotion brings the tokens back, and tells the operator.
package struct AccessNews: Sendable, Hashable {
    /// The newest value of one system key.
    struct Item: Sendable, Hashable {
        var revision: UInt64
        var key: Bytes
        var value: Bytes

        var bytes: Int { key.count + value.count + 16 }
    }

    /// The primary's `AccessTable.lastRevision` when it made the list.
    package internal(set) var through: UInt64 = 0
    var items: [Item] = []
    /// False if there were more than `Limits.accessNewsBytesMax`.
    package internal(set) var isWhole = true

    /// What is left of the list at a site that has applied this revision.
    func above(_ revision: UInt64) -> AccessNews {
        AccessNews(
            through: through, items: items.filter { $0.revision > revision }, isWhole: isWhole || through <= revision)
    }

    /// Why no primary makes this list, if so.
    var refusal: Refusal? {
        guard items.reduce(0, { $0 + $1.bytes }) > Limits.accessNewsBytesMax else { return nil }
        return Refusal(.invalidArgument, "The primary's list of revoked tokens is too long.")
    }
}

extension AccessNews {
    /// Reads the list for a standby at a revision. Tokens come first.
    init<Rows: RowReader & ~Copyable>(
        after revision: UInt64, through: UInt64, bytesMax: Int = Limits.accessNewsBytesMax, rows: borrowing Rows
    ) throws {
        self.init(through: through)
        let point = ReadPoint(try AppliedState(loading: rows))
        var bytes = 0
        for prefix in [TokenRecord.allKeys, RoleRecord.allKeys, ModelPolicy.allKeys] {
            let found = try History.read(
                RangeQuery(.prefix(prefix), space: .system), at: point, bytesMax: .max, rows: rows)
            for kv in found.kvs where kv.modRevision > revision {
                let change = try AccessTable.Change(key: kv.key, value: kv.value)
                if case .token(_, let token)? = change, token?.state == .active { continue }
                let item = Item(revision: kv.modRevision, key: kv.key, value: kv.value)
                bytes += item.bytes
                if bytes <= bytesMax { items.append(item) } else { isWhole = false }
            }
        }
    }
}

extension AccessTable {
    /// The table by which a site at this revision decides. At a standby, it has the primary's news of tokens and roles.
    /// Otherwise a stolen token could pause the link, wait for its revocation, and undo that with a forced promotion.
    package func withNews(of site: SiteRecord, at revision: UInt64) -> AccessTable {
        guard site.role == .standby else { return self }
        var table = self
        for item in site.accessNews.items where item.revision > revision {
            // No list enters the log unless all its items can be read.
            guard let change = try? Change(key: item.key, value: item.value) else { continue }
            if case .policy = change { continue }
            table.take(change)
        }
        return table
    }
}

/// What a site allows although its primary had withdrawn it.
package struct AccessComeback: Sendable, Hashable {
    /// Tokens that have not ended here, each with the state that it had at the primary.
    package var tokens: [TokenRecord] = []
    /// Roles, each with only the grants that the primary had taken from it.
    package var roles: [RoleRecord] = []
    /// The patterns of models whose policy was another at the primary. It may have withdrawn a signing key.
    package var policies: [String] = []
    package var isWhole: Bool

    /// At a standby: what a forced promotion would bring back. After one: what nobody has withdrawn again.
    package init(at state: ReplicatedState, time: UInt64) throws(DecodeError) {
        let news = state.site.accessNews.above(state.site.role == .standby ? state.applied.revision : 0)
        isWhole = news.isWhole
        var access = state.access
        if state.site.role == .standby, state.featureVersion >= FeatureVersion.sixth {
            let repeated = access.withdrawals(in: access.withNews(of: state.site, at: state.applied.revision))
            for token in repeated.tokens { access.take(.token(token.id, token)) }
            for role in repeated.roles { access.take(.role(role.name, role)) }
        }
        for item in news.items {
            switch try AccessTable.Change(key: item.key, value: item.value) {
            case .token(let id, let theirs)?:
                // The primary forgets only tokens that have ended.
                let wanted = theirs?.state ?? .revoked
                guard var token = access[id], !token.hasEnded(at: time), token.state != wanted else { continue }
                token.state = wanted
                tokens.append(token)
            case .role(let name, let theirs)?:
                let kept = theirs.map { Rights($0) } ?? .nothing
                let lost = (access.role(name)?.grants ?? []).flatMap { $0.parts(includedIn: kept, false) }
                if !lost.isEmpty { roles.append(RoleRecord(name: name, grants: lost)) }
            case .policy(let models, let theirs)?:
                if access.policies[models] != theirs { policies.append(models) }
            default: continue
            }
        }
    }
}

extension AccessNews: Coded {
    package static var codedName: String { "news of tokens and roles" }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(through)
        writer.bool(isWhole)
        writer.varint(items.count)
        for item in items {
            writer.varint(item.revision)
            writer.string(item.key)
            writer.string(item.value)
        }
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> AccessNews {
        var news = AccessNews(through: try reader.varint(), isWhole: try reader.bool())
        for _ in 0..<(try reader.count(itemBytes: 3)) {
            let item = Item(revision: try reader.varint(), key: try reader.string(), value: try reader.string())
            // A list that cannot be read must not enter the log: it would be found only at a promotion.
            _ = try AccessTable.Change(key: item.key, value: item.value)
            news.items.append(item)
        }
        return news
    }
}
