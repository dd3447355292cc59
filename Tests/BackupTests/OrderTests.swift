import TestSupport
import Testing

@testable import BackupFormat
@testable import ModelFiles

/// A change of the protocol, the programs that show its harm, and the rule that it breaks.
struct Mutation: Sendable, CustomTestStringConvertible {
    let testDescription: String
    let flaws: Model.Flaws
    let roles: [Role]
    let rule: Rule

    init(_ name: String, _ flaws: Model.Flaws, _ roles: [Role] = [.backupP, .sweep], breaks rule: Rule) {
        (testDescription, self.flaws, self.roles, self.rule) = (name, flaws, roles, rule)
    }

    private static let twoSweeps: [Role] = [.backupP, .sweep, .secondSweep]
    private static let restoring: [Role] = [.restore, .sweep, .forget]

    static let all = [
        Mutation("no claim before the uploads", .claimAfterUploads, breaks: .listedBackupIsWhole),
        Mutation("no reading of the records after the claim", .noRecordsAfterClaim, breaks: .listedBackupIsWhole),
        // The listing after the uploads would make up for these two, so it goes as well.
        Mutation(
            "no listing after the claim", [.noListingAfterClaim, .noListingAfterUploads], breaks: .listedBackupIsWhole),
        Mutation(
            "the listing before the records", [.listingBeforeRecords, .noListingAfterUploads],
            breaks: .listedBackupIsWhole),
        Mutation("the manifest before the uploads", .manifestBeforeUploads, breaks: .listedBackupIsWhole),
        Mutation("no last look", .noLastLook, breaks: .reportedBackupStays),
        Mutation("no record", .noRecord, breaks: .listedBackupIsWhole),
        Mutation("no second reading of the claims", .noSecondReading, breaks: .listedBackupIsWhole),
        Mutation("the record goes before the objects", .recordRemovedEarly, breaks: .listedBackupIsWhole),
        Mutation("runs are ended without another look", .endsRunsUnseen, breaks: .reportedBackupStays),
        Mutation("another sweep's record goes too early", .removesEveryRecord, twoSweeps, breaks: .listedBackupIsWhole),
        Mutation("the claims are listed before the manifests", .claimsBeforeManifests, breaks: .reportedBackupStays),
        Mutation("names are used again", .namesUsedAgain, breaks: .listedBackupIsWhole),
        Mutation("attempts share a name", .attemptsShareAName, twoSweeps + [.lateUpload], breaks: .listedBackupIsWhole),
        Mutation("a backup counts without its claim", .countsWithoutClaim, breaks: .listedBackupIsWhole),
        Mutation(
            "the claim is forgotten first", [.forgetsClaimFirst, .countsWithoutClaim], [.forget],
            breaks: .listedBackupIsWhole),
        Mutation("a restore has no claim", .restoreWithoutClaim, restoring, breaks: .restoreFindsEverything),
        Mutation("a restore does not look again", .restoreWithoutCheck, restoring, breaks: .restoreFindsEverything),
    ]
}

