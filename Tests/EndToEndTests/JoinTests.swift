import Foundation
import Processes
import TestSupport
import Testing

extension EndToEndTests {
    @Suite struct JoinTests {
        @Test func `the printed commands make three voters, and replace a first node that has lost its disk`()
            async throws
        {
            let scratch = try ScratchDirectory()
            var nodes: [RunningProgram] = []
            defer { withExtendedLifetime(scratch) { for node in nodes { node.signal(SIGKILL) } } }
            func words(_ text: some StringProtocol) -> [String] {
                text.split(whereSeparator: \.isWhitespace).map { String($0) }
            }
            func voters(at place: String) async throws -> [Int] {
                let ready = try await Program.run(["cluster", "status", "--wait", "ready", "--endpoint", place])
                #expect(ready.status == 0, "\(ready.error)")
                let members = try await Program.run(["cluster", "members", "--json", "--endpoint", place]).document
                    .list("members")
                return members?.filter { $0.text("role") == "voter" }.compactMap { $0.number("id") } ?? []
            }
            let address = "127.0.0.1:\(try freePorts(1)[0])"
            let data = scratch.path + "/node"
            let first = ["serve", "--data", data, "--listen", address]
            nodes.append(try RunningProgram(first))
            _ = try await nodes[0].line("with the last command") { $0.contains("--listen 0.0.0.0") }
            #expect(try await Program.run(["key", "put", "k", "v", "--endpoint", address]).status == 0)
            for line in try nodes[0].lines() where line.contains("--join-token") {
                // Only a terminal is shown tokens.
                let made = try await Program.run(["access", "token", "create", "--join", "--endpoint", address])
                let token = try #require(words(made.text).first { $0.hasPrefix("holdj_") })
                nodes.append(try RunningProgram(words(line).dropFirst().map { $0 == "TOKEN" ? token : $0 }))
            }
            for node in nodes { _ = try await node.line("of readiness") { $0.hasPrefix("ready ") } }
            #expect(try await voters(at: address) == [1, 2, 3])

            nodes[0].signal(SIGTERM)
            _ = try await nodes[0].outcome()
            try FileManager.default.removeItem(atPath: data)
            let refused = try await Program.run(first)
            try #require(refused.status == 1 && refused.output.isEmpty, "\(refused.error)")
            #expect(!FileManager.default.fileExists(atPath: data))

            let advice = words(refused.error).drop { $0 != "--join" }.prefix(5)
            let other = try #require(advice.dropFirst().first)
            let made = try await Program.run(["access", "token", "create", "--join", "--endpoint", other])
            let token = try #require(words(made.text).first { $0.hasPrefix("holdj_") })
            let new = try RunningProgram(first + advice + [token])
            nodes.append(new)
            _ = try await new.line("of readiness") { $0 == "ready node=4 endpoint=\(address)" }
            #expect(try await voters(at: address) == [2, 3, 4])
            #expect(try await Program.run(["key", "get", "k", "--endpoint", address]).text == "v")
            #expect(try !new.error().contains("not node 1"), "a replacement at the old address is no mistake")
        }
    }
}
