import Primitives
import TestSupport
import Testing

@testable import ReplicaCore

/// The searches among names, against sorting everything.
@Suite struct NamePageTests {
    private static let names = ["m", "M", "m-2", "m.2", "m2", "m/x", "M/X", "m/x-1", "m/1", "mA", "m_", "n", "a/b"]
    private static let words = ["v1", "v1.1", "v1-x", "v10", "V", "0", "01", "1a", "m", "x", "z"]

    /// A store with random versions, aliases and deletions, and all its `NAME@WORD`.
    private func filled(_ dice: inout SeededRandom) throws -> (site: TestSite, all: Set<String>) {
        var (site, all) = (try TestSite(1), Set<String>())
        for number in UInt64(1)...150 {
            let name = dice.next() % 2 == 0 ? "m" : Self.names[Int(dice.next() % 13)]
            let word =
                dice.next() % 3 == 0
                ? Self.words[Int(dice.next() % 11)] : "\(dice.next() % [10, 100, 10_000][Int(number % 3)])"
            guard
                try site.publish(name, word, upload: UploadID(number, 1), chunks: [Digest(number, 0, 0, 0)]).model
                    != nil
            else {
                try site.run(.uploadAbort(UploadID(number, 1)))
                continue
            }
            if dice.next() % 5 == 0 {
                try site.run(.deletion(Deletion(name, [word], to: .freed)))
                continue
            }
            all.formUnion(["\(name)@\(word)", "\(name)@latest"])
            if number % 10 == 0 {
                try site.run(.alias(AliasChange(name: name, alias: "v1.prod", .set(word))))
                all.insert("\(name)@v1.prod")
            }
        }
        return (site, all)
    }

    @Test(arguments: UInt64(0)..<4) func `pages give every name once and in order`(seed: UInt64) throws {
        var dice = SeededRandom(seed: seed)
        let (site, all) = try filled(&dice)
        func read(_ page: NamePage, key: (String, String) -> String) throws -> [String] {
            var (page, found) = (page, [String]())
            while true {
                let next = try ModelReader.named(page, for: .member, at: site.replica.point, rows: site.replica.rows)
                found += next.map { key($0.version.name, $0.word) }
                guard next.count == page.limit, let last = found.last else { return found }
                page.from = last + "\0"
            }
        }
        for (prefix, ending, limit) in [
            ("", "/", 7), ("", "", 256), ("m@", "/", 1), ("m@v1", "", 2), ("m/", "/", 20), ("m@1", "/", 3),
        ] {
            let page = NamePage(prefix: prefix, from: "", limit: limit, ending: ending, delimiter: "", onlyMain: false)
            #expect(
                try read(page) { "\($0)@\($1)\(ending)" }
                    == all.map { $0 + ending }.filter { $0.hasPrefix(prefix) }.sorted())
        }
        let models = Set(all.map { String($0.prefix { $0 != "@" }) })
        let mains = NamePage(prefix: "", from: "", limit: 2, ending: "", delimiter: "", onlyMain: true)
        #expect(try read(mains) { name, _ in name } == models.sorted())
        var caseless = mains
        caseless.ignoresCase = true
        let small = try read(caseless) { name, _ in name.lowercased() }
        #expect(small == small.sorted() && Set(small) == Set(models.map { $0.lowercased() }))
        let folders = NamePage(prefix: "", from: "", limit: 256, ending: "/", delimiter: "@", onlyMain: false)
        #expect(try read(folders) { name, _ in name + "@" } == models.map { $0 + "@" }.sorted())
    }

    @Test(arguments: UInt64(0)..<4) func `every spelling of a name is found, also a deleted one`(seed: UInt64) throws {
        var dice = SeededRandom(seed: seed)
        func name() -> String {
            "aA".map(String.init)[Int(dice.next() % 2)]
                + (0..<dice.next() % 4).map { _ in "aAbB_1-".map(String.init)[Int(dice.next() % 7)] }.joined()
        }
        var (site, names) = (try TestSite(1), Set<String>())
        for number in UInt64(1)...100 {
            let name = name()
            guard names.insert(name).inserted else { continue }
            try site.publish(name, "1", upload: UploadID(number, 1), chunks: [Digest(number, 0, 0, 0)])
            if number % 4 == 0 { try site.run(.deletion(Deletion(name, ["1"], to: .freed))) }
        }
        for asked in (0..<100).map({ _ in name() }) {
            let found = try ModelReader.spellings(of: asked, at: site.replica.point, rows: site.replica.rows)
            #expect(
                found.filter(\.wasPushed).map(\.name) == names.filter { $0.lowercased() == asked.lowercased() }.sorted()
            )
        }
    }

    @Test(arguments: UInt64(0)..<4) func `a list that ignores case begins anywhere`(seed: UInt64) throws {
        var dice = SeededRandom(seed: seed)
        func name() -> String {
            "aA1".map(String.init)[Int(dice.next() % 3)]
                + (0..<dice.next() % 6).map { _ in "aAbZz_1-".map(String.init)[Int(dice.next() % 8)] }.joined()
        }
        var (site, names) = (try TestSite(1), Set<String>())
        for number in UInt64(1)...200 {
            let name = name()
            guard names.insert(name).inserted else { continue }
            try site.publish(name, "1", upload: UploadID(number, 1), chunks: [Digest(number, 0, 0, 0)])
        }
        for from in [""] + (0..<20).map({ _ in name().lowercased() }) {
            var page = NamePage(prefix: "", from: from, limit: 256, ending: "", delimiter: "", onlyMain: true)
            page.ignoresCase = true
            let found = try ModelReader.named(page, for: .member, at: site.replica.point, rows: site.replica.rows)
            #expect(
                found.map { $0.version.name.lowercased() }
                    == names.map { $0.lowercased() }.filter { $0 >= from }.sorted())
        }
    }

    @Test func `digests of layers need feature version 5, and make no revision`() throws {
        var site = try TestSite(1)
        let layers = LayerDigests(key: Digest(1, 0, 0, 0), digests: [Digest(2, 0, 0, 0)])
        #expect(try site.run(.layerDigests(layers)).refusal?.code == .preconditionFailed)
        try site.run(.raiseFeatures(to: FeatureVersion.fifth))
        let before = site.position
        #expect(try site.run(.layerDigests(layers)).refusal == nil)
        #expect(try LayerDigests.read(layers.key, rows: site.replica.rows) == layers.digests && site.position == before)
    }
}
