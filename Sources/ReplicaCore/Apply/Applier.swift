/// The replicated state machine: committed entries in, one write batch out. The same log over the same rows gives the
/// same rows and the same feed hash on every node, however its entries are grouped and whenever it was restarted.
///
/// Invariants:
/// 1. Entries are applied in order, each once: the next one has index `state.index + 1`.
/// 2. Between groups everything held here can be had again from the rows; `knownKeys` only spares reads.
/// 3. Within a group `knownKeys` holds every key that the group wrote, so that a key not in it can be
///    looked up below the overlay.
/// 4. No command is half applied: it is checked whole before it writes anything, or else undone (`CommandStart`).
/// 5. `uploads` holds the open uploads and the parts, ascending by ID; `completeness` is ascending by node.
/// 6. `quotaBytes` is only a cache: each sum in it equals the result of `QuotaRecord.versionBytes`.
package struct Applier: Sendable {
    /// The row that every group ends with.
    package internal(set) var state: AppliedState
    /// Where the newest terms began.
    package internal(set) var terms: TermStarts
    /// The configuration applied last.
    package internal(set) var members: Members
    /// Every node ID that was ever used.
    package internal(set) var roster: Roster
    /// The authority and the members' keys; nil until they first change.
    package internal(set) var trust: Trust?
    /// The cluster's history; nil until the first leader has named it.
    package internal(set) var lineage: Lineage?
    /// The replicated feature version: what every member knows.
    package internal(set) var featureVersion = FeatureVersion.first
    /// Whether the other site may still run a release that cannot read format 2 of `RefTable`.
    package internal(set) var awaitsOtherSite = false
    /// How far each node is complete, by node.
    package internal(set) var completeness: [Completeness] = []
    /// This cluster's part in a pair of sites.
    package internal(set) var site = SiteRecord()
    /// Whether this site acts by itself.
    package internal(set) var automation = AutomationRecord()
    /// How long this site keeps things.
    package internal(set) var keptTimes = KeptTimes()
    /// The home of this site's chunks; nil if that is the disks alone.
    package internal(set) var bucket: BucketRecord?
    /// Tokens and roles.
    package internal(set) var access = AccessTable()
    /// How far the other site has followed.
    package internal(set) var siteProgress = SiteProgress()
    /// The seed that this site is brought up by, or that is being removed.
    package internal(set) var seed: SeedRecord?
    /// Through this revision, a member must be complete to have everything that is kept.
    package internal(set) var publishedRevision: UInt64 = 0
    /// `siteProgress` was changed in the group at hand.
    var isProgressTouched = false
    /// What the next revision must leap over, if it begins a new history (`Leaps`).
    var leapDue: Leaps.Due?
    /// The number of the revision that is being made, if it is not the next one.
    var leapsTo: UInt64?
    /// Set only while a recovery applies unconfirmed entries.
    var renumbering: Renumbering?
    /// Set only while entries of the early release may follow (`EarlyLog`).
    var early: EarlySite?
    var uploads: [UploadRecord] = []
    var sessions: SessionTable
    var deferred: DeferredEvents
    var knownKeys = KnownKeys()
    var quotaBytes: [NamePattern: Int128] = [:]
    private var hasFailed = false

    /// The row of a key that holds now.
    struct KeyState: Sendable, Hashable {
        /// 0 if the key was never written, or all its rows are compacted away.
        var modRevision: UInt64
        var createRevision: UInt64
        var version: UInt64
        var lease: UInt64

        /// A key that does not exist has no version, as in the data model.
        var isLive: Bool { version > 0 }

        static func absent(since revision: UInt64) -> KeyState {
            KeyState(modRevision: revision, createRevision: 0, version: 0, lease: 0)
        }
    }

    /// Restores from rows; an empty store is one that was never written.
    package init<Rows: RowReader & ~Copyable>(loading rows: borrowing Rows) throws(RowError) {
        self = try ErasedRows.with(rows) { rows throws(RowError) in
            try Applier(rows, sessions: SessionTable())
        }
    }

    init(_ rows: ErasedRows, sessions: SessionTable) throws(RowError) {
        state = try AppliedState(loading: rows)
        terms = try TermStarts(loading: rows)
        deferred = try DeferredEvents(loading: rows)
        members = try rows.value(Members.self, at: RowKey.members) ?? Members(voters: [])
        roster = try Roster(loading: rows)
        trust = try rows.value(Trust.self, at: RowKey.trust)
        automation = try rows.value(AutomationRecord.self, at: RowKey.automation) ?? AutomationRecord()
        keptTimes = try rows.value(KeptTimes.self, at: RowKey.keptTimes) ?? KeptTimes()
        bucket = try BucketRecord.read(from: rows)
        lineage = try ModelReader.lineage(rows: rows)
        featureVersion = try ModelReader.featureVersion(rows: rows)
        awaitsOtherSite = try rows.get(RowKey.awaitsOtherSite) != nil
        completeness = try ModelReader.completeness(rows: rows)
        site = try rows.value(SiteRecord.self, at: RowKey.site) ?? SiteRecord()
        siteProgress = try rows.value(SiteProgress.self, at: RowKey.siteProgress) ?? SiteProgress()
        seed = try rows.value(SeedRecord.self, at: RowKey.seed)
        leapDue = try rows.get(RowKey.leapDue).map { $0.first.flatMap(Leaps.Due.init) ?? .overLostWrites }
        early = try rows.value(EarlySite.self, at: EarlySite.key)
        publishedRevision = try ModelReader.lastPublish(at: state, rows: rows)
        access = try AccessTable(at: ReadPoint(state), rows: rows)
        self.sessions = sessions
        try self.sessions.load(rows)
        uploads = try ModelReader.records(rows: rows).filter { !$0.isPublished }
    }

    /// Writes what a node needs before its first entry: the first configuration. Only into an empty store.
    package static func format(members: Members, into batch: inout WriteBatch) {
        batch.put(RowKey.members, members.encoded())
        batch.put(RowKey.state, AppliedState().encoded())
    }

    /// Number of open client sessions.
    package var sessionCount: Int { sessions.count }

    /// What reads may rely on, once the batch of the last group is written.
    package var readPoint: ReadPoint { ReadPoint(state) }

    /// Applies entries in order; `batch` must be empty. The caller writes the batch before it applies the next group
    /// or shows `output`, and `reader` must see all earlier batches. After an error, nothing of the group counts:
    /// make a new value from the rows.
    ///
    /// It takes no further entry once transactions have read `readBytesMax`. `state.index` is the last entry applied.
    package mutating func apply<Rows: RowReader & ~Copyable, Hash: HashFunction>(
        _ entries: [CommittedEntry],
        reader: borrowing Rows,
        hash: Hash.Type,
        into batch: inout WriteBatch,
        output: inout ApplyOutput,
        readBytesMax: Int = .max
    ) throws(RowError) {
        precondition(!hasFailed, "apply after a failed apply")
        precondition(batch.isEmpty, "apply into a batch that is not empty")
        let digest: (UnsafeRawBufferPointer) -> Digest = { bytes in
            var function = Hash()
            function.update(bytes)
            return function.finish()
        }
        hasFailed = true
        try ErasedRows.with(reader) { rows throws(RowError) in
            try apply(entries, rows: rows, digest: digest, into: &batch, output: &output, readBytesMax: readBytesMax)
        }
        hasFailed = false
    }

    private mutating func apply(
        _ entries: [CommittedEntry],
        rows: ErasedRows,
        digest: @escaping (UnsafeRawBufferPointer) -> Digest,
        into batch: inout WriteBatch,
        output: inout ApplyOutput,
        readBytesMax: Int
    ) throws(RowError) {
        guard !entries.isEmpty else { return }
        var group = ApplyGroup(rows: rows, digest: digest)
        swap(&group.overlay.batch, &batch)
        swap(&group.output, &output)
        for entry in entries {
            precondition(entry.index == state.index + 1, "entry \(entry.index) applied after \(state.index)")
            if featureVersion >= FeatureVersion.fifth, terms.note(state) {
                group.overlay.putUnread(RowKey.termStarts, terms.encoded())
            }
            group.index = entry.index
            switch entry.content {
            case .normal(let payload): if try !applyIfEarly(payload, &group) { try apply(payload: payload, &group) }
            case .configuration(let change):
                try configure(change, &group)
                if early != nil { makeFounders(&group) }
            }
            state.index = entry.index
            state.term = entry.term
            if group.output.readBytes >= readBytesMax { break }
        }
        if group.output.rewound != nil { group.output.keys = nil }
        sessions.flush(into: &group.overlay.batch)
        if isProgressTouched {
            group.overlay.putUnread(RowKey.siteProgress, siteProgress.encoded())
            isProgressTouched = false
        }
        group.overlay.putUnread(RowKey.state, state.encoded())
        knownKeys.trim()
        swap(&group.overlay.batch, &batch)
        swap(&group.output, &output)
    }

    /// Applies the envelopes of one entry. An envelope that cannot be read is refused. If even its length is wrong,
    /// everything after it is refused as well.
    ///
    /// No leader proposes a command that some member does not know, so an unknown command came from a faulty member. But
    /// if the cluster uses a newer feature version than this build knows, this node stops applying at such a command:
    /// the others apply it, and refusing it here would make another history.
    private mutating func apply(payload: [UInt8], _ group: inout ApplyGroup) throws(RowError) {
        var reader = ByteReader(payload)
        var ordinal: UInt32 = 0
        while reader.remaining > 0 {
            group.ordinal = ordinal
            ordinal += 1
            let encoded: Bytes
            do throws(DecodeError) {
                encoded = try EntryPayload.next(from: &reader)
            } catch {
                refuse("the command cannot be read: \(error)", &group)
                return
            }
            let envelope: Envelope
            do throws(DecodeError) {
                envelope = try Envelope(decoding: encoded)
            } catch {
                if featureVersion > FeatureVersion.known, let newer = error.ofNewerBuild { throw newer }
                refuse("the command cannot be read: \(error)", &group)
                continue
            }
            try apply(envelope, &group)
        }
    }

    /// Refuses a command before looking at its session: a command that cannot be read has no known session.
    private mutating func refuse(_ sentence: String, _ group: inout ApplyGroup) {
        state.commands += 1
        group.answer(.refused(Refusal(.invalidArgument, sentence)))
    }

    /// Applies one command, at most once in its session.
    private mutating func apply(_ envelope: Envelope, _ group: inout ApplyGroup) throws(RowError) {
        state.commands += 1
        group.session = envelope.session
        group.sequence = envelope.sequence
        group.time = envelope.time
        group.sender = .cluster
        try loadDeferredEvents(&group)
        try leapIfDue(&group)
        group.sender = envelope.sender
        let holder = envelope.sender.token
        switch envelope.command {
        case .openSession:
            if !site.acknowledges, let fence = site.refusalOfWrites {
                group.answer(.refused(fence))
            } else if envelope.session == 0 {
                group.answer(.refused(Refusal(.invalidArgument, "A client session ID must not be zero.")))
            } else if let refusal = refusal(of: envelope.command.access, group) {
                group.answer(.refused(refusal))
            } else if sessions.open(envelope.session, for: holder, command: state.commands) {
                group.answer(.done(revision: state.revision))
            } else {
                group.answer(.refused(Refusal(.alreadyExists, "Another client has this session ID. Try again.")))
            }
            return
        case .closeSession:
            if let refusal = refusal(of: envelope.command.access, group) { return group.answer(.refused(refusal)) }
            let wasOpen = sessions.isOpen(envelope.session, for: holder) && sessions.close(envelope.session)
            group.answer(
                wasOpen
                    ? .done(revision: state.revision)
                    : .refused(Refusal(.sessionExpired, "Client session \(envelope.session) is not open.")))
            return
        default: break
        }
        // Keeps (1) of `SeedRecord`, whatever the site is.
        let fence = envelope.command.isWrite ? site.refusalOfWrites ?? refusalOfSeed : nil
        guard envelope.session != 0 else {
            if let fence {
                group.answer(.refused(fence))
            } else {
                group.answer(try performAndRecord(envelope.command, &group))
            }
            return
        }
        let admission = sessions.admit(
            envelope.session, for: holder, sequence: envelope.sequence, lowestUnanswered: envelope.lowestUnanswered,
            command: state.commands)
        switch admission {
        case .refused(let refusal):
            // Sessions ended with this site's role: where to go on says more than that.
            group.answer(.refused(refusal.code == .sessionExpired ? fence ?? refusal : refusal))
        case .repeated(let outcome):
            // The write was done, but the site that goes on may not have it: neither the
            // answer nor `fenced` would be true.
            let isUnknown = envelope.command.isWrite && !site.acknowledges
            group.answer(isUnknown ? .refused(.outcomeOfOtherSite) : outcome, isRepeated: true)
        case .apply:
            if let fence {
                group.answer(.refused(fence))
                return
            }
            let outcome = try performAndRecord(envelope.command, &group)
            group.answer(outcome)
            if case .refused(let refusal) = outcome, refusal.isTransient { return }
            sessions.keep(outcome, of: envelope.session, sequence: envelope.sequence)
        }
    }

    /// Performs a command. The audit trail hears of it even if it makes no revision.
    private mutating func performAndRecord(_ command: Command, _ group: inout ApplyGroup) throws(RowError) -> Outcome {
        group.action = auditAction(of: command)
        let outcome = try perform(command, &group)
        guard let action = group.action.take() else { return outcome }
        if case .refused = outcome { return outcome }
        deferEvent(DeferredEvent(time: group.time, sender: access.named(group.sender), action: action), &group)
        return outcome
    }

    /// Does what a command says, or refuses it whole: keeps (4).
    private mutating func perform(_ command: Command, _ group: inout ApplyGroup) throws(RowError) -> Outcome {
        // Keeps (6): the other site changes versions and uploads in many ways.
        if site.role == .standby || seed != nil { quotaBytes = [:] }
        if let refusal = command.refusal ?? refusal(of: command.access, group) { return .refused(refusal) }
        if let refusal = try refusal(ofUploadIn: command, &group) { return .refused(refusal) }
        switch renumbering == nil ? command : try renumber(command, &group) {
        case .put(let key, let value, let lease):
            begin(&group)
            try put(key, value, lease: lease, in: .user, &group)
            return .done(revision: commit(&group))
        case .delete(let keys): return try delete(keys, &group)
        case .transaction(let transaction): return try perform(transaction, &group)
        case .compact(let revision): return try compact(revision, &group)
        case .trust(let trust): return change(trust, &group)
        case .lineage(let lineage): return name(lineage, &group)
        case .uploadBegin(let id, let name, let version):
            return try beginUpload(id, name: name, version: version, &group)
        case .uploadAdd(let id, let first, let ids, let bases):
            return try addToUpload(id, first: first, ids: ids, bases: bases, &group)
        case .uploadReserve(let id, let bytes): return try reserve(bytes, for: id, &group)
        case .uploadReceived(let id, let chunk, let ordinal, let bytes, let token):
            return try receive(chunk, at: ordinal, bytes: bytes, in: id, from: token, &group)
        case .quota(let quota): return try set(quota, &group)
        case .uploadAbort(let id): return try abortUpload(id, &group)
        case .uploadExpire(let before):
            // What a standby stages waits for the primary's feed, however long.
            return site.role == .standby ? .uploadsClosed(count: 0) : expireUploads(before: before, &group)
        case .uploadSeal(let publication, let name): return try seal(publication, as: name, &group)
        case .partsExpire(let before): return expireParts(before: before, &group)
        case .publish(let publication): return try publish(publication, &group)
        case .deletion(let deletion): return try perform(deletion, &group)
        case .free(let name, let version, let revision): return try free(name, version, deletedAt: revision, &group)
        case .complete(let node, let incarnation, let through, let rewound):
            return complete(
                Completeness(node: node, incarnation: incarnation, through: through), rewound: rewound, &group)
        case .access(let command): return try perform(command, &group)
        case .alias(let asked): return try change(asked, &group)
        case .rollout(let command): return try perform(command, &group)
        case .policy(let command): return try perform(command, &group)
        case .raiseFeatures(let version): return try raiseFeatures(to: version, &group)
        case .beginRefs:
            beginRefs(&group)
            return .done(revision: state.revision)
        case .site(let command): return try perform(command, &group)
        case .audit(let command): return try perform(command, &group)
        case .backup(let command): return try perform(command, &group)
        case .bucket(let number, let command): return try perform(command, of: number, &group)
        case .mirror(let command): return try perform(command, &group)
        case .layerDigests(let layers): return keep(layers, &group)
        case .automation(let reason): return pauseAutomation(reason, &group)
        case .openSession, .closeSession: preconditionFailure("sessions are handled before")
        }
    }

    private mutating func compact(_ revision: UInt64, _ group: inout ApplyGroup) throws(RowError) -> Outcome {
        if revision == 0 || revision > state.revision {
            return .refused(
                Refusal(
                    .invalidArgument, "There is no revision \(revision) yet. The newest is \(state.revision)."))
        }
        if revision <= state.compactRevision {
            return .refused(.compacted(revision, earliest: state.compactRevision))
        }
        group.overlay.settle()
        if let refusal = try Leaps.refusal(of: revision, at: readPoint, rows: group.overlay) {
            return .refused(refusal)
        }
        state.compactRevision = revision
        group.output.compacted = revision
        raiseFeedFloor(&group)
        return .done(revision: state.revision)
    }

    mutating func name(_ lineage: Lineage, _ group: inout ApplyGroup) -> Outcome {
        if let existing = self.lineage {
            return existing == lineage
                ? .done(revision: state.revision)
                : .refused(Refusal(.alreadyExists, "This cluster has the ID \(existing) already."))
        }
        self.lineage = lineage
        group.overlay.putUnread(RowKey.lineage, [1], lineage.bytes[...])
        return .done(revision: state.revision)
    }

    /// The same on every node whatever its build knows: a build that knows less stops by itself
    /// (`ReplicatedState.featureVersion`).
    mutating func raiseFeatures(to version: UInt32, _ group: inout ApplyGroup) throws(RowError) -> Outcome {
        guard version > featureVersion else { return .done(revision: state.revision) }
        // A restore by release 0.2.0 can leave the count below the numbers in the rows, or in the other site's range.
        if featureVersion < FeatureVersion.fifth, version >= FeatureVersion.fifth {
            group.overlay.settle()
            let isOdd = site.role == .alone || site.beginsOddEpochs
            state.commands = try ErasedRows.with(group.overlay) { [count = state.commands] rows throws(RowError) in
                try UploadNumbers.count(from: count, hasOddRanges: isOdd, rows: rows)
            }
        }
        if featureVersion < FeatureVersion.sixth, version >= FeatureVersion.sixth, state.revision > 0 {
            keptTimes.isInherited = true
            group.overlay.put(RowKey.keptTimes, keptTimes.encoded())
        }
        if featureVersion < FeatureVersion.sixth, version >= FeatureVersion.sixth { awaitOtherSite(&group) }
        featureVersion = version
        var row = ByteWriter()
        row.byte(1)
        row.fixed32(version)
        group.overlay.put(RowKey.featureVersion, row.bytes)
        return .done(revision: state.revision)
    }

    mutating func complete(
        _ report: Completeness, rewound: UInt64, _ group: inout ApplyGroup
    ) -> Outcome {
        guard rewound == site.rewoundIndex else {
            return .refused(
                Refusal(
                    .unavailable, "Node \(report.node) reports on writes that were undone since. It will look again."))
        }
        guard members.contains(report.node) else {
            return .refused(Refusal(.preconditionFailed, "Node \(report.node) is not a member."))
        }
        guard report.through <= state.revision else {
            return .refused(
                Refusal(
                    .invalidArgument,
                    "The node reports revision \(report.through), but the newest is \(state.revision)."
                ))
        }
        let place = completeness.firstIndex { $0.node >= report.node } ?? completeness.count
        if place < completeness.count, completeness[place].node == report.node {
            if completeness[place] == report { return .done(revision: state.revision) }
            completeness[place] = report
        } else {
            completeness.insert(report, at: place)
        }
        group.overlay.putUnread(RowKey.completeness(report.node), report.encoded())
        return .done(revision: state.revision)
    }
}
