package import HoldfastBase
internal import NIOCore
internal import ReplicaCore
internal import Storage
internal import Synchronization

// Writing a backup. The numbers are the steps in `Docs/Reference/BackupFormat.md`.
extension Repository {
    /// Writes a backup, and returns when it exists. Whatever an interrupted backup has sent is used again.
    ///
    /// - Throws: if a chunk cannot be read, the error has the detail `chunk`.
    package func backUp(
        _ draft: BackupDraft, kind: BackupKind, rate: SendRate? = nil, progress: BackupMeter = BackupMeter()
    ) async throws(HoldfastError) -> BackupManifest {
        let begun = NIODeadline.now()
        let catalog = try await catalog()
        var manifest = draft.manifest
        let own = catalog.backups(of: manifest.timeline.owner)
        manifest.number = (own.map(\.number).max() ?? 0) + 1
        manifest.succeeds = manifest.succeeds.map { catalog.dated($0, after: own.last?.succeeds) }
        let freed = (manifest.freed ?? []).filter { $0.freed ?? 0 > own.last?.revision ?? .max }
        manifest.freed = freed.isEmpty ? nil : Array(freed.prefix(BackupLimits.freedMax))
        let lastFull = own.last { $0.kind == .full }
        manifest.kind = own.isEmpty || (kind == .differential && lastFull == nil) ? .full : kind
        var reuse = Reuse()
        // The first backup of a cluster shares what another cluster has stored, unless somebody asks for a full one.
        if kind != .incremental { reuse.avoided = try await unfit(beside: catalog, rate: rate) }
        if own.isEmpty, !catalog.backups.isEmpty, kind == .incremental { manifest.kind = .incremental }
        if kind != .full, let base = kind == .differential ? lastFull : own.last {
            reuse.preferred = try await needs(of: [base.id])
        }
        var (starts, versionsSent) = (0, 0)
        // A full backup avoids the objects of the `earlier` backups. It may use those of its own `runs`.
        var (earlier, runs) = (catalog.backups.map(\.id), [String]())
        while starts < BackupLimits.startsMax {
            starts += 1
            manifest.id = Self.newRun()
            runs.append(manifest.id)
            var sent: (BackupLayout, UInt64)?
            // A run that gave up before its manifest leaves its claim to the next one.
            defer { if sent == nil { memory.withLock { [id = manifest.id] in $0.unfinished.append(id) } } }
            sent = try await send(draft, as: manifest.id, reuse, rate, progress)
            guard let (layout, bytes) = sent else { continue }
            if layout.versions < draft.versions.count {
                // The next round finds these lists in the repository, and claims them in place of their objects.
                if layout.versions > versionsSent { (starts, versionsSent) = (starts - 1, layout.versions) }
                sent = nil
                continue
            }
            // Another backup may have finished meanwhile. A full backup must not share objects with it.
            if manifest.kind == .full, let newer = try await backups(sharing: layout, beyond: earlier + runs) {
                if kind == .incremental {
                    manifest.kind = .incremental
                } else {
                    (earlier, sent) = (earlier + newer, nil)
                    reuse.avoided.formUnion(try await needs(of: newer))
                    continue
                }
            }
            (manifest.contents, manifest.bytes, manifest.sentBytes) = (layout.contents, bytes, progress.now.bytes)
            manifest.milliseconds = UInt64((NIODeadline.now() - begun).nanoseconds / 1_000_000)
            guard try await finish(manifest) else { continue }
            // Step 9. The backup stays even if this check fails, because retention may already rely on it.
            let promisesOwnCopy = kind != .incremental && manifest.kind == .full
            guard promisesOwnCopy, try await backups(sharing: layout, beyond: earlier + runs) != nil else {
                return manifest
            }
            throw HoldfastError(
                .unavailable,
                "Backup \(manifest.id) exists, but shares objects with a backup that ended at the same moment. For a "
                    + "second copy, make another full backup.")
        }
        throw HoldfastError(
            .unavailable,
            "The backup began \(BackupLimits.startsMax) times, and the repository lost a part of it every time"
                + (earlier.count > catalog.backups.count ? ", or other backups used its objects" : "")
                + ". Check its server or disk.")
    }

