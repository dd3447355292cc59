/// How long a cluster keeps things, in milliseconds. Nil where nobody has said so. It needs `FeatureVersion.sixth`.
///
/// Invariants:
/// 1. A site has its own times in a row. That makes no revision, so a new cluster with them can still become a standby.
/// 2. The primary also has `shared` in a system key, which reaches the standby and the archive. Of the row and the key,
///    the longer time counts.
/// 3. Only a member's setting changes a time. It gets shorter only when every member has told its settings.
package struct KeptTimes: Sendable, Hashable, Codable {
    /// Old values of keys, and the audit trail.
    package var history: UInt64?
    package var audit: UInt64?
    /// The objects of a freed version in this site's bucket, and the same for a backup that lacks its bytes.
    package var grace: UInt64?
    package var graceMax: UInt64?
    /// The store comes from a release that stored no times, and its servers have not told theirs yet. So nil does not
    /// mean the default.
    package var isInherited = false

    package static let historyDefault: UInt64 = 86_400_000
    package static let auditDefault: UInt64 = 366 * 86_400_000
    package static let graceDefault: UInt64 = 7 * 86_400_000
    package static let graceMaxDefault: UInt64 = 90 * 86_400_000
    /// Thirty years, so that no sum of times overflows.
    package static let millisecondsMax: UInt64 = 1_000_000_000_000

    fileprivate static let key: Bytes = Array("kept".utf8)[...]
    private static var fields: [(path: WritableKeyPath<KeptTimes, UInt64?>, name: String, usual: UInt64)] {
        [
            (\.history, "history", historyDefault), (\.audit, "audit", auditDefault),
            (\.grace, "bucket grace", graceDefault), (\.graceMax, "longest bucket grace", graceMaxDefault),
        ]
    }

    package init(history: UInt64? = nil, audit: UInt64? = nil, grace: UInt64? = nil, graceMax: UInt64? = nil) {
        (self.history, self.audit, self.grace, self.graceMax) = (history, audit, grace, graceMax)
    }

    /// The times that both sites have. Each has its own bucket.
    package var shared: KeptTimes { KeptTimes(history: history, audit: audit) }

    /// These times, or those of the other where they are longer.
    package func atLeast(_ other: KeptTimes) -> KeptTimes {
        var times = self
        for (path, _, _) in Self.fields {
            times[keyPath: path] = [self[keyPath: path], other[keyPath: path]].compactMap(\.self).max()
        }
        return times
    }

    /// What the stored times become by the settings of the members. The longest setting counts. Keeps (3).
    ///
    /// - Parameters:
    ///   - areAll: whether every member has told its settings.
    ///   - areOfServers: false for a process that only opens the directory, and knows nothing of its node's settings.
    package func following(_ settings: [KeptTimes], areAll: Bool, areOfServers: Bool) -> KeptTimes {
        guard areAll || !isInherited else { return self }
        let wanted = settings.reduce(KeptTimes()) { $0.atLeast($1) }
        var times = self
        for (path, _, usual) in Self.fields {
            guard let time = wanted[keyPath: path], areAll || time >= self[keyPath: path] ?? usual else { continue }
            times[keyPath: path] = time
        }
        if areOfServers { times.isInherited = false }
        return times
    }

    /// The times in the system key.
    package static func shared<Rows: RowReader & ~Copyable>(in rows: borrowing Rows) throws(RowError) -> KeptTimes {
        let revision = try AppliedState(loading: rows).revision
        guard let value = try History.key(key, in: .system, at: revision, rows: rows)?.value else { return KeptTimes() }
        do throws(DecodeError) {
            return try KeptTimes(decoding: value)
        } catch {
            throw .corrupted("the times for which the cluster keeps things", error)
        }
    }

    fileprivate var words: String {
        Self.fields.compactMap { field in self[keyPath: field.path].map { "\(field.name) \($0) ms" } }
            .joined(separator: ", ")
    }
}

extension KeptTimes: Coded {
    package static var codedName: String { "times for which the cluster keeps things" }

    package func encode(into writer: inout ByteWriter) {
        for field in Self.fields { writer.varint(self[keyPath: field.path] ?? 0) }
        writer.bool(isInherited)
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> KeptTimes {
        var times = KeptTimes()
        for field in fields {
            let time: UInt64 = try reader.varint()
            guard time <= millisecondsMax else { throw .invalid(what: codedName) }
            times[keyPath: field.path] = time == 0 ? nil : time
        }
        times.isInherited = try reader.bool()
        return times
    }
}

extension Applier {
    /// Keeps (1) and (2) of `KeptTimes`. Returns what is wrong, if anything.
    mutating func store(_ times: KeptTimes, _ group: inout ApplyGroup) throws(RowError) -> String? {
        guard featureVersion >= FeatureVersion.sixth else {
            return Refusal.needsUpgrade("Storing these times", to: FeatureVersion.sixth).message
        }
        if state.revision > 0, times.words != keptTimes.words {
            group.action = AuditAction("cluster.keep", "", times.words)
        }
        keptTimes = times
        group.overlay.put(RowKey.keptTimes, times.encoded())
        guard state.revision > 0, site.refusalOfWrites == nil, seed == nil else { return nil }
        group.overlay.settle()
        // The row of the state is written only at the end of a group.
        let stored = try History.key(KeptTimes.key, in: .system, at: state.revision, rows: group.overlay)?.value
        guard stored ?? KeptTimes().encoded()[...] != times.shared.encoded()[...] else { return nil }
        group.action = AuditAction("cluster.keep", "", times.words)
        begin(&group)
        try put(KeptTimes.key, times.shared.encoded()[...], lease: 0, in: .system, &group)
        _ = commit(&group)
        return nil
    }
}
