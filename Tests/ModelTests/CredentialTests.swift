import Glibc
import NIOCore
import TestSupport
import Testing

@testable import HoldfastBase
@testable import ModelFiles

@Suite struct CredentialTests {
    /// The secrets are put together here, so that no scanner finds them in this file.
    private static func noise(_ count: Int) -> String { String(String(repeating: "aB3dE6gH", count: 20).prefix(count)) }
    private static let begin = "-----BEGIN OPENSSH PRIVATE" + " KEY-----"

    private static let secrets: [(String, String)] = [
        ("ci.txt", "hold_" + noise(100) + "\n"),
        ("README.md", "Log in with hf_hold" + noise(100)),
        ("config.json", "{\"hub_token\": \"hf_" + noise(34) + "\"}"),
        ("train.ipynb", "\"log\\nghp_" + noise(36) + "\\n\""),
        ("arguments.bin", "\0\0\0%hf_" + noise(34) + "q\0"),
        ("training_args.bin", "\0\0\0hold_" + noise(100) + "qdX\u{10}\0"),
        ("memo.bin", "\0\0\0hf_" + noise(34) + "q_X\u{10}\0"),
        ("far.log", String(repeating: " ", count: (64 << 10) - 10) + "hf_" + noise(34) + " "),
        ("train.log", "\u{1b}[1;32mhf_" + noise(34) + "\u{1b}[0m\n"),
        ("deploy", begin + "\n" + noise(70) + "\n"),
        ("old.pem", begin + "\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\n" + noise(64) + "\n"),
        ("account.json", "{\"private_key\": \"" + begin + "\\n" + noise(64) + "\\n\"}"),
        ("run.sh", "export AWS_SECRET_ACCESS_KEY=" + noise(40) + "\n"),
        ("backup", "AGE-SECRET-KEY-1" + noise(58) + "\n"),
        ("cluster.secret", noise(64) + "\n"),
    ]

    private func pushStream(_ path: String, _ text: String, allowing: Bool = false) async throws {
        let plan = try await StreamPlan(
            [FileSource(path: path, content: Array(text.utf8))], allowsCredentials: allowing)
        _ = try await Pusher.push(plan, as: "m", plane: MemoryPlane()) { _ in }
    }

    @Test(arguments: secrets.indices)
    func `a token or a private key is refused, in a directory and in a stream`(index: Int) async throws {
        let (path, text) = Self.secrets[index]
        let scratch = try ScratchDirectory()
        try scratch.write(path, Array(text.utf8))
        let errors = [
            #expect(throws: HoldfastError.self) { try PushPlan(path: scratch.path) },
            await #expect(throws: HoldfastError.self) { try await pushStream(path, text) },
        ]
        for error in errors {
            #expect(error?.details["file"] == path && error?.message.contains(Self.noise(8)) == false)
        }
        var selection = FileSelection()
        selection.allowsCredentials = true
        #expect(try PushPlan(path: scratch.path, selection: selection).files.count == 1)
        try await pushStream(path, text, allowing: true)
    }

    @Test func `a token in a message or a label is refused`() throws {
        let token = "hf_" + Self.noise(34)
        #expect(throws: HoldfastError.self) { try CredentialScan.check(message: "with " + token, labels: [:]) }
        #expect(throws: HoldfastError.self) { try CredentialScan.check(message: "", labels: ["hub": token]) }
        try CredentialScan.check(message: "", labels: ["commit": Self.noise(40)])
    }

    @Test func `a pattern with a slash at its end leaves out a link to a directory`() throws {
        let scratch = try ScratchDirectory()
        try scratch.write("d/step-1/a", [1])
        #expect(symlink("step-1", scratch("d/last")) == 0)
        let selection = try FileSelection(include: [], exclude: ["last/"])
        #expect(try PushPlan(path: scratch("d"), selection: selection).files.map(\.path) == ["step-1/a"])
    }

    @Test func `vocabularies, placeholders and public keys are no credentials`() throws {
        let files = [
            "tokenizer.json": "{\"hf_\": 1, \"hold_\": 2, \"\(Self.begin)\": 3, \"\(Self.noise(48))\": 4}",
            "README.md": "hf_" + String(repeating: "x", count: 34) + " hf_hub_download_with_a_long_name_of_34\n"
                + "aws_secret_access_key = wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY\n\(Self.begin)\n...\n",
            "signer.pem": "-----BEGIN PUBLIC KEY-----\n" + Self.noise(64),
            "bpe.token": "a\nb\n" + Self.noise(40), "sum.sha256": Self.noise(64), ".env.example": "HF_TOKEN=",
        ]
        let scratch = try ScratchDirectory()
        for (path, text) in files { try scratch.write(path, Array(text.utf8)) }
        #expect(try PushPlan(path: scratch.path).files.map(\.path) == files.keys.sorted())
    }

    @Test(arguments: [".env", "sub/.env.local", ".ssh/config", ".aws/credentials", ".netrc", ".docker/config.json"])
    func `the usual files of credentials are left out of a directory, and refused as streams`(path: String) async throws
    {
        let scratch = try ScratchDirectory()
        for name in [path, "weights"] { try scratch.write(name, [1]) }
        let plan = try PushPlan(path: scratch.path)
        #expect(plan.files.map(\.path) == ["weights"] && plan.warnings.contains { $0.kind == .leftOut })
        let error = await #expect(throws: HoldfastError.self) { try await pushStream(path, "1") }
        #expect(error?.details["file"] == path)
    }

    @Test func `a link leaves the directory only into the Hub's cache, or on request`() throws {
        let scratch = try ScratchDirectory()
        for path in ["d2/private", "d/.env", "hub/models--a/blobs/1", "hub/models--a/snapshots/c/a"] {
            try scratch.write(path, [1])
        }
        var following = FileSelection()
        following.followsLinks = true
        for (end, isFree) in [("../d2/private", false), (".env", false), ("../hub/models--a/blobs/1", true)] {
            unlink(scratch("d/link"))
            #expect(symlink(end, scratch("d/link")) == 0)
            #expect(((try? PushPlan(path: scratch("d"))) != nil) == isFree, "\(end)")
            #expect(try PushPlan(path: scratch("d"), selection: following).files.map(\.path) == ["link"])
        }
        #expect(symlink(scratch("d2/private"), scratch("hub/models--a/blobs/2")) == 0)
        #expect(symlink("../../blobs/2", scratch("hub/models--a/snapshots/c/b")) == 0)
        #expect(try PushPlan(path: scratch("hub/models--a/snapshots/c")).files.count == 2)
    }
}
