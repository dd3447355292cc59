internal import Primitives
internal import NIOCore
internal import ReplicaCore

/// Requests about backups. The leader of the primary answers them. Most are jobs: see `Job`.
enum BackupRequests {
    // A new repository gets everything that the cluster has, and a schedule can remove backups. So these need everything.

    static let add = job("backup.add", RepositoryWish.self, answers: BackupSetup.self, for: .everything)
    static let schedule = job("backup.schedule", ScheduleWish.self, answers: BackupList.self, for: .everything)
    static let remove = job("backup.remove", Nothing.self, answers: Nothing.self, for: .everything)
    static let forget = job("backup.forget", ForgetWish.self, answers: FreedBytes.self, for: .everything)

    static let repositories = Request(
        "backup.repositories", Nothing.self, answers: RepositoryList.self, for: .cluster(.snapshot), at: .leader,
        isOfPrimary: true)
    static let list = job("backup.list", Nothing.self, answers: BackupCatalog.self, for: .cluster(.snapshot))
    static let run = job("backup.run", BackupOptions.self, answers: BackupSummary.self, for: .cluster(.snapshot))
    static let verify = job("backup.verify", ProofWish.self, answers: BackupVerdict.self, for: .cluster(.snapshot))
    /// Chooses and claims what a restore will read with `backup.object`.
    static let plan = job("backup.plan", RestorePoint.self, answers: RestorePlan.self, for: .cluster(.snapshot))
    /// Removes the claim of such a plan.
    static let release = job("backup.release", BackupName.self, answers: Nothing.self, for: .cluster(.snapshot))
    /// What would the archives lose by a compaction through this revision?
    static let unarchived = job("backup.unarchived", LastRevision.self, answers: [String].self, for: .cluster(.compact))
    /// The settings of all members, for a backup that a client writes. Any node answers.
    static let nodes = Request("backup.nodes", Nothing.self, answers: MemberSettings.self, for: .cluster(.snapshot))

    // Between nodes.

    /// Your own settings.
    static let node = Request("backup.node", Nothing.self, answers: NodeSettings.self, for: .members)
    /// The key and the credentials with this ID, if you have them.
    static let secrets = Request(
        "backup.secrets", BackupName.self, answers: SecretsAnswer.self, for: .either([.members, .otherSite]))
    /// Fetch the secrets of this repository, and see whether you can reach it.
    static let visit = Request("backup.visit", RepositoryVisit.self, answers: Nothing.self, for: .members)
    /// Do you see this file in this directory? It needs feature version 6.
    static let look = Request("backup.look", DirectoryLook.self, answers: DirectorySight.self, for: .members)

    static var handlers: [Handler] {
        [
            handler(add) { (job, service, _) throws(HoldfastError) in
                try await service.requireName()
                return try await service.add(job.input, named: job.repository)
            },
            handler(schedule) { (job, service, _) throws(HoldfastError) in
                if job.input.resumes { try await service.requireName() }
                return BackupList(backups: try await service.schedule(job.input, of: job.repository))
            },
            handler(remove) { (job, service, _) throws(HoldfastError) in
                try await service.remove(job.repository)
                return Nothing()
            },
            work(forget) { (asked, keeper, _) throws(HoldfastError) in
                FreedBytes(bytes: try await keeper.forget(asked.id, allowingLoss: asked.refusesLoss != true))
            },
            handler(unarchived) { (job, service, _) throws(HoldfastError) in
                try await service.momentsLost(compactingThrough: job.input.revision)
            },
            work(list, isLogged: false) { (_, keeper, _) throws(HoldfastError) in
                await keeper.writeHeldMark()
                return try await keeper.service.summary(of: keeper)
            },
            work(run) { (options, keeper, meter) throws(HoldfastError) in
                try BackupOptions.check(exclude: options.exclude)
                return BackupSummary(try await keeper.backUp(asked: options, meter))
            },
            work(verify) { (asked, keeper, meter) throws(HoldfastError) in
                try await keeper.proving.run(meter) { () throws(HoldfastError) in
                    try await keeper.verify(asked.level, of: asked.id, isAsked: true, meter)
                }
            },
            work(plan) { (point, keeper, _) throws(HoldfastError) in
                try await keeper.requireRepository()
                await keeper.writeHeldMark()
                return try await keeper.repository.plan(point) { (catalog) throws(HoldfastError) in
                    try await keeper.service.compared(catalog)
                }
            },
            work(release, isLogged: false) { (asked, keeper, _) throws(HoldfastError) in
                // Without its claim, a backup would be gone.
                guard asked.id.hasPrefix("restore-"), Hex.decode(asked.id.dropFirst(8))?.count == 8 else {
                    throw HoldfastError(.invalidArgument, "That is not the claim of a restore.")
                }
                try await keeper.repository.release([asked.id])
                return Nothing()
            },
            Handler(.backupObject, "backup.object", for: .cluster(.snapshot), at: .bulk),
            .task(repositories) { (_, call) async throws(HoldfastError) in
                try await requireCharge(call)
                try await call.parts.backups.prepare()
                return RepositoryList(repositories: call.parts.backups.repositories)
            },
            .shared(nodes) { await $0.backups.beginClientBackup() },
            .task(node) { _, call in
                let service = call.parts.backups
                return NodeSettings(
                    settings: service.configuration.settings, isCopy: service.naming.withLock { $0.isCopy })
            },
            .task(secrets) { (asked, call) async throws(HoldfastError) in
                SecretsAnswer(location: try await call.parts.backups.secrets.all()[asked.id])
            },
            .task(visit) { (asked, call) async throws(HoldfastError) in
                try await call.parts.backups.visit(asked, deadline: call.deadline)
                return Nothing()
            },
            .task(look) { (asked, call) async throws(HoldfastError) in
                try await call.parts.backups.look(asked, deadline: call.deadline)
            },
        ]
    }

