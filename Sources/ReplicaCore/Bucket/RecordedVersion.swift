/// The bucket's own record of a version. With it, the bucket and its key are enough to bring the version back.
package struct RecordedVersion: Sendable, Hashable {
    /// What the name of a record says. A change makes a new name, and the highest one of a key counts.
    package struct Entry: Sendable, Hashable, Comparable {
        package enum State: String, Sendable, CaseIterable {
            /// An owner has begun to delete its objects.
            case removing
            /// Freed by `delete --now`, or when the time for an undelete was over.
            case erased, freed
            case deleted
            /// A rejoin has undone the version's push. The site that has the orphan may still replay it.
            case orphaned
            case listed

            var isErased: Bool { self == .erased || self == .removing }
            var isFreed: Bool { isErased || self == .freed }
            var isDeleted: Bool { isFreed || self == .deleted }
        }

        package static let folder = "versions/"

        /// A keyed hash of the model's name, the version's name and its content.
        var key: UInt64
        package var era: UInt64
        var sequence: UInt64
        package var state: State

        package var name: String { Self.folder + "\(BucketHold.label(key)).\(era).\(sequence).\(state.rawValue)" }

        /// In a tie, the state that keeps more wins.
        package static func < (left: Self, right: Self) -> Bool {
            func rank(_ entry: Self) -> Int { State.allCases.firstIndex(of: entry.state) ?? 0 }
            return (left.era, left.sequence, rank(left)) < (right.era, right.sequence, rank(right))
        }
    }

    package var version: StoredVersion
    var signed: Endorsement
    /// The claims of the owners that have had this version.
    var histories: [UInt64]
    /// The writer's `BucketLedger.clock`.
    var clock: UInt64
    /// The writer's `rejoinLeap`.
    var leap: UInt64
    /// Its chunks in their order, with the objects that they had. Only a freed version may lack some.
    var rows: [BucketRow]

    var hasAllChunks: Bool { rows.count == version.record.chunks }
    /// The revision at which its state was last decided.
    var revision: UInt64 { max(version.modRevision, leap) }

    /// The last leap of the revisions if this site has ever rejoined, and else 0. A rejoin may have undone a change of
    /// any version, and the leap is above all those changes.
    static func rejoinLeap(in rows: borrowing some RowReader & ~Copyable) throws -> UInt64 {
        guard try rows.value(SiteRecord.self, at: RowKey.site)?.rewoundIndex ?? 0 > 0 else { return 0 }
        return try Leaps.last(before: .max, at: ReadPoint(AppliedState(loading: rows)), rows: rows)
    }

    /// Whether it has the same change of the version, or a later one that an old copy of a disk does not know.
    func covers(_ new: RecordedVersion) -> Bool {
        guard version.record.upload == new.version.record.upload else { return false }
        if revision == new.revision { return version.modTime == new.version.modTime }
        return revision > new.revision && version.modTime > new.version.modTime
    }
}

extension RecordedVersion.Entry {
    /// Room for the records that one change of a version may need, such as repairs.
    private static let sequencesPerRevision: UInt64 = 100

    /// Whether the name alone shows that the record has this revision. If not, the caller must read the record.
    func isFirst(at revision: UInt64) -> Bool {
        sequence.quotientAndRemainder(dividingBy: Self.sequencesPerRevision) == (revision, 0)
    }

    /// The name for a version's change at a revision. A later change gets a higher name, even if the put of this one
    /// has not arrived yet.
    ///
    /// - Parameter recorded: the revision that the previous record states. Nil if that record is unreadable.
    init(key: UInt64, era: UInt64, revision: UInt64, state: State, after last: Self?, recorded: UInt64?) {
        self.init(key: key, era: era, sequence: min(revision, 1 << 55) * Self.sequencesPerRevision, state: state)
        guard let last, last.era >= era else { return }
        let distance = revision - min(recorded ?? revision, revision)
        (self.era, sequence) = (last.era, max(sequence, last.sequence + 1 + min(distance, 1 << 32)))
    }

    /// Groups the names of records by their keys, the newest last.
    package static func grouped(_ names: [String]) -> [UInt64: [Self]] {
        Dictionary(grouping: names.compactMap(Self.init(name:)).sorted(), by: \.key)
    }

