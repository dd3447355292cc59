internal import RaftCore
internal import ReplicaCore

/// The standby is its primary's prefix at every instant, has nothing that a primary had not committed, and each revision once; what a rewind takes out of a
/// feed is in an orphan row from the same entry on.
///
/// Chain hashes speak for whole histories: a site that has one that was made has all that was made before it, once and in order.
struct SitePrefix {
    /// A site's feed: the position after each of its revisions, in order.
    struct History {
        var positions: [SitePosition] = []
        /// The log index that the site has applied through.
        var reached: LogIndex = 0
    }

    private var histories = [History(), History()]
    /// The hashes after revisions that a site has made itself.
    private var made: Set<Digest> = []
    /// For each revision that was made, the position before it, by the hash after it.
    private var previous: [Digest: SitePosition] = [:]
    /// Revisions that a rewind has moved into orphan rows.
    private(set) var orphaned: Set<Digest> = []
    /// Through which epochs a primary may have made two histories, because a site was set back: what was shipped of the first may still arrive, and be in logs.
    private var doubtfulThrough: UInt64 = 0
    /// A site was set back at some time.
    private(set) var wasSetBack = false

    func reached(_ place: Int) -> LogIndex { histories[place].reached }
    func history(of place: Int) -> History { histories[place] }

    /// Whether a site's feed has a position.
    func has(_ position: SitePosition, _ place: Int) -> Bool { hash(position.revision, place) == position.hash }

    /// The highest revision through which both feeds are the same.
    var common: UInt64 {
        zip(histories[0].positions, histories[1].positions).prefix { $0 == $1 }.last?.0.revision ?? 0
    }

    /// The hash after a revision of a site's feed; nil if the feed does not have the revision.
    func hash(_ revision: UInt64, _ place: Int) -> Digest? {
        guard revision > 0 else { return .zero }
        let index = Self.index(of: revision, in: histories[place].positions)
        guard index < histories[place].positions.count, histories[place].positions[index].revision == revision else {
            return nil
        }
        return histories[place].positions[index].hash
    }

    /// The positions in a site's feed that lie above a revision.
    func positions(above revision: UInt64, _ place: Int) -> ArraySlice<SitePosition> {
        histories[place].positions[Self.index(of: revision + 1, in: histories[place].positions)...]
    }

    /// The index of the first position at or above a revision.
    private static func index(of revision: UInt64, in positions: [SitePosition]) -> Int {
        var (low, high) = (0, positions.count)
        while low < high {
            let middle = (low + high) / 2
            if positions[middle].revision < revision { low = middle + 1 } else { high = middle }
        }
        return low
    }

    /// A site was seeded to a position: what a primary has made up to there, of which the site has the beginning.
    mutating func arrives(_ place: Int, at target: SitePosition) -> String? {
        let name = TwoSites.name(of: place)
        guard made.contains(target.hash) else {
            return "site \(name) was seeded with a revision \(target.revision) that no primary had committed"
        }
        var path: [SitePosition] = []
        var position = target
        while position.revision > 0, !has(position, place) {
            path.append(position)
            position = previous[position.hash] ?? .start
        }
        let shared = Self.index(of: position.revision + 1, in: histories[place].positions)
        if shared < histories[place].positions.count, !wasSetBack {
            return "site \(name) was seeded to revision \(target.revision), and what it had was no prefix of that"
        }
        histories[place].positions.removeSubrange(shared...)
        histories[place].positions += path.reversed()
        return nil
    }

