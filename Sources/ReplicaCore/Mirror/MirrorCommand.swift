package import Primitives

/// A command about the mirror. It needs `ReplicatedState.hasRefs`.
package enum MirrorCommand: Sendable, Hashable {
    /// Makes all these changes to one model, or none.
    case change(String, [MirrorChange])
    /// A gateway cannot reach this upstream, for this reason. Without a reason, the outage is over.
    case outage(String, String?)

    private static let changesMax = 16

    var access: Access {
        guard case .change(let name, let changes) = self else { return .somewhere(.push) }
        return .all(changes.flatMap(\.verbs).map { .model($0, name) })
    }

    /// Each site knows its own outages.
    var isWrite: Bool { if case .change = self { true } else { false } }

    /// Why this command can never be applied, if so.
    var refusal: Refusal? {
        switch self {
        case .outage(let upstream, let reason):
            let fits = [upstream, reason ?? ""].allSatisfy {
                $0.utf8.count <= UpstreamOutage.bytesMax && $0.utf8.allSatisfy(UpstreamOutage.isPrintable)
            }
            return fits ? nil : Refusal(.invalidArgument, "The report of an outage must be short, and in ASCII.")
        case .change(let name, let changes):
            if let fault = Names.fault(ofModel: name) { return Refusal(.invalidArgument, fault) }
            if (1...Self.changesMax).contains(changes.count), changes.allSatisfy(\.isValid) { return nil }
            return Refusal(.invalidArgument, "No mirrored model can have such a commit, branch, name or card.")
        }
    }
}

extension MirrorChange {
    /// What its sender needs on the model. Pins and blocks are the operator's, like policies.
    fileprivate var verbs: [Verb] {
        switch self {
        case .use: [.pull]
        case .point, .serve, .describe, .sameAs, .markPublic, .markPrivate, .wrongBytes: [.push, .pull]
        case .pin, .unpin, .block, .unblock: [.policy]
        case .drop, .dropFiles: [.delete]
        }
    }

    fileprivate var isValid: Bool {
        func isCommit(_ text: String) -> Bool { Hex.isDigits(text, count: 40) }
        func isShort(_ text: String) -> Bool { text.utf8.count <= Limits.labelValueBytesMax }
        func areEntries(_ names: [String]) -> Bool { names.count <= Self.itemsMax && names.allSatisfy(Names.isWord) }
        switch self {
        case .point(let revision, let commit, _), .serve(let revision, let commit):
            return (1...2 * Limits.labelValueBytesMax).contains(revision.utf8.count) && isCommit(commit)
        case .describe(let name, let card):
            return Names.isModel(name) && card.count <= Limits.labelsMax
                && card.allSatisfy { isShort($0.key) && isShort($0.value) }
        case .sameAs(let name): return Names.isModel(name)
        case .markPublic(let commits): return commits.count <= Self.itemsMax && commits.allSatisfy(isCommit)
        case .markPrivate: return true
        case .wrongBytes(let key, _): return isShort(key)
        case .use(let entries), .dropFiles(let entries): return areEntries(entries)
        case .pin(let commit, let files): return (commit == MirrorRecord.whole || isCommit(commit)) && areEntries(files)
        case .unpin(let commit), .block(let commit), .unblock(let commit), .drop(let commit):
            return commit == MirrorRecord.whole || isCommit(commit)
        }
    }
}

/// A gateway's word that an upstream does not answer.
package struct UpstreamOutage: Sendable, Hashable {
    /// The most bytes of its address, and of its reason.
    package static let bytesMax = 200
    private static let lifeMilliseconds: UInt64 = 120_000
    private static let countMax = 8

    package var upstream: String
    package var reason: String
    /// The first report and the last one, in milliseconds since 1970.
    package var since: UInt64
    var last: UInt64

    package static func isPrintable(_ byte: UInt8) -> Bool { byte >= 0x20 && byte < 0x7F }

    /// The outages that somebody has reported shortly before this time.
    package static func read<Rows: RowReader & ~Copyable>(at time: UInt64, rows: borrowing Rows) throws(RowError)
        -> [UpstreamOutage]
    {
        try (rows.value([UpstreamOutage].self, at: RowKey.upstreamOutages) ?? []).filter {
            time < $0.last.plus(lifeMilliseconds)
        }
    }

    /// Takes a report. That makes no revision.
    static func note(_ upstream: String, _ reason: String?, _ group: inout ApplyGroup) throws(RowError) {
        group.overlay.settle()
        var all = try read(at: group.time, rows: group.overlay)
        let since = all.first { $0.upstream == upstream }?.since ?? group.time
        all.removeAll { $0.upstream == upstream }
        if let reason { all.append(UpstreamOutage(upstream: upstream, reason: reason, since: since, last: group.time)) }
        group.overlay.put(RowKey.upstreamOutages, Array(all.suffix(countMax)).encoded())
    }
}