/// Backup against sweep, forget and restore: in the model, and in the real code.
@Suite(.timeLimit(.minutes(30))) struct OrderTests {
    private static let small: [[Role]] = [
        [.backupP, .sweep, .forget], [.backupP, .sweep, .secondSweep], [.backupP, .sweep, .forget, .lateUpload],
        [.restore, .sweep, .secondSweep, .forget],
    ]
    private static let large: [[Role]] = [
        [.backupP, .sweep, .secondSweep, .lateUpload], [.backupP, .restore, .sweep, .forget],
        [.backupP, .backupQ, .sweep, .forget], [.backupP, .sweep, .secondSweep, .forget],
    ]
    private let seeds: Range<UInt64> = triesAllOrders ? 0..<1_800 : 0..<60

    @Test(arguments: small + (triesAllOrders ? large : []))
    func `the model keeps all rules in every order and after any crash`(roles: [Role]) {
        let search = Search(roles)
        print("\(roles.map { "\($0)" }.joined(separator: ", ")): \(search.states) states")
        #expect(search.broken == nil, "\(search.order)")
    }

    @Test(arguments: Mutation.all)
    func `the real code survives the order in which a changed protocol breaks a rule`(mutation: Mutation) async throws {
        let search = Search(mutation.roles, mutation.flaws)
        #expect(search.broken == mutation.rule, "\(search.order)")
        for withLists in [false, true] {
            var model = Model(mutation.roles, mutation.flaws)
            let world = try World(
                mutation.roles, from: try await World.Start(withLists: withLists), mutation.testDescription)
            for role in search.order {
                // The real code also makes the requests that the changed protocol leaves out.
                for request in model.step(role) { while try await world.step(role) ?? request != request {} }
            }
            for role in mutation.roles { try await world.finish(role) }
            try await world.end()
        }
    }

    @Test func `the real code makes the requests of the model, and leaves the same objects`() async throws {
        let start = try await World.Start(withLists: false)
        var steps = 0
        for seed in seeds {
            var random = SeededRandom(seed: seed)
            let roles = (Self.small + Self.large)[Int(seed % 8)]
            var (model, role) = (Model(roles), roles[random.below(roles.count)])
            let world = try World(roles, from: start, "seed \(seed)")
            while !roles.allSatisfy(model.hasEnded) {
                if random.below(4) == 0 || model.hasEnded(role) { role = roles[random.below(roles.count)] }
                let requests = model.step(role)
                guard model.isExact else { break }
                for request in requests {
                    try world.require(try await world.step(role) == request, "the model has '\(request)' for \(role)")
                }
                try world.require(world.bits == [model.objects, model.claims, model.manifests], "the stores differ")
                steps += requests.count
            }
            try await world.end()
        }
        print("seeds \(seeds): the model and the real code agree on \(steps) requests")
        #expect(steps > 20 * seeds.count)
    }

    @Test(arguments: [[Role.backupP, .forget, .sweep], [.sweep, .forget, .backupP], [.restore, .forget, .sweep]])
    func `a program may stall or crash before any request while the others run`(roles: [Role]) async throws {
        let start = try await World.Start(withLists: true)
        for crashes in [false, true] {
            for count in 0... {
                let world = try World(roles, from: start, "stall after \(count) requests")
                for _ in 0..<count { try await world.grant(roles[0]) }
                guard await world.next(roles[0]) != nil else { break }
                if crashes { await world.crash(roles[0]) }
                for role in roles.dropFirst() + [roles[0]] { try await world.finish(role) }
                while !world.lateWrites.isEmpty { try world.letArrive(0) }
                try await world.end()
            }
        }
    }

    @Test func `the real code keeps all rules in random orders with crashes and late writes`() async throws {
        print("seeds \(seeds)")
        let starts = [try await World.Start(withLists: false), try await World.Start(withLists: true)]
        for seed in seeds {
            var random = SeededRandom(seed: seed)
            var running = Role.allCases
            let world = try World(running, from: starts[seed % 4 == 0 ? 0 : 1], "seed \(seed)")
            while !running.isEmpty {
                let role = running[random.below(running.count)]
                for _ in 0...random.below(12) {
                    let isWrite = await world.next(role)?.verb == "put"
                    try await world.grant(role, isWrite && random.below(10) == 0 ? .unanswered : .granted)
                }
                if random.below(15) == 0 { await world.crash(role) }
                if await world.next(role) == nil { running.removeAll { $0 == role } }
                if !world.lateWrites.isEmpty, random.below(5) == 0 {
                    try world.letArrive(random.below(world.lateWrites.count))
                }
            }
            while !world.lateWrites.isEmpty { try world.letArrive(0) }
            try await world.end()
        }
    }

    @Test(arguments: ["put objects", "put needs"])
    func `a write without an answer is never repeated under its name`(label: String) async throws {
        let world = try World([.backupP], from: try await World.Start(withLists: false), label)
        while let request = await world.next(.backupP), request.label != label { try await world.grant(.backupP) }
        try await world.grant(.backupP, .unanswered)
        try await world.finish(.backupP)
        #expect(world.store.all[try #require(world.lateWrites.first).name] == nil)
        #expect(world.store.list("backups/").count == 2)
        try await world.end()
    }
}
