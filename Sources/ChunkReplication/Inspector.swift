package import HoldfastBase
internal import Logging
package import ModelFiles
package import NIOCore
package import ReplicaCore
internal import Synchronization

/// The one place where the leader reads a version before it vouches for it (`Docs/Design/Models.md`).
///
/// Hashing a large model takes longer than a request may. So an inspection runs by itself, and the client asks again.
///
/// Invariants: (1) only chunks of the version's own upload are read; (2) `InspectionLimits` bound the jobs, and one
/// sender never has all running ones; (3) only one manifest of more than one chunk is in memory.
package final class Inspector: Sendable {
    /// A version, as its sender describes it.
    package struct Subject: Sendable, Hashable {
        var uploadNumber: UInt64
        /// Nil for a version that is published.
        var openUpload: UploadID?
        var model: ModelVersion
        var signers: [ReplicaCore.ModelPolicy.Signer]

        /// How long the job is kept without a request. Each request gathers its receipts before it asks.
        var idleMax: TimeAmount {
            InspectionLimits.idle + ChunkLimits.receiptWait(chunks: UInt64(clamping: model.chunks))
        }

        package init(
            uploadNumber: UInt64, openUpload: UploadID? = nil, model: ModelVersion,
            signers: [ReplicaCore.ModelPolicy.Signer]
        ) {
            self.uploadNumber = uploadNumber
            self.openUpload = openUpload
            self.model = model
            self.signers = signers
        }
    }

    /// What the bytes say.
    package struct Findings: Sendable {
        package var marks = FileMarks()
        /// The first file with each mark.
        package var examples: [FileMark: String] = [:]
        package var wholeness = Wholeness()
        package var hasWeights = false
        /// The first file beside which a loader looks for weights.
        package var configuration: String?
        package var signature: Result<Endorsement, SignatureFault>
    }

    private struct Job {
        var sender: Sender.Who
        var lastUse = NIODeadline.now()
        var result: Result<Findings, HoldfastError>?
    }

    /// The detail of an error that means "not yet: ask again".
    static let busyDetail = "inspecting"
    package static let notYet = HoldfastError(
        .preconditionFailed, "The leader is still checking the files. Ask again.", details: [busyDetail: "true"])

    private let keeper: ChunkKeeper
    private let peers: any PeerPlane
    private let bucket: BucketReader
    private let nest: TaskNest
    private let watch: CompletenessWatch
    private let logger: Logger
    private let jobs = Mutex<[Subject: Job]>([:])
    private let largeManifests = ByteBudget(bytes: 1)

    init(
        keeper: ChunkKeeper, peers: any PeerPlane, bucket: BucketReader, nest: TaskNest, watch: CompletenessWatch,
        logger: Logger
    ) {
        self.bucket = bucket
        self.keeper = keeper
        self.peers = peers
        self.nest = nest
        self.watch = watch
        self.logger = logger
    }

    /// Repeats a client's request while the leader inspects.
    package static func patiently<Answer>(_ ask: () async throws(HoldfastError) -> Answer) async throws(HoldfastError)
        -> Answer
    {
        var hasWaited = false
        while true {
            do throws(HoldfastError) {
                return try await ask()
            } catch {
                if error.details[busyDetail] != nil, !Task.isCancelled {
                    hasWaited = true
                    continue
                }
                // "Not yet" has said nothing about an attempt at an earlier leader.
                guard hasWaited, error.code == .unavailable else { throw error }
                throw HoldfastError(.outcomeUnknown, error.message, details: error.details)
            }
        }
    }

    /// Starts the inspection unless it runs, and waits a while for it.
    ///
    /// - Parameter holders: other nodes that have the chunks.
    package func findings(
        of subject: Subject, atMilliseconds time: UInt64, holders: [UInt64], for sender: Sender.Who,
        deadline: NIODeadline
    ) async throws(HoldfastError) -> Findings {
        let end = NIODeadline.now() + min(InspectionLimits.wait, .nanoseconds((deadline - .now()).nanoseconds / 2))
        var pauses = 0
        repeat {
            let (result, isNew) = look(at: subject, for: sender)
            if let result { return try result.get() }
            if isNew { nest.spawn { await self.run(subject, time, holders) } }
            pauses += 1
            do {
                try await Task.sleep(for: .milliseconds(min(pauses, 50)))
            } catch {
                throw HoldfastError(wrapping: error)
            }
        } while NIODeadline.now() < end
        throw Self.notYet
    }

    /// Keeps (2).
    private func look(at subject: Subject, for sender: Sender.Who) -> (Result<Findings, HoldfastError>?, isNew: Bool) {
        jobs.withLock { jobs in
            jobs = jobs.filter { $1.result == nil || NIODeadline.now() < $1.lastUse + $0.idleMax }
            if let job = jobs[subject] {
                if job.result == nil { jobs[subject]?.lastUse = .now() }
                if case .failure = job.result { jobs[subject] = nil }
                return (job.result, false)
            }
            let running = jobs.values.filter { $0.result == nil }
            guard running.count < InspectionLimits.runningMax,
                running.count(where: { $0.sender == sender }) < InspectionLimits.runningOfSenderMax
            else { return (nil, false) }
            if jobs.count >= InspectionLimits.jobsMax,
                let oldest = jobs.filter({ $1.result != nil }).min(by: { $0.value.lastUse < $1.value.lastUse })
            {
                jobs[oldest.key] = nil
            }
            jobs[subject] = Job(sender: sender)
            return (nil, true)
        }
    }

    private func run(_ subject: Subject, _ time: UInt64, _ holders: [UInt64]) async {
        // A receipt may rest on the bucket, and another member may have the file.
        let rest = keeper.commands.bucket == nil ? [] : keeper.commands.members.everyone
        let others = rest.filter { $0 != keeper.commands.node && !holders.contains($0) }
        let chunks = VerifiedChunks(Source(inspector: self, subject: subject, holders: holders + others))
        let result = await Result.of { () async throws(HoldfastError) in try await inspect(subject, time, chunks) }
        jobs.withLock { jobs in
            jobs[subject]?.result = result
            jobs[subject]?.lastUse = .now()
        }
    }

    private func inspect(_ subject: Subject, _ time: UInt64, _ chunks: VerifiedChunks) async throws(HoldfastError)
        -> Findings
    {
        let root = try await chunks.root(of: subject.model).description
        if root.parts.count > 1 { try await largeManifests.take(1) }  // Keeps (3).
        defer { if root.parts.count > 1 { largeManifests.give(1) } }
        let manifest = try await chunks.manifest(of: subject.model)
        for first in stride(from: 0, to: manifest.chunks.count, by: ChunkLimits.rowsPage) {
            try await require(manifest.chunks[first...].prefix(ChunkLimits.rowsPage).map(\.id), in: subject)
        }
        return try await Inspection.run(manifest, from: chunks) { (inspection) throws(HoldfastError) in
            let check = WholenessCheck(of: manifest)
            let marks = try inspection.marks(alongside: check)
            let question = SignatureQuestion(signers: subject.signers, time: time)
            var findings = Findings(signature: try inspection.endorsement(question, marks: marks))
            findings.wholeness = check.verdict()
            findings.hasWeights = manifest.files.contains { FileName($0.path).isOfWeights }
            findings.configuration = manifest.files.first { FileName($0.path).asksForWeights }?.path
            for (file, mark) in zip(manifest.files, marks) {
                findings.marks.append(mark)
                if findings.examples[mark] == nil { findings.examples[mark] = file.path }
            }
            return findings
        }
    }

    /// Keeps (1), and ends an inspection that nobody waits for.
    private func require(_ ids: [ChunkID], in subject: Subject) async throws(HoldfastError) {
        guard let asked = jobs.withLock({ $0[subject]?.lastUse }), NIODeadline.now() < asked + subject.idleMax
        else { throw HoldfastError(.unavailable, "The leader stopped checking the files. Try again.") }
        let areNamed = try await keeper.readers.run { () throws(HoldfastError) in
            try self.keeper.rows { rows in try ModelReader.upload(number: subject.uploadNumber, names: ids, rows: rows)
            }
        }
        // After the look above: the sender may add chunks meanwhile, and nobody has checked its right to those.
        if let id = subject.openUpload {
            let upload = try await keeper.readers.run { () throws(HoldfastError) in
                try self.keeper.rows { rows in try ModelReader.upload(id, rows: rows) }
            }
            guard upload?.number == subject.uploadNumber, upload?.count == UInt64(subject.model.chunks) else {
                throw HoldfastError(.unavailable, "The upload changed while the leader checked it. Push again.")
            }
        }
        guard areNamed else { throw Inspection.lie("the chunks that were sent") }
    }

    /// Puts a damaged copy aside, so that the next read goes to a holder.
    private func check(_ id: ChunkID) async throws(HoldfastError) {
        let isWhole = try await keeper.readers.run { () throws(HoldfastError) in try self.keeper.verify(id) }
        if !isWhole { await watch.lost(id) }
    }

    /// Reads from this disk, a holder or the bucket. It stores nothing, so a leader with a full disk can publish too.
    private struct Source: ChunkSource {
        let inspector: Inspector
        let subject: Subject
        let holders: [UInt64]

        func readChunk(_ id: ChunkID) async throws(HoldfastError) -> ByteBuffer {
            try await inspector.require([id], in: subject)
            var failure = "No node has a good copy."
            for node in [nil] + holders.map(Optional.some) {
                do throws(HoldfastError) {
                    let bytes: ByteBuffer? =
                        if let node {
                            try await inspector.peers.fetch(
                                id, from: node, takesDelta: false, deadline: .now() + ChunkLimits.fetchWait
                            ).chunk.raw()
                        } else {
                            try await inspector.keeper.read(id)
                        }
                    guard let bytes else { continue }
                    inspector.keeper.counters.count { $0.inspectedBytes += UInt64(bytes.readableBytes) }
                    return bytes
                } catch {
                    failure = error.message
                }
            }
            do throws(HoldfastError) {
                if let bytes = try await inspector.bucket.read(id) {
                    inspector.keeper.counters.count { $0.inspectedBytes += UInt64(bytes.readableBytes) }
                    return bytes
                }
            } catch {
                guard error.code == .notFound else { throw error }
                failure = error.message
            }
            throw HoldfastError(.unavailable, "The leader cannot read a chunk to check it. \(failure)")
        }

        func localFile(of id: ChunkID) -> String? { nil }

        func doubt(_ id: ChunkID) async {
            do throws(HoldfastError) {
                try await inspector.check(id)
            } catch {
                inspector.logger.warning(
                    "The leader could not check a damaged chunk.", metadata: ["chunk": "\(id)", "error": "\(error)"])
            }
        }
    }
}
