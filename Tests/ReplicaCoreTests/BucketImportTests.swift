import Testing

@testable import ReplicaCore

@Suite struct BucketImportTests {
    private let first = String(repeating: "a", count: 40)
    private let second = String(repeating: "b", count: 40)

    /// Without an origin, it is a version of release 0.3.0.
    private func version(_ word: String, _ labels: [String: String] = [:], movedLatest: Bool? = nil) -> StoredVersion {
        var record = ModelRecord(
            root: ChunkID(1, 0, 0, 0), bytes: 1, chunks: 1, files: 1, upload: UploadID(1, 1), uploadNumber: 1, time: 1,
            notes: VersionNotes(labels: labels))
        if let movedLatest {
            record.origin = VersionOrigin()
            record.origin?.movedLatest = movedLatest
        }
        return StoredVersion(name: "m", version: word, record: record, publishedRevision: 1, modRevision: 1)
    }

    private func whole(_ commit: String) -> StoredVersion {
        version(commit, ["holdfast.fetched": "m", "hf-commit": commit])
    }

    private func listing(_ commit: String, _ revision: String) -> StoredVersion {
        version("partial-list-\(commit)", ["holdfast.fetched": "m", "hf-commit": commit, "hf-revision": revision])
    }

    private func source(_ records: [StoredVersion]) -> ImportSource {
        ImportSource(
            name: "m", versions: records.filter { $0.origin.kind != .cache }, records: records.map { ($0, true) })
    }

    private func latest(_ records: [StoredVersion]) -> String? {
        source(records).latest(among: Set(records.map(\.version)))?.version
    }

    @Test func `the source's latest is its last push that has moved it`() {
        let pushes = [
            version("f", movedLatest: true), version("a", movedLatest: true), version("z", movedLatest: false),
        ]
        #expect(latest(pushes) == "a")
        #expect(source(pushes).latest(among: ["f", "z"])?.version == "f")
        #expect(latest([version("9"), version("a", movedLatest: true)]) == "a")
    }

    @Test func `old records give the highest name, also after another import`() {
        let old = [version("1"), version("3"), version("2"), version("4", ["holdfast.ref": "refs/heads/dev"])]
        #expect(latest(old) == "3")
        #expect(source(old).origins.map(\.movedLatest) == [true, true, false, false])
    }

    @Test func `an old pull request never becomes latest`() {
        let onMain = [listing(first, "main"), whole(first)]
        #expect(latest(onMain + [listing(second, "refs/pr/1"), whole(second)]) == first)
        #expect(latest(onMain + [listing(second, "main"), whole(second)]) == second)
        #expect(latest([whole(second), listing(second, "refs/pr/1")]) == nil)
        #expect(latest([whole(second)]) == nil)
    }

    @Test func `a sweep spares a version that has come back`() {
        var sweep = BucketSweep(.due)
        sweep.versions[7] = .init(
            stored: version("1"), entries: [], wasErased: true, isFreedHere: true, isPartial: false, isChosen: true)
        sweep.chosen = [1: [7], 2: [8]]
        sweep.release(7)
        #expect(sweep.versions.isEmpty)
        #expect(sweep.obstacle(tag: 1, generation: 0) == .shared)
        #expect(sweep.obstacle(tag: 2, generation: 0) == nil)
    }
}
