import Testing

@testable import ReplicaCore

@Suite struct ResolverTests {
    /// The versions of one model, in the order of their publishing.
    private struct Model {
        var all: [Resolver.Version] = []

        mutating func add(_ word: String, _ labels: [String: String] = [:], isDeleted: Bool = false) {
            all.append(
                Resolver.Version(
                    name: "m", word: word, labels: labels, order: UInt64(all.count + 1), isDeleted: isDeleted,
                    isRetired: false))
        }

        mutating func fetch(_ digit: String, as revision: String?, whole: Bool = true, isDeleted: Bool = false) {
            let commit = String(repeating: digit, count: 40)
            var labels = ["holdfast.fetched": "m", "hf-commit": commit, "hf-date": "200\(digit)"]
            let own = labels
            defer { if whole { add(commit, own) } }
            labels["hf-revision"] = revision
            if revision != nil { add("partial-list-\(commit).\(all.count)", labels, isDeleted: isDeleted) }
        }

        var latest: String? { Resolver.latest(among: all, precedes: <).map { String(all[$0].word.prefix(2)) } }

        /// The first digits of the commits, or the names of the versions, that a revision means.
        func meaning(_ revision: String) -> [String] {
            func shown(_ index: Int) -> String {
                all[index].fetched.map { String($0.commit.prefix(2)) } ?? all[index].word
            }
            switch Resolver.meaning(of: revision, among: all) {
            case .version(let index): return [shown(index)]
            case .upstream(let kept): return ["upstream"] + kept.map(shown)
            }
        }
    }

    @Test func `only a commit that main has named is latest, whatever its date`() {
        var model = Model()
        model.fetch("7", as: "refs/pr/7")
        #expect(model.latest == nil)
        model.fetch("2", as: "main")
        model.fetch("8", as: "dev")
        model.fetch("3", as: "main", whole: false)
        #expect(model.latest == "22")
        model.fetch("1", as: "refs/heads/main")
        #expect(model.latest == "11", "main has gone back")
        model.fetch("7", as: "main", whole: false, isDeleted: true)
        #expect(model.latest == "11", "only the pull request was undeleted")
        model.fetch("7", as: "main", whole: false)
        #expect(model.latest == "77", "the pull request was merged")
        model.add("0.1")
        #expect(model.latest == "0.")
    }

    @Test func `a commit without a listing is latest only while main has named no other`() {
        var model = Model()
        model.fetch("9", as: nil)
        model.fetch("4", as: nil)
        #expect(model.latest == "99" && model.meaning("main") == ["upstream", "99"])
        model.fetch("9", as: "v2", whole: false)
        #expect(model.latest == "99", "a read has taken latest away")
        model.all[0].ref = "refs/pr/9"
        #expect(model.latest == "44")
        model.fetch("1", as: "main")
        #expect(model.latest == "11")
    }

    @Test func `a deleted listing counts for an undeleted commit, but not for one that a read fetches again`() {
        var model = Model()
        model.fetch("1", as: "main")
        model.fetch("2", as: "main", isDeleted: true)
        #expect(model.latest == "22" && model.meaning("main") == ["upstream", "22", "11"])
        model.all[3].isDeleted = true
        model.fetch("2", as: String(repeating: "2", count: 40))
        #expect(model.latest == "11" && model.meaning("main") == ["upstream", "11"])
        model.fetch("2", as: "main", whole: false)
        #expect(model.latest == "22")
    }

