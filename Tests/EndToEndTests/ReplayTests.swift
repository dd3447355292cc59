import Foundation
import Processes
import TestSupport
import Testing

extension EndToEndTests {
    /// Two sites with one member each.
    @Suite struct Replays {
        private func expect(_ cluster: Cluster, _ values: [String: String?]) async throws {
            for (key, value) in values.sorted(by: { $0.key < $1.key }) {
                let got = try await cluster.run("key", "get", key)
                #expect((got.status == 3 ? nil : got.text) == value, "\(key): \(got.error)")
            }
        }

        @Test func `a replay does exactly what nobody has changed since the sites parted`() async throws {
            var layout = Cluster.Layout()
            layout.members = 1
            let old = try await Cluster.start(layout)
            let new = try await Cluster.start(layout)
            do {
                var token = ""
                try await eventually("the feature version has risen") {
                    let enrolled = try await old.run("site", "enroll")
                    token = enrolled.lines.first ?? ""
                    return enrolled.status == 0
                }
                try await eventually("the other one follows") {
                    try await new.run("site", "follow", "--primary", old.endpoints[0], "--token", token)
                        .status == 0
                }
                let scratch = try ScratchDirectory()
                var last = 0
                for key in ["updated", "changed", "removed", "deleted", "d/a", "d/b"] {
                    last = try #require(
                        try await old.run("key", "put", key, "1", "--json").document.number("revision"))
                }
                #expect(try await new.run("key", "get", "d/b", "--min-revision", "\(last)").status == 0)
                try await new.kill(1)
                // Only the old primary has these writes.
                for key in ["updated", "changed", "removed", "fresh"] {
                    try await old.run("key", "put", key, "2")
                }
                try await old.run("key", "delete", "deleted")
                for (name, bytes) in [("lacking", 5_000), ("whole", 6_000)] {
                    let file = try scratch.write(name, noise(bytes, seed: 3))
                    #expect(try await old.run("model", "push", name, file, "--message", "kept").status == 0)
                }
                let clear = #"{"then":[{"op":"delete","prefix":"d/"}]}"#
                #expect(try await old.run("key", "transaction", "-", input: Array(clear.utf8)).status == 0)
                try await old.kill(1)
                try await new.start(1)
                try await eventually("the standby is the primary") {
                    try await new.run("site", "promote", "--force", "--accept-loss", "unknown").status == 0
                }
                for key in ["changed", "d/b"] { try await new.run("key", "put", key, "3") }
                try await new.run("key", "delete", "removed")
                try await old.start(1)
                try await eventually("the old primary follows") {
                    try await old.run("site", "rejoin").status == 0
                }
                let (path, bytes) = try removeChunk(below: old.data(1), length: 5_000)
                let replayed = try await old.run("site", "orphans", "replay", "--if-absent", "--json")
                #expect(replayed.status == 3 && replayed.error.contains("lacking@1"), "\(replayed.error)")
                #expect(
                    try replayed.document.number("keysWritten") == 4, "\(replayed.text) \(replayed.error)")
                #expect(try replayed.document.number("modelsPushed") == 1)
                #expect(try replayed.document.number("aliases") == 2 && replayed.document.number("aliasesMoved") == 1)
                #expect(try await new.run("model", "show", "whole", "--json").document.text("message") == "kept")
                let expected = [
                    "updated": "2", "changed": "3", "removed": nil, "deleted": nil, "d/a": nil, "d/b": "3",
                    "fresh": "2",
                ]
                try await expect(new, expected)
                try bytes.write(to: URL(fileURLWithPath: path))
                let again = try await old.run("site", "orphans", "replay", "--if-unchanged", "--json")
                #expect(try again.document.number("modelsPushed") == 1, "\(again.error)")
                #expect(try again.status == 0 && again.document.number("keysWritten") == 0, "\(again.text)")
                try await expect(new, expected)
                // The primary has compacted the history that would show whether it deleted an absent key.
                try await new.run("key", "delete", "fresh")
                let revision = try #require(
                    try await new.run("key", "put", "later", "1", "--json").document.number("revision"))
                #expect(try await new.run("key", "compact", "\(revision)").status == 0)
                try await eventually("the feed is given up, too") {
                    let late = try await old.run("site", "orphans", "replay", "--if-unchanged", "--json")
                    return try late.status == 0 && late.document.number("keysUnknown") == 2
                }
                try await expect(new, ["removed": nil, "fresh": nil])
                #expect(try await new.run("model", "show", "lacking").status == 0)
            } catch {
                old.abandon()
                new.abandon()
                throw error
            }
            try await old.stop()
            try await new.stop()
        }
    }
}