    /// The objects that a full or differential backup avoids. It may be made because somebody doubts the storage. So it
    /// takes only what no backup needs, and what it has read and found whole.
    private func unfit(beside catalog: Catalog, rate: SendRate?) async throws(HoldfastError) -> NameSet {
        let (present, runs) = (try await inventory(), catalog.backups.map(\.id) + catalog.unreadable)
        let (needed, isComplete) = try await knownNeeds(of: runs, among: present)
        let unfit = Mutex(needed)
        let rest = present.all.lazy.filter { $0.isSound && $0.isOurs && !needed.contains($0.name) }
        try await forEach(rest, window: BackupLimits.window) { [self] (copy) throws(HoldfastError) in
            do throws(HoldfastError) {
                // A damaged backup may need any object.
                if isComplete, try await isWhole(copy, rate: rate) { return }
            } catch {
                // The read only saves an upload. If the whole store fails, that upload reports it.
                if Task.isCancelled { throw error }
            }
            unfit.withLock { $0.insert(copy.name) }
        }
        return unfit.withLock { $0 }
    }

    /// Returns the backups that are not in `known`. Returns nil if none of them shares an object with this layout.
    private func backups(sharing layout: BackupLayout, beyond known: [String]) async throws(HoldfastError) -> [String]?
    {
        let newer = Array(Set(try await listed()).subtracting(known))
        return layout.shares(try await needs(of: newer)) ? newer : nil
    }

    /// Steps 1 to 6. Returns the layout with the bytes of all its objects, or nil if the backup must begin again.
    private func send(
        _ draft: BackupDraft, as run: String, _ reuse: Reuse, _ rate: SendRate?, _ progress: BackupMeter
    ) async throws(HoldfastError) -> (BackupLayout, UInt64)? {
        let doomedBefore = try await doomed()
        let layout = try await layout(of: draft, as: run, reuse, without: doomedBefore)
        do throws(HoldfastError) {
            try await vault.write(layout.claim, at: "needs/" + run)
        } catch {
            // A claim is written only once, like an object.
            guard error.code == .outcomeUnknown else { throw error }
            return nil
        }
        try await release(memory.withLock { exchange(&$0.unfinished, with: []) })

        let doomed = try await doomed()
        guard try await bytes(of: layout.reused, without: doomed) != nil else { return nil }

        progress.begin(layout.uploads.count)
        try await ChunkCopy<BackupLayout.Upload>(
            window: TransferWindow(chunks: BackupLimits.copyChunks), rate: rate,
            id: { $0.reference.hash }, length: { await draft.source.length(of: $0.reference.hash) },
            read: { (upload) throws(HoldfastError) in
                if let bytes = upload.bytes { return bytes }
                return try await draft.read(upload.reference.hash)
            },
            doubt: { await draft.source.doubt($0.reference.hash) },
            write: { [self] (upload, bytes) throws(HoldfastError) in
                let stored = try await storedForm(of: bytes)
                try await vault.upload(stored, as: upload.reference.name)
                progress.add(stored.readableBytes)
            },
            failed: { (upload, error) throws(HoldfastError) in try draft.failed(upload.reference.hash, error) },
            hash: vault.threads.hash
        ).copy(layout.uploads)
        try draft.requireWhole()

        var all = layout.reused
        for upload in layout.uploads { all.insert(upload.reference.name) }
        return try await bytes(of: all).map { (layout, $0) }
    }

    /// Chooses the objects from a listing, which is not kept while they are sent.
    private func layout(
        of draft: BackupDraft, as run: String, _ reuse: Reuse, without doomed: Set<String>
    ) async throws(HoldfastError) -> BackupLayout {
        let present = try await inventory()
        return try await vault.threads.run { [vault] in
            try BackupLayout(draft) { hash in
                let own = vault.name(of: hash, in: run)
                let found = reuse.choose(among: present.copies(like: own).filter { !doomed.contains($0.name) })
                return (found ?? own, found == nil)
            }
        }
    }

    /// Steps 7 and 8. Returns false if a sweep has ended the run.
    private func finish(_ manifest: BackupManifest) async throws(HoldfastError) -> Bool {
        let name = "backups/" + manifest.id
        for tries in 1... {
            do throws(HoldfastError) {
                // A locked bucket refuses to overwrite a first attempt that has arrived. The write reports other errors.
                if tries > 1, (try? await vault.read(BackupManifest.self, at: name)) == manifest { break }
                try await vault.write(manifest, at: name, replacing: tries > 1)
                break
            } catch {
                guard error.code == .outcomeUnknown else { throw error }
                guard tries == BackupLimits.triesMax else { continue }
                // The store may have kept a part of it. The first error is the one to report.
                try? await vault.delete([name])
                throw error
            }
        }
        // Keeps (2).
        if try await records().values.contains(where: { $0.runs.contains(manifest.id) }) { return false }
        return try await !vault.list("needs/" + manifest.id).isEmpty
    }
}

/// Which older objects a backup relies on. This is all that the kinds of backup differ in.
private struct Reuse: Sendable {
    var preferred = NameSet()
    /// Not used, unless they are preferred.
    var avoided = NameSet()

