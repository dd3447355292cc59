import Foundation
import NIOCore
import ReplicaCore
import Synchronization
import Testing

@testable import BackupFormat
@testable import Holdfast
@testable import HoldfastBase

/// What needs the rows of a real node: the archive, the golden repository, and snapshot files.
@Suite(.serialized) struct NodeTests {
    private let golden = URL(fileURLWithPath: #filePath).deletingLastPathComponent().path + "/Golden"
    private let files = [
        "config.json": #"{"layers":1}"# + "\n", "weights.bin": String(repeating: "weights\n", count: 64),
    ]

    /// Runs a node on a directory while `body` runs.
    private func withNode(_ directory: String, _ body: (HoldfastNode) async throws -> Void) async throws {
        let failure = try await HoldfastNode.tryOut(directory) { node -> (any Error)? in
            do { try await body(node) } catch { return error }
            return nil
        }
        if let failure { throw failure }
    }

    /// Pushes `tiny@1` with the alias `prod`, and writes two keys.
    private func fill(_ store: Store, _ scratch: String) async throws {
        try FileManager.default.createDirectory(atPath: scratch + "/tiny", withIntermediateDirectories: true)
        for (name, text) in files { try Data(text.utf8).write(to: URL(fileURLWithPath: "\(scratch)/tiny/\(name)")) }
        _ = try await store.push(scratch + "/tiny", as: "tiny")
        try await store.setAlias("prod", of: "tiny", to: "1")
        try await store.put("color", Array("red".utf8))
        try await store.put("shape", Array("round".utf8))
    }

    /// Writes a new color, and archives that revision as one piece.
    private func archive(_ color: String, of node: HoldfastNode, in repository: Repository) async throws {
        let member: Member = try #require(node.member)
        let service = member.backups
        let revision = try await node.store.put("color", Array(color.utf8)).revision
        try await service.node.replica.barrier(deadline: .now() + .seconds(60))
        let archive = FeedArchive(repository: repository, timeline: try #require(service.timeline))
        let state = service.node.state.applied
        let piece = try await archive.store(
            after: revision - 1, of: state, at: WallClock.milliseconds, rows: service.rows)
        #expect(piece?.through == revision)
    }

    /// Makes a backup of `fill`, and then archives the colors green and blue.
    private func makeRepository(at location: BackupLocation, _ scratch: String) async throws -> Repository {
        _ = try await Backups.create(at: location)
        let repository = try #require(try await Repository.open(location.vault(threads: .normal).0, at: location.url))
        try await withNode(scratch + "/source") { node in
            try await fill(node.store, scratch)
            _ = try await node.store.backUp(to: Backups(.direct(repository)))
            for color in ["green", "blue"] { try await archive(color, of: node, in: repository) }
        }
        return repository
    }

    private func expectRestored(_ backups: Backups, _ point: RestorePoint, color: String, at path: String) async throws
    {
        let result = try await backups.restore(point, into: path, RestoreOptions(endpoint: "127.0.0.1:7001"))
        #expect(result.versions == 1 && result.shortfall == nil)
        try await withNode(path) { node in
            #expect(try await node.store.get("color")?.value == Array(color.utf8))
            #expect(try await node.store.get("shape")?.value == Array("round".utf8))
            let model = try await node.store.model(ModelReference(parsing: "tiny@prod"))
            for (name, text) in files { #expect(try await model.data(of: name) == Array(text.utf8)) }
        }
    }

    /// Never make these files again to mend this test. For a new format, add another repository beside this one.
    @Test func `every release restores the repository of the first release`() async throws {
        try await withScratch { scratch in
            // A restore writes a claim, so it works on a copy.
            try FileManager.default.copyItem(atPath: golden + "/repository", toPath: scratch + "/repository")
            let key = try String(contentsOfFile: golden + "/key", encoding: .utf8)
            let backups = try await Backups(opening: BackupLocation(url: "file://\(scratch)/repository", key: key))
            let backup = try #require(try await backups.catalog().backups.first)
            #expect(try await backups.verify(.all).passed == [backup.id])
            try await expectRestored(backups, RestorePoint(backup: backup.id), color: "red", at: scratch + "/1")
            try await expectRestored(backups, RestorePoint(), color: "blue", at: scratch + "/2")
        }
    }

    @Test func `a leader forgets no backup by a schedule that is no longer the newest`() async throws {
        try await withScratch { scratch in
            try await withNode(scratch + "/node") { node in
                let location = BackupLocation(url: "file://\(scratch)/repository", key: BackupLocation.newKey())
                _ = try await node.store.addBackupRepository(location, isPaused: true)
                let backups = node.store.backups(named: "main")
                for color in ["red", "green", "blue"] {
                    try await node.store.put("color", Array(color.utf8))
                    _ = try await node.store.backUp(to: backups)
                }
                let keeper = try #require(node.member?.backups.keepers.first)
                // As at a leader that replays its log, or that has not yet looked at a change.
                keeper.state.withLock {
                    ($0.settings.schedule.isPaused, $0.settings.schedule.keepMomentsSeconds) = (false, 0)
                }
                try await keeper.cleanUp()
                #expect(try await backups.catalog().backups.count == 3)
            }
        }
    }

    @Test func `a joined piece replaces its parts, but not while a restore reads them`() async throws {
        try await withScratch { scratch in
            let location = BackupLocation(url: "file://\(scratch)/repository", key: BackupLocation.newKey())
            let repository = try await makeRepository(at: location, scratch)
            let catalog = try await repository.catalog()
            let base = try #require(catalog.backups.first)
            let archive = FeedArchive(repository: repository, timeline: base.timeline)
            var chain = catalog.chain(in: base.timeline, from: base.revision)
            // The test may run across the end of an hour.
            for place in chain.indices { chain[place].time = chain[1].time }
            #expect(try await archive.join(chain, now: chain[1].time).isEmpty, "the hour is not over")
            let plan = try await repository.plan(RestorePoint())
            let joined = try await archive.join(chain, now: chain[1].time + hour)
            func sweep() async throws -> [ArchivePiece] {
                let retention = Retention(
                    BackupSchedule(), try await repository.catalog(), current: base.timeline, now: base.time)
                try await repository.sweep(pieces: retention.obsoletePieces, withObjects: false) { _ in false }
                return try await repository.catalog().pieces
            }
            #expect(try await sweep().count == 3)
            try await repository.release([try #require(plan.claim)])
            #expect(try await sweep() == joined && joined.count == 1)
            try await expectRestored(
                Backups(.direct(repository)), RestorePoint(revision: base.revision + 1), color: "green",
                at: scratch + "/restored")
        }
    }

    @Test func `a snapshot file with a changed byte or a cut end is refused`() async throws {
        try await withScratch { scratch in
            let path = scratch + "/file"
            try await withNode(scratch + "/source") { node in
                try await fill(node.store, scratch)
                _ = try await node.store.saveSnapshot(to: path)
            }
            _ = try await HoldfastNode.inspectSnapshot(at: path)
            let whole = try Data(contentsOf: URL(fileURLWithPath: path))
            func expectRefused(_ bytes: Data, _ what: Comment) async throws {
                try bytes.write(to: URL(fileURLWithPath: path))
                let error = await #expect(throws: HoldfastError.self, what) {
                    try await HoldfastNode.inspectSnapshot(at: path)
                }
                #expect(error?.code == .corrupted, what)
            }
            for place in stride(from: 0, to: whole.count, by: triesAllOrders ? 1 : 53) {
                var changed = whole
                changed[place] ^= 1
                try await expectRefused(changed, "byte \(place)")
                try await expectRefused(whole.prefix(place), "cut at \(place)")
            }
            for place in stride(from: 0, to: whole.count, by: 512) {
                try await expectRefused(whole.prefix(place), "cut at \(place)")
                guard place < whole.count - 1_024 else { continue }
                try await expectRefused(whole.prefix(place) + Data(count: 1_024), "a new end at \(place)")
            }
        }
    }
}
