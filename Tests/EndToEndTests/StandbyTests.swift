import Processes
import TestSupport
import Testing

extension EndToEndTests {
    /// What an operator hears from a standby. Each site has one member.
    @Suite struct Standbys {
        @Test func `a standby speaks for itself, on the screen and in the log`() async throws {
            var layout = Cluster.Layout()
            layout.members = 1
            layout.arguments = ["--log-level", "info"]
            let primary = try await Cluster.start(layout)
            let standby = try await Cluster.start(layout)
            do {
                let enrolment = try #require(try await primary.run("site", "enroll").lines.first)
                let follow = try await standby.run(
                    "site", "follow", "--primary", primary.endpoints[0], "--token", enrolment)
                try #require(follow.status == 0, "\(follow.error)")
                for verb in ["drill", "verify"] {
                    let empty = try await standby.run("site", verb)
                    #expect(empty.status == 1 && empty.text.contains("nothing to check"), "\(empty.text)")
                }
                try await expectNotes(primary, standby)
                try await expectLogs(primary, standby)
                let proof = try await primary.run("audit", "--verify", "--standby", standby.endpoints[0])
                #expect(proof.status == 0 && proof.text.contains("has signed through"), "\(proof.text)\(proof.error)")
                let alone = try await primary.run("audit", "--verify", "--standby", primary.endpoints[0])
                #expect(alone.status == 69 && alone.text.contains("no standby confirms"), "\(alone.text)")
                let own = try await Program.run(
                    ["key", "put", "a", "1", "--endpoint", standby.endpoints[0]],
                    environment: ["HOLDFAST_TIMEOUT": "", "HOLDFAST_TOKEN_FILE": standby.data(1) + "/admin.token"])
                #expect(own.status == 77 && own.error.contains("only at the standby"), "\(own.error)")
                let token = try await withdrawDuringPause(primary, standby)
                try await primary.end(1)
                let lost = try await Program.run(
                    ["key", "get", "a", "--endpoint", standby.endpoints[0]], environment: ["HOLDFAST_TIMEOUT": ""])
                #expect(lost.status == 69 && lost.error.contains("use --stale"), "\(lost.error)")
                try await expectRevocationToHold(of: token, primary, standby)
            } catch {
                primary.abandon()
                standby.abandon()
                throw error
            }
            try await primary.stop()
            try await standby.stop()
        }

        /// Returns a token that only the primary knows as revoked.
        private func withdrawDuringPause(_ primary: Cluster, _ standby: Cluster) async throws -> String {
            _ = try await primary.run("access", "role", "set", "team", "get,put=a*")
            let token = try #require(
                try await primary.run("access", "token", "create", "ci", "--role", "team").lines.first)
            _ = try await standby.run("key", "get", "a", "--min-revision", "4")
            _ = try await standby.run("site", "pause")
            try await eventually("the link is paused") {
                try await standby.run("site", "status").text.contains("paused")
            }
            _ = try await primary.run("access", "role", "set", "team", "get=a*")
            _ = try await primary.run("model", "policy", "set", "m", "--code", "refuse")
            _ = try await primary.run("access", "token", "revoke", "ci")
            try await eventually("the standby has heard") {
                try await Program.run(
                    ["key", "get", "a", "--stale", "--endpoint", standby.endpoints[0]],
                    environment: ["HOLDFAST_TOKEN": token]
                ).error.contains("was revoked")
            }
            let promotion = try await Program.run(
                ["site", "promote", "--force", "--accept-loss", "unknown", "--endpoint", standby.endpoints[0]],
                environment: ["HOLDFAST_TOKEN": token])
            #expect(promotion.status == 77 && promotion.error.contains("was revoked"), "\(promotion.error)")
            return token
        }

        private func expectRevocationToHold(of token: String, _ old: Cluster, _ new: Cluster) async throws {
            let promoted = try await new.run("site", "promote", "--force", "--accept-loss", "unknown").text
            for words in ["policy for 'm'", "cannot know"] {
                #expect(promoted.contains(words), "\(promoted)")
            }
            let put = ["key", "put", "a", "2", "--endpoint", new.endpoints[0]]
            #expect(try await Program.run(put, environment: ["HOLDFAST_TOKEN": token]).error.contains("revoked"))
            #expect(try await !new.run("access", "role", "list").text.contains("put=a*"))
            try await old.start(1)
            let rejoined = try await old.run("site", "rejoin").text
            for words in ["was revoked", "role team was set to: get=a*", "policy/m"] {
                #expect(rejoined.contains(words), "\(rejoined)")
            }
            #expect(try await old.run("site", "orphans", "replay", "--if-unchanged").status == 0)
            #expect(try await old.run("site", "orphans", "drop", "--through", "1").text.contains("still has orphans"))
            #expect(try await old.run("site", "orphans", "drop", "--through", "99999").text.contains("No orphans"))
            #expect(try await Program.run(put, environment: ["HOLDFAST_TOKEN": token]).error.contains("revoked"))
        }

        private func expectNotes(_ primary: Cluster, _ standby: Cluster) async throws {
            let byPrimary = "Answered by the primary at \(primary.endpoints[0])"
            let byStandby = "Answered by the standby at \(standby.endpoints[0])"
            #expect(try await standby.run("key", "put", "a", "1").error.contains(byPrimary))
            #expect(try await standby.run("model", "list").error.contains(byPrimary))
            #expect(try await standby.run("model", "list", "--stale").error.contains(byStandby))
            #expect(try await standby.run("key", "watch", "a", "--from", "1", "--count", "1").error.contains(byStandby))
            let read = try await standby.run("key", "get", "a", "--min-revision", "2")
            #expect(read.text == "1" && read.error.contains(byStandby))
            #expect(try await !primary.run("key", "get", "a", "--stale").error.contains("Answered"))
            #expect(try await standby.run("key", "get", "b", "--json").failure.text("code") == "notFound")
        }

        private func expectLogs(_ primary: Cluster, _ standby: Cluster) async throws {
            #expect(try await standby.run("site", "drill", "--timeout", "120").status == 0)
            try await eventually("both logs say what was done") {
                try primary.node(1).error().contains("was enrolled as the standby")
                    && standby.node(1).error().contains("A drill passed")
            }
            let since = try standby.node(1).error().split(separator: "\n").drop { !$0.contains("A drill failed") }
            #expect(!since.isEmpty && !since.contains { $0.contains("term=") }, "a drill is no election")
        }
    }
}
