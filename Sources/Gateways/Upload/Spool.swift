internal import Holdfast
internal import NIOCore

/// Keeps what Hub clients upload until they commit it. Only the commit tells the paths, and so how to cut the files.
///
/// Invariants:
/// 1. Only a commit of the same token, to the same model, finds a file. So a hash gives no right.
/// 2. One transfer at a time appends to a spool file. If it fails, the file is cut back.
/// 3. The disk keeps at least as many bytes free as the spool holds.
/// 4. A commit ends its session, and `sweep` ends those that get no commit.
actor Spool {
    /// One batch of Git LFS, or one upload by Xet. Whoever knows its key may add to it.
    private struct Session {
        let grant: Grant
        var files: [String: SpooledFile] = [:]
        var xorbs: [String: Xorb] = [:]
        /// The spool files that no transfer uses, and their lengths.
        var unused: [(file: SpoolFile, end: UInt64)] = []
        var bytes: UInt64 = 0
        var openFiles = 0
        var records = 0
        var lastUse = ContinuousClock.now
        /// Whether no commit seems to need it.
        var isSpare = false
    }

    /// What a session is for.
    struct Grant: Sendable {
        let author: Author
        let branch: String
        /// The sizes of the objects of Git LFS, by their hashes. Nil for Xet.
        let objects: [String: UInt64]?
        /// The smallest quota of the model.
        let quota: UInt64?
    }

    private let directory: String
    private var sessions: [String: Session] = [:]
    private var isSweeping = false

    init(directory: String) { self.directory = directory }

    /// Throws if so many more bytes will not fit.
    func requireRoom(for bytes: UInt64) async throws {
        guard bytes > 0 else { return }
        let free = heldBytes + 2 * bytes
        try await offThePool { [directory] in try SpoolFile(in: directory).require(free: free) }
    }

    /// Returns the key of a new session.
    func begin(_ grant: Grant) throws -> String {
        let records = grant.objects?.count ?? 0
        try require(1, of: Limits.spoolSessionsMax, for: grant.author) { _ in 1 }
        try require(records, of: Limits.spoolRecordsMax, for: grant.author) { $0.records }
        let key = String.randomKey()
        sessions[key] = Session(grant: grant, records: records)
        if !isSweeping {
            isSweeping = true
            Task { [weak self] in
                repeat { try await Task.sleep(for: Limits.spoolSpareMax / 6) } while await self?.sweep(at: .now) == true
            }
        }
        return key
    }

    func grant(of key: String) throws -> Grant { try use(key).grant }

    // MARK: Transfers

    /// Takes an object of Git LFS, if it has this hash and size.
    nonisolated func receive(object sha256: String, bytes: UInt64, _ body: WebBody, in key: String) async throws {
        func check(_ read: (intake: RunningHash, bytes: UInt64)) throws {
            guard read.bytes != bytes || read.intake.hex != sha256 else { return }
            throw Refusal(
                .badRequest,
                "The object should have \(bytes) bytes and the SHA-256 \(sha256), but it has \(read.bytes) bytes and "
                    + "\(read.intake.hex). Did the file change during the upload?")
        }
        if await holds(sha256, in: key) {
            return try check(try await body.read(upTo: bytes, into: RunningHash()))
        }
        try await append(in: key) { file, start, keep in
            try check(try await body.read(upTo: bytes, into: RunningHash(), keep: keep))
            try await add([sha256: SpooledFile(bytes: bytes, content: .plain(file, start: start))], to: key)
        }
    }

    nonisolated func receive(xorb hash: String, _ body: WebBody, in key: String) async throws {
        try await append(in: key) { file, start, keep in
            let (reader, bytes) = try await body.read(upTo: Limits.xorbBytesMax, into: XorbReader(), keep: keep)
            try await keep(try reader.finish())
            let xorb = Xorb(file: file, start: start, table: start + bytes, chunks: reader.offsets.count - 1)
            try await add(xorb, named: hash, to: key)
        }
    }

    /// Takes the files of a shard, if the session has all their chunks.
    func add(shard: [ShardReader.File], to key: String) throws {
        let xorbs = try use(key).xorbs
        var files: [String: SpooledFile] = [:]
        for file in shard {
            let terms = try file.terms.map { term in
                guard let xorb = xorbs[term.xorb], term.chunks.upperBound <= xorb.chunks else {
                    throw Refusal(.badRequest, "The shard names chunks of \(term.xorb) that this upload has not sent.")
                }
                return (xorb: xorb, chunks: term.chunks)
            }
            files[file.sha256] = SpooledFile(bytes: file.bytes, content: .terms(terms))
        }
        try remember(shard.reduce(0) { $0 + 1 + $1.terms.count }, in: key)
        try add(files, to: key)
    }

    // MARK: Commits

    /// Those of these files that the author has sent. Of two with one hash, the later one counts.
    func files(_ hashes: Set<String>, of author: Author) -> [String: SpooledFile] {
        var found: [String: SpooledFile] = [:]
        // Keeps (1).
        for (key, session) in own(author).sorted(by: { $0.value.lastUse < $1.value.lastUse }) {
            for (sha256, file) in session.files where hashes.contains(sha256) {
                found[sha256] = file
                touch(key)
            }
        }
        return found
    }

    /// Ends the sessions whose files are all among these, which the model has.
    ///
    /// - Parameter now: false waits a little, because a further shard may follow.
    func release(_ hashes: Set<String>, of author: Author, now: Bool) {
        for (key, session) in own(author) {
            let named = session.grant.objects.map { Array($0.keys) } ?? Array(session.files.keys)
            guard !named.isEmpty, named.allSatisfy(hashes.contains) else { continue }
            if now, named.count == session.files.count { sessions[key] = nil } else { sessions[key]?.isSpare = true }
        }
    }

    /// Lets the sessions of a refused commit end soon. Clients try again at once with fewer files, and need them for that.
    func giveUp(_ hashes: Set<String>, of author: Author) {
        for (key, session) in own(author) where session.files.keys.contains(where: hashes.contains) {
            touch(key)
            sessions[key]?.isSpare = true
        }
    }

    /// Ends the sessions that were forgotten, and says whether any are left. Keeps (4).
    func sweep(at now: ContinuousClock.Instant) -> Bool {
        let lastUses = Dictionary(sessions.values.map { ($0.grant.author.id, $0.lastUse) }, uniquingKeysWith: max)
        sessions = sessions.filter { _, session in
            now - session.lastUse < (session.isSpare ? Limits.spoolSpareMax : Limits.spoolAgeMax)
                && now - (lastUses[session.grant.author.id] ?? now) < Limits.spoolIdleMax
        }
        isSweeping = !sessions.isEmpty
        return isSweeping
    }

    // MARK: Within

    private var heldBytes: UInt64 { sessions.values.reduce(0) { $0 + $1.bytes } }

    private func own(_ author: Author) -> [String: Session] { sessions.filter { $1.grant.author.id == author.id } }

    private func holds(_ sha256: String, in key: String) -> Bool { sessions[key]?.files[sha256] != nil }

    private func touch(_ key: String) {
        sessions[key]?.lastUse = .now
        sessions[key]?.isSpare = false
    }

    private func use(_ key: String) throws -> Session {
        touch(key)
        guard let session = sessions[key] else { throw Refusal.noSession }
        return session
    }

    /// Throws unless `more` fits below a limit, of which one token gets half.
    private func require(_ more: Int, of limit: Int, for author: Author, count: (Session) -> Int) throws {
        let all = sessions.values.reduce(more) { $0 + count($1) }
        let own = sessions.values.reduce(more) { $0 + ($1.grant.author.id.token == author.id.token ? count($1) : 0) }
        guard all > limit || own > limit / 2 else { return }
        throw Refusal(.tooManyRequests, "Too many uploads wait for their commits. Commit some, or try again later.")
    }

    private func remember(_ records: Int, in key: String) throws {
        try require(records, of: Limits.spoolRecordsMax, for: try use(key).grant.author) { $0.records }
        sessions[key]?.records += records
    }

    private func add(_ files: [String: SpooledFile], to key: String) throws {
        guard sessions[key] != nil else { throw Refusal.noSession }
        sessions[key]?.files.merge(files) { $1 }
    }

    private func add(_ xorb: Xorb, named hash: String, to key: String) throws {
        try remember(1, in: key)
        sessions[key]?.xorbs[hash] = xorb
    }

    /// Lends a spool file to one transfer, which appends to it by calling `keep`. Keeps (2) and (3).
    private nonisolated func append(
        in key: String,
        _ transfer: (SpoolFile, _ start: UInt64, _ keep: (ByteBuffer) async throws -> Void) async throws -> Void
    ) async throws {
        let (file, start) = try await borrow(in: key)
        var end = start
        do {
            try await transfer(file, start) { bytes in
                let (offset, count) = (end, UInt64(bytes.readableBytes))
                let held = try await charge(count, to: key)
                end += count
                try await offThePool {
                    try file.require(free: held + count)
                    try file.write(bytes, at: offset)
                }
            }
        } catch {
            // A task of its own, because a lost connection has cancelled this one.
            try await Task { try await offThePool { try file.truncate(to: start) } }.value
            await giveBack(file, end: start, unkept: end - start, to: key)
            throw error
        }
        await giveBack(file, end: end, unkept: 0, to: key)
    }

    private func borrow(in key: String) async throws -> (file: SpoolFile, end: UInt64) {
        if let unused = sessions[key]?.unused.popLast() { return unused }
        let file = try await offThePool { [directory] in try SpoolFile(in: directory) }
        try require(1, of: Limits.spoolFilesMax, for: try use(key).grant.author) { $0.openFiles }
        sessions[key]?.openFiles += 1
        return (file, 0)
    }

    private func giveBack(_ file: SpoolFile, end: UInt64, unkept: UInt64, to key: String) {
        sessions[key]?.bytes -= unkept
        if end > 0 { sessions[key]?.unused.append((file, end)) } else { sessions[key]?.openFiles -= 1 }
    }

    /// Counts bytes that are about to be written, and returns those of the whole spool.
    private func charge(_ bytes: UInt64, to key: String) throws -> UInt64 {
        let grant = try use(key).grant
        // An upload that was cut may still lie beside its repetition.
        if let quota = grant.quota {
            let held = own(grant.author).values.reduce(bytes) { $0 + $1.bytes }
            guard held / 2 <= max(quota, UInt64(Limits.spoolPieceBytes)) else {
                throw Refusal.overQuota(quota, of: grant.author.name)
            }
        }
        sessions[key]?.bytes += bytes
        return heldBytes
    }
}

extension Refusal {
    static var noSession: Refusal {
        Refusal(
            .unauthorized, code: "UnknownUpload",
            "This upload is not known here. It has ended, or it began at another process or before a restart. Upload again. "
                + "A proxy must send all requests of an upload to one node or gateway."
        )
    }

    static func overQuota(_ quota: UInt64, of name: String) -> Refusal {
        Refusal(.payloadTooLarge, "The upload does not fit into the quota of \(quota) bytes that \(name) is under.")
    }
}
