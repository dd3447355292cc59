import NIOCore
import ReplicaCore
import Synchronization
import Testing

@testable import BackupFormat
@testable import HoldfastBase
@testable import ModelFiles

/// The programs of `Model` as the real code, on one store in memory. Only one request runs at a time, and the rules are
/// checked after each one.
final class World {
    /// A rule is broken. The names of runs are random, so the text has all requests.
    struct Failure: Error, CustomStringConvertible { var description: String }

    /// The store at the start: the old backup, and what an interrupted run has left.
    struct Start: Sendable {
        let withLists: Bool
        let objects: [String: ByteBuffer]
        let old: String
        let leftover: String

        init(withLists: Bool) async throws {
            let (store, run) = (MemoryStore(), Repository.newRun())
            let repository = Repository(on: store)
            old = try await repository.backUp(.of(["A"], by: "old", withLists: withLists), kind: .incremental).id
            leftover = repository.vault.name(of: WordSource.id("B"), in: run)
            try await repository.vault.write(BackupClaim(time: 1, objects: [leftover]), at: "needs/" + run)
            store.put(leftover + ".0.1", ByteBuffer(string: "B"), replacing: false)
            (self.withLists, objects) = (withLists, store.all)
        }
    }

    /// What the programs tell, and the numbers that the model has for their runs.
    private final class Notes: Sendable {
        let runs = Mutex<[String: Int]>([:])
        let promised = Mutex<Set<String>>([])
        /// The claim of the restore while it reads.
        let reading = Mutex<String?>(nil)
        let errors = Mutex<[Role: HoldfastError]>([:])
        private let chunks = ["A", "B"].map { "objects/" + WordSource.id($0).hex.prefix(32) }

        /// The bit that the model has for an object, a claim or a manifest.
        func bit(of name: String) -> Int {
            let (parts, runs) = (name.split(separator: "."), runs.withLock { $0 })
            let run = runs[String(parts[0].suffix(16))] ?? Model.restoreRun
            guard parts.count == 3 else { return run }
            if run == 1, parts[1] == "1" { return Model.secondAttempt.trailingZeroBitCount }
            return 3 * run + (chunks.firstIndex(where: name.hasPrefix) ?? 2)
        }
    }

    let store: MemoryStore
    /// Writes that got no answer, and may still arrive.
    private(set) var lateWrites: [(name: String, bytes: ByteBuffer)] = []
    private let start: Start
    private let title: String
    private let notes = Notes()
    private var turnstiles: [Role: Turnstile] = [:]
    private var tasks: [Role: Task<Void, Never>] = [:]
    private var starts: [Role: Int] = [:]
    private var disturbed: Set<Role> = []
    private var sweptClaims: Set<String> = []
    private var needs: [String: Set<String>]
    private var requests: [String] = []

