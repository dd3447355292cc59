import ArgumentParser
import Foundation
import Processes
import Testing

@testable import HoldfastCLI

@Suite struct HelpTests {
    @Test func `every help text fits 80 columns, and only the screen breaks its paragraphs`() {
        for verb in VerbPath().tree {
            let help = Help.text(of: verb)
            #expect(help.split(separator: "\n").filter { $0.count > 80 } == [], "\(verb.text)")
            #expect(help.contains("Example"), "\(verb.text)")
            let lines = verb.command.configuration.discussion.split(separator: "\n", omittingEmptySubsequences: false)
            // The parser would break a longer example, and then nobody could copy it.
            #expect(lines.filter { $0.hasPrefix(" ") && !help.contains($0) } == [], "\(verb.text)")
            let broken = zip(lines, lines.dropFirst()).filter { $0.count > 80 && !$1.isEmpty && !$1.hasPrefix(" ") }
            #expect(broken.isEmpty, "\(verb.text)")
        }
    }

    @Test func `every verb states its name, because finding it by reflection slows each start of the program`() {
        #expect(VerbPath().tree.filter { $0.command.configuration.commandName == nil }.map(\.text) == [])
    }

    @Test func `the first help fits one screen, and names every global option`() throws {
        let help = Help.text(of: VerbPath())
        #expect(help.split(separator: "\n", omittingEmptySubsequences: false).count < 24)
        let hidden = try Completion.Parameter.all(of: VerbPath.find(in: ["key", "get"]).verb).filter {
            !$0.shouldDisplay
        }
        #expect(Set(hidden.compactMap(\.option)) == Set(GlobalOptions.names))
        #expect(GlobalOptions.names.filter { !help.contains("  \($0) ") } == [])
    }
}

@Suite struct SuggestedCommandTests {
    @Test func `every suggested command works, and what it prints fits 80 columns`() async throws {
        let script = URL(fileURLWithPath: #filePath).deletingLastPathComponent().path + "/../suggestions"
        let outcome = try await RunningProgram([Program.path], program: script).outcome(seconds: 900)
        #expect(outcome.status == 0, "\(outcome.error)")
    }
}
