import Foundation
import ReplicaCore
import TestSupport
import Testing

@testable import ModelFiles

/// The signatures in `scripts/tests` of github.com/sigstore/model-transparency. `Tests/run` says where they are.
private let folder = ProcessInfo.processInfo.environment["HOLDFAST_SIGNATURES"]

@Suite(.enabled(if: folder != nil, "HOLDFAST_SIGNATURES is not set")) struct SignatureVectors {
    private func path(_ name: String) throws -> String { "\(try #require(folder))/\(name)" }

    private func question(_ vector: String, trusting name: String) throws -> SignatureQuestion {
        let pem = try String(contentsOfFile: path("keys/certificate/\(name).pem"), encoding: .utf8)
        return SignatureQuestion(
            signers: [try ModelSigner(name: name, pem: pem).stored], time: 1_790_000_000_000,
            signature: Array(try Data(contentsOf: URL(fileURLWithPath: path("\(vector)/model.sig")))),
            ignored: ["ignore-me"])
    }

    @Test(arguments: ["0.3.1", "1.0.0", "1.0.1", "1.1.0"], ["certificate", "elliptic-key"])
    func `every signature with a key or a certificate passes, and only for its own files`(
        release: String, method: String
    ) async throws {
        let vector = "v\(release)-\(method)"
        let asked = try question(vector, trusting: method == "certificate" ? "ca-cert" : "signing-key-pub")
        #expect(try await Pushed(path(vector)).verdict(asked) == "signed")
        let scratch = try ScratchDirectory()
        try FileManager.default.copyItem(atPath: path(vector), toPath: scratch("m"))
        try scratch.write("m/signme-1", [1])
        #expect(try await Pushed(scratch("m")).verdict(asked) == "'signme-1' was changed after it was signed")
    }

    @Test(arguments: [
        ("v0.2.0-certificate", "0.2"), ("v1.1.0-sigstore", "Sigstore"), ("v1.1.0-elliptic-key", "trusted"),
    ])
    func `other signatures are refused with the reason`(vector: String, word: String) async throws {
        #expect(try await Pushed(path(vector)).verdict(question(vector, trusting: "ca-cert")).contains(word))
    }

    @Test func `an expired certificate and the signer's ignored paths count for nothing`() async throws {
        let pushed = try await Pushed(path("v1.1.0-certificate"))
        var asked = try question("v1.1.0-certificate", trusting: "int-ca-cert")
        asked.ignored = []
        #expect(try await pushed.verdict(asked) == "the signature does not cover 'ignore-me'")
        asked.time = 2_100_000_000_000
        #expect(try await pushed.verdict(asked).contains("expired"))
    }

    @Test func `a key does not sign under the ID of another signer`() async throws {
        var asked = try question("v1.1.0-elliptic-key", trusting: "signing-key-pub")
        asked.signers[0].id = try question("v1.1.0-elliptic-key", trusting: "ca-cert").signers[0].id
        #expect(try await Pushed(path("v1.1.0-elliptic-key")).verdict(asked).contains("not made with a trusted key"))
    }

    @Test func `a signature rests on every key of its chain, so that each can be withdrawn`() throws {
        let asked = try question("v1.1.0-certificate", trusting: "ca-cert")
        let signed = try SignatureBundle(#require(asked.signature)).endorsement(
            by: asked.signers, atMilliseconds: asked.time)
        let keys = try ["signing-key-pub", "int-ca-cert", "ca-cert"].map {
            ModelSigner(try question("v1.1.0-certificate", trusting: $0).signers[0]).keyID
        }
        #expect(Set(signed.keys.map(\.hex)) == Set(keys))
    }
}