    init(_ roles: [Role], from start: Start, _ title: String) throws {
        (self.start, self.title, store) = (start, title, MemoryStore(start.objects))
        needs = [start.old: try #require(try store.objects(of: start.old))]
        notes.runs.withLock { $0 = [start.old: 0, String(start.leftover.suffix(16)): 1] }
        notes.promised.withLock { $0 = [start.old] }
        for role in roles {
            let turnstile = Turnstile(store, rank: notes.bit)
            let draft = try BackupDraft.of(["A", "B"], by: "\(role)", withLists: start.withLists)
            turnstiles[role] = turnstile
            tasks[role] = Self.begin(role, turnstile, draft, start, notes)
        }
    }

    deinit { for turnstile in turnstiles.values { _ = turnstile.crash() } }

    private static func begin(
        _ role: Role, _ turnstile: Turnstile, _ draft: BackupDraft, _ start: Start, _ notes: Notes
    ) -> Task<Void, Never> {
        Task { @Sendable in
            do throws(HoldfastError) {
                try await World.run(role, turnstile, draft, start, notes)
            } catch {
                notes.errors.withLock { $0[role] = error }
            }
            turnstile.end()
        }
    }

    private static func run(
        _ role: Role, _ turnstile: Turnstile, _ draft: BackupDraft, _ start: Start, _ notes: Notes
    ) async throws(HoldfastError) {
        let repository = Repository(on: turnstile)
        switch role {
        case .backupP, .backupQ:
            let id = try await repository.backUp(draft, kind: .incremental, progress: turnstile.meter).id
            notes.promised.withLock { _ = $0.insert(id) }
        case .sweep, .secondSweep: try await repository.sweep { _ in true }
        case .forget: try await repository.forget([start.old])
        case .lateUpload: try await repository.vault.put(start.leftover + ".1.1", ByteBuffer(string: "B"))
        case .restore:
            let plan = try await repository.plan(RestorePoint(backup: start.old))
            notes.reading.withLock { $0 = plan.claim }
            let contents = try await repository.contents(of: plan.base)
            var chunks = contents.program
            for list in contents.versions.compactMap(\.list) { chunks += try await repository.chunks(in: list) }
            for chunk in chunks { _ = try await repository.object(chunk) }
            notes.reading.withLock { $0 = nil }
            try await repository.release(plan.claim.map { [$0] } ?? [])
        }
    }

    // MARK: Turns

    /// The request that a program waits with; nil if it has ended.
    func next(_ role: Role) async -> Turnstile.Request? { await turnstiles[role]?.next() }

    /// Lets one request through. Returns its label, or nil if the program has ended.
    @discardableResult
    func grant(_ role: Role, _ verdict: Turnstile.Verdict = .granted) async throws -> String? {
        guard let request = await next(role) else { return nil }
        requests.append("\(role): \(request.verb) \(request.name)" + (verdict == .granted ? "" : " gets no answer"))
        if request.label == "put needs", role != .restore {
            let run = (role == .backupP ? 2 : 4) + starts[role, default: 0]
            notes.runs.withLock { $0[String(request.name.suffix(16))] = run }
            starts[role, default: 0] += 1
        }
        if request.label == "delete needs", [.sweep, .secondSweep].contains(role) { sweptClaims.insert(request.name) }
        if role == .forget { notes.promised.withLock { _ = $0.remove(start.old) } }
        if verdict == .unanswered { lose([request], of: role) }
        turnstiles[role]?.answer(request, verdict)
        _ = await next(role)
        try check()
        return request.label
    }

    /// One request of the model: that request, and the documents that are read after it.
    @discardableResult
    func step(_ role: Role) async throws -> String? {
        let label = try await grant(role)
        var read: String?
        // A document that is missing is listed again.
        while let request = await next(role),
            request.verb == "get" || request.name == read && request.verb == "list"
        {
            read = request.verb == "get" ? request.name : nil
            try await grant(role)
        }
        return label
    }

    func finish(_ role: Role) async throws { while try await grant(role) != nil {} }

    func crash(_ role: Role) async {
        guard await next(role) != nil else { return }
        requests.append("\(role) crashes")
        lose(turnstiles[role]?.crash() ?? [], of: role)
        await tasks[role]?.value
        if role == .restore { notes.reading.withLock { $0 = nil } }
    }

    func letArrive(_ place: Int) throws {
        let write = lateWrites.remove(at: place)
        requests.append("\(write.name) arrives late")
        store.put(write.name, write.bytes, replacing: true)
        try check()
    }

    private func lose(_ lost: [Turnstile.Request], of role: Role) {
        disturbed.insert(role)
        for request in lost { if let bytes = request.bytes { lateWrites.append((request.name, bytes)) } }
    }

    // MARK: Rules

    /// The objects, claims and manifests, in the bits of the model.
    var bits: [Int] {
        ["objects/", "needs/", "backups/"].map { store.list($0).reduce(0) { $0 | 1 << notes.bit(of: $1.name) } }
    }

    func require(_ isTrue: Bool, _ what: @autoclosure () -> String) throws {
        guard !isTrue else { return }
        throw Failure(description: "\(title): \(what()) after\n" + requests.joined(separator: "\n"))
    }

    private func check() throws {
        let names = Set(store.all.keys)
        let present = Set(names.map { String(decoding: $0.utf8.prefix { $0 != UInt8(ascii: ".") }, as: UTF8.self) })
        let listed = names.filter { $0.utf8.starts(with: "backups/".utf8) }.map { String($0.suffix(16)) }
            .filter { names.contains("needs/" + $0) }
        for id in listed {
            needs[id] = try needs[id] ?? store.objects(of: id)
            try require(needs[id]?.isSubset(of: present) == true, "\(Rule.listedBackupIsWhole) is broken for \(id)")
        }
        try require(notes.promised.withLock { $0.isSubset(of: listed) }, "\(Rule.reportedBackupStays) is broken")
        let isProtected = notes.reading.withLock { $0 }.map { !sweptClaims.contains("needs/" + $0) } ?? false
        try require(
            !isProtected || needs[start.old]?.isSubset(of: present) == true, "\(Rule.restoreFindsEverything) is broken")
        for (role, error) in notes.errors.withLock({ $0 }) where !disturbed.contains(role) {
            // A restore may find its backup forgotten. Another sweep may remove a record before it is read back.
            let isExcused =
                role == .restore
                ? error.code == .notFound && !isProtected
                : error.code == .outcomeUnknown && error.message.contains("deleting/")
            try require(isExcused, "\(role) fails with '\(error.message)'")
        }
    }

    /// Crashes what still runs, and checks rule 4.
    func end() async throws {
        for role in turnstiles.keys { await crash(role) }
        notes.reading.withLock { $0 = nil }
        let repository = Repository(on: store)
        let listed = try await repository.listed()
        for id in listed { try require(try store.objects(of: id) != nil, "\(id) is listed and not whole") }
        for _ in 0..<2 { try await repository.sweep { _ in true } }
        try check()
        let wanted = listed.flatMap { (needs[$0] ?? []) + ["backups/" + $0, "needs/" + $0] }
        let left = store.all.keys.filter { !$0.hasPrefix("deleting/") }.map { String($0.prefix { $0 != "." }) }
        try require(Set(left) == Set(wanted), "\(Rule.sweepsLeaveWhatIsNeeded) is broken: \(left.sorted()) is left")
    }
}
