import Foundation
import Processes
import TestSupport
import Testing

extension EndToEndTests {
    @Suite struct LoginTests {
        private let scratch: ScratchDirectory
        private let address: String

        init() throws { (scratch, address) = (try ScratchDirectory(), "127.0.0.1:\(try freePorts(1)[0])") }

        /// Starts a command of a user. `~` stands for the test's directory, and `HOST` for the node's address.
        private func begin(_ line: String, by user: String, _ more: [String: String] = [:], input: String = "") throws
            -> RunningProgram
        {
            try RunningProgram(
                line.replacing("~", with: scratch.path).replacing("HOST", with: address).components(separatedBy: " "),
                input: Array(input.utf8),
                environment: more.merging(["XDG_CONFIG_HOME": "\(scratch.path)/\(user)"]) { $1 })
        }

        /// Runs a command, checks what it says and how it ends, and returns its output.
        @discardableResult
        private func run(
            _ line: String, by user: String = "ann", token: String? = nil, input: String = "", status: Int32 = 0,
            says text: String = "", sourceLocation: SourceLocation = #_sourceLocation
        ) async throws -> String {
            // A command that waits for its timeout fails the test.
            let variables = ["HOLDFAST_TOKEN": token, "HOLDFAST_TIMEOUT": "600"].compactMapValues { $0 }
            let outcome = try await begin(line, by: user, variables, input: input).outcome()
            let said = outcome.text + outcome.error
            #expect(
                outcome.status == status && (text.isEmpty || said.contains(text)), "\(said)",
                sourceLocation: sourceLocation)
            #expect(!outcome.error.contains(/hold_\w{20}/), sourceLocation: sourceLocation)
            return outcome.text.trimmingCharacters(in: .newlines)
        }

        private func serving(_ directory: String, _ body: () async throws -> Void) async throws {
            let node = try begin("serve --data ~/\(directory) --listen HOST", by: "ann")
            defer { node.signal(SIGKILL) }
            _ = try await node.line("of readiness") { $0.hasPrefix("ready ") }
            try await body()
            node.signal(SIGTERM)
            #expect(try await node.outcome().status == 0)
        }

        @Test func `the program shows marks, signatures, and who did what`() async throws {
            try scratch.write("m/notes.txt", Array("cos\ngetpid\n)R.".utf8))
            for line in ["ecparam -name prime256v1 -genkey -noout -out ~/key", "pkey -in ~/key -pubout -out ~/ci.pub"] {
                let arguments = line.replacing("~", with: scratch.path).components(separatedBy: " ")
                try #require(try await RunningProgram(arguments, program: "/usr/bin/openssl").outcome().status == 0)
            }
            try await serving("node") {
                let ci = try await run("access token create ci --role publisher")
                try await run("model push m ~/m", token: ci)
                try await run("model push other ~/m")
                try await run("model show m", says: "pickle")
                try await run("model pull m ~/copy", says: "notes.txt")
                try await run("model verify m --signer ~/ci.pub", status: 2, says: "model.sig")
                try await run("model verify m --signer ~/ci.pub --signature ~/ci.pub", status: 2, says: "damaged")

                let events = try await run("audit --since 1h --by ci --model m --json").split(separator: "\n")
                #expect(try events.map { try JSONObject(String($0)).text("subject") } == ["m@1"])
                #expect(try await run("audit --by ci --model other --json").isEmpty)
                try await run("audit", token: ci, status: 77)
                let op = try await run("access token create op --role operator")
                try await run("snapshot save ~/backup", token: op, status: 77, says: "role backup")
                try await run("audit --verify", says: "The chain is whole")
            }
        }

        @Test func `the founder is logged in, others get plain answers, and tokens outlive a restore`() async throws {
            try scratch.write("m/config.json", Array("{}".utf8))
            var ci = ""
            try await serving("node") {
                try await run("model push team-a/m ~/m")
                let short = try await run("access token create short --role reader --expires 1s")
                ci = try await run("access token create ci --role publisher --models team-a/* --expires 90d")
                try await run("access check ci push team-a/m", says: "allowed")
                try await run("access check ci push team-b/m", status: 2, says: "limited to")
                try await run("access role set r pull,get=a/* status")
                try await run("access role list", says: "r\n  pull=a/*\n  get=a/*\n  status\n")
                try await run("access role set r audit=a/*", status: 64)
                try await run("access role delete r")
                try await run("access certificate", says: String(decoding: scratch.read("node/ca.pem"), as: UTF8.self))

                try await run("model list --endpoint HOST", by: "bob", status: 77, says: "needs a token")
                try await run("model list", token: String(ci.dropLast()), status: 77, says: "typing error")
                try await run("model list", token: "", status: 77, says: "HOLDFAST_TOKEN is empty")
                try await run("model list --token-file \(ci)", status: 64)
                try await run("model push team-b/m ~/m", token: ci, status: 77, says: "'push'")
                try await eventually("the token expires") { try await run("access token list").contains("expired") }
                try await run("login --endpoint HOST", by: "bob", input: short, status: 77, says: "expired")

                try await run("login ci --endpoint HOST", input: ci)
                try await run("login list", says: "*  ci")
                try await run("key put k v --endpoint HOST", status: 77)
                #expect(try await !run("access token list").contains("admin"))
                try await run("key put k v --login local")
                try await run("login use local")
                try await run("snapshot save ~/backup")
            }
            try await run("snapshot restore ~/backup --data ~/restored --listen HOST", says: "convert")
            try await serving("restored") {
                try await run("login list", says: "*  local ")
                try await run("login use local-2")
                try await run("key get k", says: "v")
                try await run("model list", token: ci, status: 77, says: "another cluster")
                let converted = try await run("access token convert ~/restored/ca.pem", token: ci)
                try await run("model list", token: converted, says: "team-a/m")
                try await run("access token convert ~/node/ca.pem", token: ci, says: "has not changed")
                try await run("access token convert ~/restored/ca.pem --login ci")
                try await run("access whoami --login ci", says: "publisher")
                try await run("access token revoke ci")
                try await run("model list --login ci", status: 77, says: "revoked")
                try await run("login remove ci")
                try await run("model list --login ci", status: 64, says: "no login")
            }
        }
    }
}