    /// The same copies always give the same choice, so the list of an unchanged version stays the same object.
    func choose(among copies: [StoredCopy]) -> String? {
        let names = copies.filter(\.isSound).map(\.name).sorted()
        return names.first(where: preferred.contains) ?? names.first { !avoided.contains($0) }
    }
}

/// The objects of one run.
private struct BackupLayout: Sendable {
    struct Upload: Sendable {
        var reference: ObjectReference
        /// The bytes of a list or of the contents; nil for a chunk.
        var bytes: ByteBuffer?
    }

    var contents = ObjectReference(hash: .zero, name: "")
    var claim: BackupClaim
    var uploads: [Upload] = []
    var reused = NameSet()
    /// How many versions of the draft it has. It lacks the others if the claim is full.
    var versions = 0

    /// Whether it needs any of these objects.
    func shares(_ names: NameSet) -> Bool {
        reused.overlaps(names) || uploads.contains { names.contains($0.reference.name) }
    }

    /// - Parameter choose: the name for an object with these bytes, and whether this run must send it.
    init(_ draft: BackupDraft, choose: (Digest) -> (name: String, isNew: Bool)) throws(HoldfastError) {
        var chosen: [Digest: (name: String, isNew: Bool)] = [:]
        var (uploads, reused) = ([Upload](), NameSet())
        func place(_ hash: Digest, _ bytes: ByteBuffer? = nil) -> ObjectReference {
            if let known = chosen[hash] { return ObjectReference(hash: hash, name: known.name) }
            let choice = choose(hash)
            // An old object would be chosen again, so remembering it only saves time.
            if choice.isNew || chosen.count < BackupLimits.namedMax { chosen[hash] = choice }
            let reference = ObjectReference(hash: hash, name: choice.name)
            if choice.isNew {
                uploads.append(Upload(reference: reference, bytes: bytes))
            } else {
                reused.insert(choice.name)
            }
            return reference
        }
        var contents = BackupContents(state: Base64(draft.state.encoded()), nodes: draft.nodes)
        for (name, pieces) in draft.rows.sorted(by: { $0.key < $1.key }) {
            contents.rows[name] = pieces.map { place($0) }
        }
        contents.program = draft.program.map { place($0) }
        var claimed = Set((contents.rows.values.joined() + contents.program).map(\.name))
        var lists: [ObjectReference] = []
        let claimedMax = claimed.count + draft.claimedMax
        for (version, chunks) in draft.versions where claimed.count < claimedMax {
            contents.versions.append(version)
            guard let references = chunks?.map({ place($0) }) else { continue }
            let bytes = ObjectReference.list(references)
            let list = place(SHA256.digest(of: bytes), bytes)
            contents.versions[contents.versions.count - 1].list = list
            // A sweep cannot read a list that is not there yet.
            if chosen[list.hash]?.isNew == true {
                claimed.formUnion(references.map(\.name) + [list.name])
            } else {
                lists.append(list)
            }
        }
        let bytes = try JSONForm.encode(contents)
        self.contents = place(SHA256.digest(of: bytes), bytes)
        claim = BackupClaim(
            owner: draft.manifest.timeline.owner, time: draft.manifest.time,
            objects: claimed.sorted() + [self.contents.name], lists: lists)
        (self.uploads, self.reused, versions) = (uploads, reused, contents.versions.count)
    }
}

/// Counts how far a job is. Any task may use it.
package final class BackupMeter: Sendable {
    private let state = Mutex(BackupProgress())
    private let awaited = Mutex<BackupMeter?>(nil)
    private let report: (@Sendable (BackupProgress) -> Void)?

    package init(_ report: (@Sendable (BackupProgress) -> Void)? = nil) { self.report = report }

    package var now: BackupProgress {
        guard var other = awaited.withLock({ $0 })?.state.withLock({ $0 }) else { return state.withLock { $0 } }
        other.isWaiting = true
        return other
    }

    /// Shows the figures of the work that this one waits for; nil once it waits no more.
    package func follow(_ other: BackupMeter?) { awaited.withLock { $0 = other } }

    /// So many more objects are to be moved.
    package func begin(_ count: Int) { change { $0.objects = $0.doneObjects + count } }

    /// One of them is done.
    package func add(_ bytes: Int) {
        change { ($0.doneObjects, $0.bytes) = ($0.doneObjects + 1, $0.bytes + UInt64(bytes)) }
    }

    private func change(_ body: (inout BackupProgress) -> Void) {
        state.withLock { state in
            body(&state)
            report?(state)
        }
    }
}