    @Test func `the spellings of a branch go on together, and a tag of that name stays apart`() {
        var model = Model()
        model.fetch("1", as: "refs/heads/v")
        #expect(model.meaning("v") == ["upstream", "11"] && model.meaning("refs/tags/v") == ["upstream"])
        model.fetch("2", as: "refs/tags/v", whole: false)
        model.fetch("3", as: "v")
        #expect(model.meaning("refs/tags/v") == ["upstream", "22"])
        for revision in ["v", "refs/heads/v"] { #expect(model.meaning(revision) == ["upstream", "33", "11"]) }
        model.fetch("2", as: "v", whole: false)
        #expect(model.meaning("refs/heads/v") == ["upstream", "11"], "the short spelling has turned out to be the tag")
    }

    @Test func `the first digits of a commit do not hide a tag of that name`() {
        var model = Model()
        model.fetch("1", as: "22222222")
        model.fetch("2", as: "refs/pr/7")
        for revision in ["22222222", "refs/tags/22222222"] { #expect(model.meaning(revision) == ["upstream", "11"]) }
        #expect(model.meaning("refs/tags/2222222") == ["upstream"])
    }

    @Test func `a pull request does not answer for what may be a tag`() {
        var model = Model()
        model.fetch("2", as: "refs/pr/7")
        model.fetch("3", as: String(repeating: "3", count: 40))
        model.fetch("e", as: "refs/pr/8")
        model.fetch("4", as: "dev")
        func commits(_ words: String...) -> [String] {
            words.flatMap { model.meaning($0) }.filter { $0 != "upstream" }
        }
        #expect(commits("22222222", "33333333", "eeeee").isEmpty)
        #expect(commits("222222222222222", "eeeeeee", "4444444") == ["22", "ee", "44"])
    }

    @Test func `a deleted listing does not count for a pin that comes back from a backup`() {
        var model = Model()
        model.fetch("1", as: "main")
        model.fetch("2", as: "main", isDeleted: true)
        model.all[3].ref = model.all[3].word
        #expect(model.latest == "11")
    }

    @Test func `branches and tags of Hub clients are never latest`() {
        var model = Model()
        model.add("1", ["holdfast.ref": "refs/heads/dev"])
        #expect(model.latest == nil)
        model.add("2")
        model.add("best", ["holdfast.ref": "refs/tags/best"], isDeleted: true)
        model.add("best-0.hub.1", ["holdfast.ref": "refs/tags/best"])
        #expect(model.latest == "2" && model.all.last?.tag == "best")
    }

    @Test func `every spelling of a revision means the same`() {
        var model = Model()
        model.fetch("a", as: "main")
        model.fetch("b", as: "main", whole: false)
        for revision in ["main", "refs/heads/main", "HEAD"] {
            #expect(model.meaning(revision) == ["upstream", "bb", "aa"])
        }
        #expect(model.meaning(String(repeating: "B", count: 40)) == ["bb"])
        #expect(model.meaning("bbbbbbb") == ["upstream", "bb"])
        #expect(model.meaning("bbbbb") == ["upstream", "bb"] && model.meaning("dev") == ["upstream"])
    }

    @Test func `without the upstream, a commit is served once it has what the one before had`() {
        func servable(_ commits: ([String: UInt64], isWhole: Bool)...) -> Int? {
            Resolver.servable(among: commits.map { Resolver.Holding(kept: $0.0, unfetched: $0.isWhole ? [] : ["x"]) })
        }
        let model: [String: UInt64] = ["config": 1, "weights": 1_000]
        #expect(servable((["config": 1], false), (model, false)) == 1)
        #expect(servable((model, false), (model, false)) == 0)
        #expect(servable((["config": 1, "added": 50], false), (model, false)) == 1)
        #expect(servable((model.merging(["added": 50]) { $1 }, false), (model, true)) == 1)
        #expect(servable((model, false), (["README": 9], true)) == 0)
        #expect(servable((["config": 1], true), (model, true)) == 0)
        #expect(servable((["other format": 5_000], false), (model, true)) == 1)
        #expect(servable((["renamed": 5_000], false), (model, false)) == 0)
        #expect(servable((["other format": 5_000], false), (["x": 1_000], false)) == 1)
        #expect(servable((model, false), (["x": 9], false)) == 0)
        #expect(servable((["q4": 4, "q8": 8], false), (["q4": 4, "README.md": 1], true)) == 0)
    }
}
