import Testing

@testable import BackupFormat
@testable import HoldfastBase

@Suite struct KindTests {
    private let store = MemoryStore()

    /// Makes a backup, and returns its ID, and the run whose copy of each chunk it relies on.
    private func backUp(_ words: [String], _ kind: BackupKind) async throws -> (id: String, runs: [String]) {
        let id = try await Repository(on: store).backUp(.of(words, withLists: true), kind: kind).id
        let names = try #require(try store.objects(of: id))
        let chunks = words.flatMap { word in names.filter { $0.contains(WordSource.id(word).hex.prefix(32)) } }
        return (id, chunks.map { String($0.suffix(16)) })
    }

    @Test func `the kinds differ only in which older objects they rely on`() async throws {
        let first = try await backUp(["A"], .incremental)
        let incremental = try await backUp(["A", "B"], .incremental)
        #expect(incremental.runs == [first.id, incremental.id])
        let differential = try await backUp(["A", "B"], .differential)
        #expect(differential.runs == [first.id, differential.id])
        let full = try await backUp(["A", "B"], .full)
        #expect(full.runs == [full.id, full.id])
        let last = try await backUp(["A", "B"], .incremental)
        #expect(last.runs == full.runs)

        let repository = Repository(on: store)
        let backups = try await repository.catalog().backups
        #expect(backups.map(\.kind) == [.full, .incremental, .differential, .full, .incremental])
        #expect(backups.last?.sentBytes == 0)
        // No chain can break.
        try await repository.forget([first.id, incremental.id, full.id])
        try await repository.sweep { _ in true }
        for id in [differential.id, last.id] { #expect(try store.objects(of: id) != nil) }
    }

    @Test func `a backup that lacks a chunk is not listed`() async throws {
        // All drafts of the tests share their list of lost chunks, so no other test may use this word.
        var draft = try BackupDraft.of(["A", "lost"], withLists: true)
        draft.source = WordSource(words: ["A"])
        let error = await #expect(throws: HoldfastError.self) {
            try await Repository(on: store).backUp(draft, kind: .full)
        }
        #expect(error?.message.contains("lost@1") == true && store.list("backups/").isEmpty)
    }
}
