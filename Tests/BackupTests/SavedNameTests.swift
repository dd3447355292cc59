import Primitives
import ReplicaCore
import Testing

@testable import BackupFormat
@testable import HoldfastBase

@Suite struct SavedNameTests {
    private func version(_ word: String, _ labels: [String: String] = [:]) -> BackupContents.Version {
        BackupContents.Version(
            name: "m", version: word, aliases: [], notes: VersionNotes(message: "", labels: labels), deleted: false,
            root: .zero, upload: 1, bytes: 1, files: 1, chunks: 1)
    }

    private func meanings(of words: [String?], among versions: [BackupContents.Version]) -> [String?] {
        let contents = BackupContents(state: Base64([]), nodes: [:], versions: versions)
        return words.map { contents.version(ModelReference(name: "m", version: $0))?.version }
    }

    @Test func aBackupRecordsItsRefsAndHidesTheCache() {
        var all = ["a", "b", "entry"].map { version($0) }
        (all[0].origin, all[1].origin, all[2].origin) = (VersionOrigin(), VersionOrigin(), VersionOrigin(.cache))
        (all[0].latest, all[1].tags) = (true, ["v1"])
        #expect(meanings(of: [nil, "main", "v1", "entry"], among: all) == ["a", "a", "b", nil])
    }

    @Test func theNamesInABackupOfAnEarlierReleaseKeepTheirMeaning() {
        let fetched = [FetchedVersion.nameLabel: "m", FetchedVersion.commitLabel: "c"]
        var all = [
            version("partial-file-1", fetched), version("v1-0.hub.1", [Resolver.refLabel: "refs/tags/v1"]),
            version("1"), version("2"), version("3"), version("4", [Resolver.refLabel: "refs/heads/dev"]),
        ]
        all[4].retired = true
        #expect(meanings(of: [nil, "v1", "partial-file-1"], among: all) == ["2", "v1-0.hub.1", nil])
        #expect(all[1].knownTags == ["v1"] && !all[0].isListed)
    }
}
