import Holdfast
import Testing

@testable import HoldfastCLI

@Suite struct MisspellingTests {
    private func suggestion(_ line: String) -> String? {
        Misspelling.unknownVerb(in: line.split(separator: " ").map(String.init))?.error.message
            .split(separator: ": holdfast ").last.map(String.init)
    }

    @Test(arguments: [
        "put a b": "key put a b", "models list": "model list", "--local d model ls": "--local d model list",
        "modle pussh m ./d": "model push m ./d", "model pussh": "model push --help", "key gut a": "key get a",
        "health": "status", "key set a b": "key put a b", "frob": "--help", "help modle": "model --help",
        "model pul m d --force": "model pull --help", "model rm m": "model --help", "kye delete a": "key --help",
    ])
    func `a mistyped verb gets the command that was meant`(typed: String, meant: String) {
        #expect(suggestion(typed) == meant)
    }

    @Test func `no slip of a finger leads to a verb that destroys`() {
        let destructive = [
            "delete", "remove", "abort", "compact", "recover", "restore", "replace", "promote", "rebuild", "rejoin",
        ]
        for verb in VerbPath().tree {
            let right = verb.words.joined(separator: " ")
            #expect(suggestion(right) == nil)
            guard destructive.contains(verb.name) else { continue }
            for typed in [String(right.dropLast()), right + "e", String(right.dropFirst())] {
                #expect(
                    suggestion(typed + " 1") == (verb.words.dropLast() + ["--help"]).joined(separator: " "), "\(typed)")
            }
        }
    }

    @Test func `a mistyped global option gets the right one`() throws {
        let line = ["key", "get", "k", "--endpont", "h"]
        let error = try #require(throws: (any Error).self) { _ = try HoldfastCommand.parseAsRoot(line) }
        let failure = Misspelling.wrongArguments(HoldfastCommand.message(for: error), in: line)
        #expect(failure.error.message.hasSuffix("Did you mean '--endpoint'?"))
    }

    @Test func `a negative value is moved behind two dashes`() {
        let failure = Misspelling.wrongArguments("Unknown option '-5'", in: ["key", "put", "n", "-5", "--local", "d"])
        #expect(failure.error.message.hasSuffix(": holdfast key put n --local d -- -5"))
    }
}
