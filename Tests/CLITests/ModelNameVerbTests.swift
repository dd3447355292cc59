import Processes
import TestSupport
import Testing

@Suite struct ModelNameVerbTests {
    @Test func `a version is labelled, named, rolled back and found again`() async throws {
        let scratch = try ScratchDirectory()
        func model(_ words: String...) async throws -> Program.Outcome {
            try await Program.run(["model"] + words, environment: ["HOLDFAST_LOCAL": scratch.path + "/store"])
        }
        let (one, two) = (try scratch.write("one", [1]), try scratch.write("two", [2, 2]))
        #expect(try await model("push", "m", one, "--message", "first try", "--label", "stage=prod").status == 0)
        #expect(try await model("push", "m", one).text == "nothing changed since m@1\n")
        #expect(try await model("push", "m", two).status == 0)
        #expect(try await model("alias", "set", "m", "prod", "1").status == 0)
        #expect(try await model("alias", "set", "m", "prod", "2", "--if", "2").status == 2)
        #expect(try await model("alias", "set", "m@prod", "--version", "2", "--if", "1").status == 0)
        #expect(try await model("rollback", "m", "prod", "--json").document.text("previous") == "2")
        #expect(try await model("show", "m", "--version", "prod", "--json").document.text("version") == "1")
        #expect(try await model("copy", "m:prod", "org/copy").status == 0)
        for (filter, names) in [
            ("--label=stage=prod", ["m", "org/copy"]), ("--match=o*y", ["org/copy"]), ("m@prod", ["m"]),
        ] {
            #expect(try await model("list", filter, "--json").document.list("models")?.map { $0.text("name") } == names)
        }
        #expect(try await model("list", "nope").status == 3)
        #expect(
            try await model("log", "m").lines.map { String($0.dropFirst(22)) } == [
                "alias prod rolled back from 2 to 1, by owner", "alias prod moved from 1 to 2, by owner",
                "alias prod set to 1, by owner", "latest moved from 1 to 2, by owner",
                "version 2 published: 2 B, 2 B new, by owner", "latest set to 1, by owner",
                "version 1 published: 1 B, 1 B new, by owner", "  first try",
            ])
        let watched = try await model("watch", "m@prod", "--from", "1", "--count", "3", "--json").documents
        #expect(watched.map { $0.text("version") } == ["1", "2", "1"])

        #expect(try await model("alias", "set", "m", "v2", "2", "--tag").status == 0)
        #expect(try await model("log", "m@v2").lines.map { String($0.dropFirst(22)) } == ["tag v2 set to 2, by owner"])
        let deleted = try await model("delete", "m@2", "--force").lines.map { String($0) }
        #expect(deleted.prefix(3) == ["Deleted m@2.", "Deleted the tag m@v2.", "m@latest names version 1 now."])
        let undeleted = try await model("undelete", "m@2").lines.map { String($0) }
        #expect(undeleted.sorted() == ["Undeleted m@2.", "m@latest names version 2 now.", "m@v2 names version 2 now."])
    }
}