    private static func job<Input, Answer>(
        _ name: String, _ input: Input.Type, answers: Answer.Type, for access: Access
    ) -> Request<Job<Input>, JobState<Answer>> {
        Request(name, Job<Input>.self, answers: JobState<Answer>.self, for: access, at: .leader, isOfPrimary: true)
    }

    private static func requireCharge(_ call: Call) async throws(HoldfastError) {
        let node = call.parts.services
        if let fence = call.parts.state.now.fence { throw fence }
        try await node.answering { () throws(Refusal) in try node.requireLeader() }
    }

    private static func handler<Input, Answer>(
        _ request: Request<Job<Input>, JobState<Answer>>,
        _ body: @escaping @Sendable (Job<Input>, BackupService, BackupMeter) async throws(HoldfastError) -> Answer
    ) -> Handler {
        .task(request) { (job, call) async throws(HoldfastError) in
            try await requireCharge(call)
            let service = call.parts.backups
            let state: JobState<Answer> = try await service.jobs.ask(job.id, of: request.name) {
                (meter) throws(HoldfastError) in
                try await body(job, service, meter)
            }
            // If the work failed because another node leads now, the caller goes on there.
            if state.failure != nil { try await requireCharge(call) }
            return state
        }
    }

    /// A job on one repository. The log of reads has a line for it.
    private static func work<Input, Answer>(
        _ request: Request<Job<Input>, JobState<Answer>>, isLogged: Bool = true,
        _ body: @escaping @Sendable (Input, BackupKeeper, BackupMeter) async throws(HoldfastError) -> Answer
    ) -> Handler {
        handler(request) { (job, service, meter) throws(HoldfastError) in
            try await service.prepare()
            let keeper = try service.keeper(of: job.repository)
            if isLogged, let sender = Sender.ofCall {
                service.accessLog.read(job.repository, by: sender, action: request.name)
            }
            let answer = try await body(job.input, keeper, meter)
            // A process that has opened a directory may end at once. In a cluster, the next round tries again.
            try? await keeper.publish()
            return answer
        }
    }
}

struct RepositoryWish: Codable, Sendable {
    var location: BackupLocation
    var isKeyNew: Bool
    var isPaused: Bool
}

struct ScheduleWish: Codable, Sendable {
    var schedule: BackupSchedule
    /// Whether the repository becomes this cluster's own.
    var resumes: Bool
    var removes: Bool
    var isDryRun: Bool
}

struct ProofWish: Codable, Sendable {
    var level: BackupLevel
    var id: String?
}

struct BackupName: Codable, Sendable {
    var id: String
}

struct LastRevision: Codable, Sendable {
    var revision: UInt64
}

struct ForgetWish: Codable, Sendable {
    var id: String
    /// Nil from a client of release 0.3.0, which cannot ask its user.
    var refusesLoss: Bool?
}

struct FreedBytes: Codable, Sendable {
    var bytes: UInt64
}

struct BackupList: Codable, Sendable {
    var backups: [BackupSummary]
}

struct RepositoryList: Codable, Sendable {
    var repositories: [BackupRepository]
}

struct RepositoryVisit: Codable, Sendable {
    var repository: String
    /// The log index of its settings.
    var index: UInt64
}

struct MemberSettings: Codable, Sendable {
    /// The clock of the node that answers.
    var time: UInt64
    var nodes: [String: [String: String]]
}

struct NodeSettings: Codable, Sendable {
    var settings: [String: String]
    /// Whether the node's directory is a copy; nil if the node does not know.
    var isCopy: Bool?
}

struct SecretsAnswer: Codable, Sendable {
    var location: BackupLocation?
}

/// The payload of `backup.object`.
struct ObjectSlice: Codable, Sendable {
    var repository: String
    var object: String
    var offset: Int
}
