internal import NIOCore
internal import ReplicaCore

/// Requests about the bucket. Each site has its own. Any member answers `status`, and only the leader runs a job.
enum BucketRequests {
    static let status = Request(
        "bucket.status", Nothing.self, answers: BucketAnswer.self, for: .cluster(.status), at: .leader,
        staysAtSite: true)
    // A bucket gets every model, and its owner deletes there. So these need everything.
    static let set = job("bucket.set", BucketWish.self, answers: BucketSetup.self)
    static let leave = job("bucket.leave", Nothing.self, answers: Nothing.self)
    static let check = job("bucket.check", BucketCheckWish.self, answers: BucketCheck.self)
    static let purge = job("bucket.purge", BucketPurge.Wish.self, answers: BucketPurge.self)
    /// A purge with `isErasedOnly`. A leader that overlooked that field would delete more.
    static let erase = job("bucket.erase", BucketPurge.Wish.self, answers: BucketPurge.self)
    static let `import` = job("bucket.import", BucketImportWish.self, answers: BucketImport.self)

    // Between nodes.

    /// How is your cache?
    static let node = Request("bucket.node", Nothing.self, answers: BucketReport.self, for: .members)
    /// Fetch these secrets, and see whether you can reach the bucket.
    static let visit = Request("bucket.visit", SecretsName.self, answers: Nothing.self, for: .members)

    static var handlers: [Handler] {
        [
            .task(status) { (_, call) async throws(HoldfastError) in
                BucketAnswer(bucket: try await call.parts.bucket.status())
            },
            handler(set) { (wish, service) throws(HoldfastError) in try await service.set(wish) },
            handler(leave) { (_, service) throws(HoldfastError) in
                try await service.leave()
                return Nothing()
            },
            handler(check) { (wish, service) throws(HoldfastError) in try await service.check(readsAll: wish.readsAll)
            },
            handler(purge) { (wish, service) throws(HoldfastError) in try await service.purge(wish) },
            handler(erase) { (wish, service) throws(HoldfastError) in try await service.erase(wish) },
            handler(`import`) { (wish, service) throws(HoldfastError) in try await service.importVersions(wish) },
            .task(node) { _, call in call.parts.bucket.report },
            .task(visit) { (asked, call) async throws(HoldfastError) in
                try await call.parts.bucket.visit(asked)
                return Nothing()
            },
        ]
    }

    private static func job<Input, Answer>(
        _ name: String, _ input: Input.Type, answers: Answer.Type
    ) -> Request<Job<Input>, JobState<Answer>> {
        Request(name, Job<Input>.self, answers: JobState<Answer>.self, for: .everything, at: .leader, staysAtSite: true)
    }

    private static func handler<Input, Answer>(
        _ request: Request<Job<Input>, JobState<Answer>>,
        _ body: @escaping @Sendable (Input, BucketService) async throws(HoldfastError) -> Answer
    ) -> Handler {
        .task(request) { (job, call) async throws(HoldfastError) in
            let (service, node) = (call.parts.bucket, call.parts.services)
            try await node.answering { () throws(Refusal) in try node.requireLeader() }
            let state: JobState<Answer> = try await service.jobs.ask(job.id, of: request.name) {
                (_) throws(HoldfastError) in try await body(job.input, service)
            }
            // If the work failed because another node leads now, the caller goes on there.
            if state.failure != nil { try await node.answering { () throws(Refusal) in try node.requireLeader() } }
            return state
        }
    }
}

struct BucketWish: Codable, Sendable {
    var location: BackupLocation
    /// The key is only a proposal for a bucket that the cluster does not have yet.
    var isKeyNew: Bool
    var takesOver: Bool
    /// Takes a place that lacks some of the cluster's chunks, or that is another cluster's bucket.
    var isForced: Bool?
    /// The place must have records of versions.
    var needsRecords: Bool?
    /// The bucket's address before the command. With it, a new leader recognises a move that is already committed.
    var formerURL: String?
}

struct BucketImportWish: Codable, Sendable {
    var names: [String]
    var history: String?
}

struct SecretsName: Codable, Sendable {
    var id: Identifier
}

struct BucketCheckWish: Codable, Sendable {
    var readsAll: Bool
}

struct BucketAnswer: Codable, Sendable {
    var bucket: BucketStatus?
}