    /// Nil for a name of another form.
    init?(name: String) {
        let words = name.dropFirst(Self.folder.count).split(separator: ".")
        guard words.count == 4, let key = UInt64(words[0], radix: 16), let era = UInt32(words[1]),
            let sequence = UInt64(words[2]), sequence < 1 << 63, let state = State(rawValue: String(words[3]))
        else { return nil }
        self.init(key: key, era: UInt64(era), sequence: sequence, state: state)
        guard self.name == name else { return nil }
    }
}

extension StoredVersion {
    /// `NAME@VERSION`.
    package var fullName: String { "\(name)@\(version)" }

    /// What a report about the bucket calls it. All entries of a model's cache have one name.
    package var shownName: String { origin.kind == .cache ? "\(name) (cached files)" : fullName }

    /// Tells it from another version with its name.
    package var contentID: UInt64 { record.root.word0 }

    /// The key of its record is the keyed hash of these bytes.
    package var recordKeyBytes: [UInt8] { Array(fullName.utf8) + record.root.bytes }

    /// Whether a list of `NAME` and `NAME@VERSION` has it.
    func isAmong(_ names: [String]) -> Bool { names.contains(name) || names.contains(fullName) }

    /// Whether a record shows an undelete, a return, a retirement or a rejoin that may have followed this version's deletion.
    func mayBeUndeleted(by old: RecordedVersion, in rows: borrowing some RowReader & ~Copyable) throws -> Bool {
        let (recorded, hasChanged) = (old.version, old.version.record.state == .undeleted)
        guard recorded.record.upload == record.upload else {
            return recorded.record.returnedAt > modRevision && recorded.modTime > modTime
        }
        guard hasChanged || old.leap > recorded.modRevision else { return false }
        guard let deletion = try lastDeletion(in: rows), deletion.revision > old.revision else { return true }
        guard hasChanged else { return false }
        // A clone's revisions say nothing about the order. A clock can only make the record stay.
        let key = ModelLog.key(name, ModelLog.Place(revision: recorded.modRevision, subject: version))
        return try deletion.time < recorded.modTime && History.key(key, in: .system, at: .max, rows: rows) == nil
    }

    /// An expiry has a later revision, and no entry.
    private func lastDeletion(in rows: borrowing some RowReader & ~Copyable) throws -> ModelLogEntry? {
        let point = ReadPoint(try AppliedState(loading: rows))
        var next = ModelLog.Place?.some(.init(revision: modRevision + 1))
        while let place = next {
            let page = try ModelLog.entries(of: name, after: place, .descending, limit: 64, at: point, rows: rows)
            if let entry = page.entries.first(where: { $0.kind == .deleted && $0.version == version }) {
                return entry
            }
            next = page.more ? page.entries.last?.place : nil
        }
        return nil
    }

    /// What its record should say.
    func recordedState(in rows: borrowing some RowReader & ~Copyable) throws -> RecordedVersion.Entry.State {
        guard record.state == .freed else { return record.isDeleted ? .deleted : .listed }
        let state = try AppliedState(loading: rows)
        if isKept(at: ReadPoint(state)) { return .deleted }
        // One revision has hidden and freed it, or a client has freed it later.
        let hiding = ModelLog.key(name, ModelLog.Place(revision: modRevision, subject: version))
        if try History.key(hiding, in: .system, at: state.revision, rows: rows) != nil { return .erased }
        guard let row = try rows.get(RowKey.feed(modRevision)) else { return .freed }
        let sender = Provenance(inRecord: try FeedRecord(decoding: row).provenance)?.sender.sender
        return sender?.isMember == false ? .erased : .freed
    }
}

extension [StoredVersion] {
    /// Each `shownName` once, in the order of the versions.
    package var shownNames: [String] {
        var seen: Set<String> = []
        return map(\.shownName).filter { seen.insert($0).inserted }
    }
}

extension RecordedVersion: Coded {
    package static var codedName: String { "record of a version" }

    package func encode(into writer: inout ByteWriter) {
        version.encode(into: &writer)
        signed.encode(into: &writer)
        writer.numbers(histories)
        writer.varint(clock)
        writer.varint(leap)
        rows.encode(into: &writer)
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> RecordedVersion {
        RecordedVersion(
            version: try .decode(from: &reader), signed: try .decode(from: &reader), histories: try reader.numbers(),
            clock: try reader.varint(), leap: try reader.varint(), rows: try .decode(from: &reader))
    }
}
