import Foundation
import Processes
import TestSupport
import Testing

extension FaultTests {
    /// Directories under the kernel's file encryption, on real file systems.
    @Suite(.enabled(if: SmallDisk.canMount, "only root may mount the file system that this encrypts"))
    struct Encryption {
        private let keys: ScratchDirectory
        private var environment: [String: String] { ["XDG_CONFIG_HOME": keys.path] }

        init() throws { keys = try ScratchDirectory() }

        private func run(_ arguments: String..., status: Int32 = 0, says words: String = "") async throws {
            let outcome = try await Program.run(arguments, environment: environment)
            let said = (outcome.text + outcome.error).split(whereSeparator: \.isWhitespace).joined(separator: " ")
            #expect(outcome.status == status && (words.isEmpty || said.contains(words)), "\(arguments): \(said)")
        }

        private func serving(_ data: String, _ options: String..., body: () async throws -> Void) async throws {
            let node = try RunningProgram(
                ["serve", "--data", data, "--listen", "127.0.0.1:0"] + options, environment: environment)
            defer { node.signal(SIGKILL) }
            _ = try await node.line("that invites an encrypted node") { $0.contains("-2 --encrypt --join") }
            try await body()
            node.signal(SIGTERM)
            #expect(try await node.outcome().status == 0)
        }