    /// A site has applied through an index and stands at a position; `chain` names the revisions made on the way.
    mutating func reaches(
        _ place: Int, _ index: LogIndex, _ position: SitePosition, chain: [ApplyOutput.ChainLink],
        rewound: ApplyOutput.Rewound?,
        _ record: SiteRecord
    ) -> SiteChange {
        histories[place].reached = index
        var newest: [UInt64: Digest] = [:]
        var kept = min(histories[place].positions.last?.revision ?? 0, position.revision)
        // A leap may follow the rewind in the same group.
        if let rewound, !rewound.isSeed { kept = min(kept, rewound.revision) }
        for link in chain {
            newest[link.revision] = link.hash
            if link.revision <= kept, hash(link.revision, place) != link.hash { kept = link.revision - 1 }
        }
        var change = SiteChange()
        while let last = histories[place].positions.last, last.revision > kept {
            change.undone.append(last)
            histories[place].positions.removeLast()
        }
        change.base = histories[place].positions.last ?? .start
        let name = TwoSites.name(of: place)
        if let lost = change.undone.last, rewound == nil {
            change.violation = "site \(name) has lost revision \(lost.revision) without a rewind"
        }
        let reached = histories[place].positions.last?.revision ?? 0
        for (revision, hash) in newest.sorted(by: { $0.key < $1.key })
        where revision > reached && revision <= position.revision {
            let before = histories[place].positions.last ?? .start
            guard revision == before.revision + 1 || revision > before.revision + Leaps.least else {
                change.violation =
                    "site \(name) is at revision \(position.revision) and has never made \(before.revision + 1)"
                return change
            }
            if previous[hash] == nil { previous[hash] = before }
            change.added.append((SitePosition(revision: revision, hash: hash), before.hash))
            histories[place].positions.append(SitePosition(revision: revision, hash: hash))
            if record.writes(revision) {
                made.insert(hash)
            } else if !made.contains(hash) {
                change.violation = "site \(name) has applied a revision \(revision) that no primary had committed"
            }
        }
        if !has(position, place) {
            change.violation = "site \(name) is at revision \(position.revision) with another hash than it made it with"
        }
        return change
    }

    /// A standby's feed is the beginning of its primary's; `floors` are those of their feeds.
    func check(_ records: [SiteRecord], floors: [UInt64]) -> String? {
        for standby in 0..<2 {
            let (record, other) = (records[standby], records[1 - standby])
            guard record.role == .standby, other.epoch == record.epoch, other.role == .primary || other.role == .fenced,
                record.epoch > doubtfulThrough
            else { continue }
            let last = histories[standby].positions.last ?? .start
            // Disks that were set back, and a primary without the feed that would tell.
            if wasSetBack, last.revision < floors[1 - standby] { continue }
            if !has(last, 1 - standby) {
                return "the standby, at revision \(last.revision), is not a prefix of its primary"
            }
        }
        return nil
    }

    /// What a rewind has undone is in orphan rows, and is nothing that the other site has, too.
    mutating func keeps(
        _ undone: [SitePosition], above base: SitePosition, _ rows: SimulatedRows, _ place: Int
    ) -> String? {
        do throws(RowError) {
            let orphans = try Orphan.list(limit: .max, rows: rows)
            for (index, position) in undone.enumerated() {
                if !wasSetBack, has(position, 1 - place) {
                    return
                        "site \(TwoSites.name(of: place)) has undone revision \(position.revision), which the other one has"
                }
                // The highest comes first.
                let below = index + 1 < undone.count ? undone[index + 1] : base
                let isKept = orphans.contains { _, orphan in
                    orphan.revision == position.revision
                        && orphan.entry.quickHash(after: below.hash) == position.hash
                }
                if !isKept {
                    return
                        "site \(TwoSites.name(of: place)) has undone revision \(position.revision), and no orphan has it"
                }
                orphaned.insert(position.hash)
            }
            return nil
        } catch {
            return "orphans cannot be read: \(error.message)"
        }
    }

    mutating func setBack(_ place: Int, to history: History, epoch: UInt64) {
        histories[place] = history
        doubtfulThrough = max(doubtfulThrough, epoch)
        wasSetBack = true
    }
}

extension SiteRecord {
    /// Whether the site has made a revision itself, and not applied it from the other: epochs tell by their parity who began them.
    func writes(_ revision: UInt64) -> Bool {
        guard let branch = branches.last(where: { $0.position.revision < revision }) else { return beginsOddEpochs }
        return (branch.epoch % 2 == 1) == beginsOddEpochs
    }
}

extension FeedEntry {
    /// The chain hash after this entry, of the hash that the simulator puts in the place of SHA-256.
    func quickHash(after previous: Digest) -> Digest {
        hash(after: previous) { bytes in
            var function = QuickHash()
            function.update(bytes)
            return function.finish()
        }
    }
}