        @Test func `a stolen disk shows no name and no byte, and a wrong key changes nothing`() async throws {
            let disk = try SmallDisk(mebibytes: 96, features: "encrypt")
            let data = disk.path + "/data"
            let model = try keys.write("weights.bin", Array(String(repeating: "secret weights ", count: 999).utf8))
            try Data("a file outside".utf8).write(to: URL(fileURLWithPath: disk.path + "/outside"))
            try await serving(data, "--encrypt") {
                try await run("key", "put", "secret key", "secret value", "--local", data)
                try await run("model", "push", "secret-model", model, "--local", data)
            }
            try disk.remount()
            #expect(try disk.holds("a file outside"))
            for hidden in ["secret", "identity", "quarantine"] { #expect(try !disk.holds(hidden), "\(hidden)") }

            let before = try FileManager.default.subpathsOfDirectory(atPath: disk.path).sorted()
            let other = try keys.write("other", Array("another key of some length\n".utf8))
            try await run("serve", "--data", data, status: 64, says: "encrypted and locked")
            try await run("key", "put", "k", "v", "--local", data, status: 64, says: "encrypted and locked")
            try await run("serve", "--data", data, "--key-file", other, status: 64, says: "wrong key")
            try FileManager.default.moveItem(atPath: data + ".key", toPath: keys.path + "/aside")
            try await run("serve", "--data", data, "--encrypt", status: 64, says: "is missing")
            #expect(try FileManager.default.subpathsOfDirectory(atPath: disk.path).count == before.count - 1)

            try await run("node", "unlock", "--encrypt", "--data", disk.path + "/second")
            try FileManager.default.moveItem(atPath: disk.path + "/second.key", toPath: data + ".key")
            try await run("serve", "--data", data, "--encrypt", status: 64, says: "key of another directory")
            try Data(try keys.read("aside")).write(to: URL(fileURLWithPath: data + ".key"))

            try await run("node", "unlock", "--data", data, "--new-key-file", other)
            try await run(
                "node", "unlock", "--data", data, "--key-file", other, "--new-key-file", data + "/node.key", status: 64,
                says: "locked inside")
            try disk.remount()
            try await run("serve", "--data", data, "--encrypt", status: 64, says: "wrong key")
            try await serving(data, "--key-file", other) {
                try await run("key", "get", "secret key", "--local", data, says: "secret value")
                try await run("model", "verify", "secret-model", "--local", data)
            }
            #expect(try FileManager.default.contentsOfDirectory(atPath: data + "/quarantine").isEmpty)
        }

        @Test func `a key that is taken from a running node ends it, and starts no repair`() async throws {
            let disk = try SmallDisk(mebibytes: 96, features: "encrypt")
            let data = disk.path + "/data"
            let node = try RunningProgram(
                ["serve", "--data", data, "--listen", "127.0.0.1:0", "--encrypt"], environment: environment)
            defer { node.signal(SIGKILL) }
            let ready = try await node.line("the node is ready") { $0.hasPrefix("ready") }
            let place = ["--endpoint", String(ready.split(separator: "=").last ?? ""), "--timeout", "2"]
            try await run("model", "push", "m", try keys.write("weights.bin", [1, 2, 3]), "--local", data)
            // FS_IOC_GET_ENCRYPTION_POLICY_EX, and then FS_IOC_REMOVE_ENCRYPTION_KEY_ALL_USERS.
            let removal = """
                import fcntl, os, sys
                policy = fcntl.ioctl(os.open(sys.argv[1], 0), 0xC0096616, bytes([24]) + bytes(31))
                fcntl.ioctl(os.open(sys.argv[2], 0), 0xC0406619, bytes([2]) + bytes(7) + policy[16:] + bytes(40))
                """
            #expect(try runTool("python3", ["-c", removal, data, disk.path]) == 0)
            _ = try await Program.run(["model", "verify", "m"] + place, environment: environment)
            let log = try await node.outcome().error
            #expect(log.contains("locked") && !log.contains("missing") && !log.contains("disappeared"), "\(log)")
        }

        @Test func `an encrypted cluster gives its data to no directory without encryption`() async throws {
            let disk = try SmallDisk(mebibytes: 256, features: "encrypt")
            let (data, plain, file) = (disk.path + "/data", keys.path + "/plain", keys.path + "/saved.hfs")
            let node = try RunningProgram(
                ["serve", "--data", data, "--listen", "127.0.0.1:0", "--encrypt"], environment: environment)
            defer { node.signal(SIGKILL) }
            let ready = try await node.line("the node is ready") { $0.hasPrefix("ready") }
            let place = String(ready.split(separator: "=").last ?? "")
            let token = try String(contentsOfFile: data + "/admin.token", encoding: .utf8).filter { !$0.isWhitespace }
            let refusal = "would hold all of it in plain"
            try await run("serve", "--data", plain, "--join", place, "--join-token", token, status: 64, says: refusal)
            try await run(
                "serve", "--data", plain, "--join", place, "--join-token", token, "--spare", status: 64, says: refusal)
            try await run(
                "node", "format", "--data", plain, "--join", place, "--join-token", token, status: 64, says: refusal)
            try await run("snapshot", "save", file, "--local", data)
            try await run("snapshot", "restore", file, "--data", plain, status: 64, says: refusal)
            #expect(!FileManager.default.fileExists(atPath: plain))
            try await run("snapshot", "restore", file, "--data", plain, "--allow-unencrypted")
            try await run("node", "unlock", "--encrypt", "--data", disk.path + "/second")
            try await run("node", "format", "--data", disk.path + "/second", "--join", place, "--join-token", token)
        }

        @Test func `the program makes no key on the disk that the key protects`() async throws {
            let disk = try SmallDisk(mebibytes: 32, features: "encrypt")
            let outcome = try await Program.run(
                ["node", "unlock", "--encrypt", "--data", disk.path + "/data"],
                environment: ["XDG_CONFIG_HOME": disk.path + "/settings"])
            #expect(outcome.status == 64 && outcome.error.contains("--key-file"), "\(outcome.error)")
            #expect(try tree(disk.path).isEmpty)
        }

        @Test func `where nothing can be encrypted, the node says what to do and stores nothing`() async throws {
            let disk = try SmallDisk(mebibytes: 32)
            let data = disk.path + "/data"
            try await run("serve", "--data", data, "--encrypt", status: 64, says: "tune2fs -O encrypt /dev/")
            #expect(try tree(disk.path).isEmpty)
            try disk.remount { _ = try runTool("tune2fs", ["-O", "encrypt", $0]) }
            try await run("node", "unlock", "--encrypt", "--data", data)
            try await run("serve", "--data", disk.path, "--encrypt", status: 64, says: "is not empty")
            try await run("node", "unlock", "--data", "/proc", status: 64, says: "LUKS")
        }
    }
}
