import Certificates
import Foundation
import NIOCore
import ReplicaCore
import TestSupport
import Testing
import Transport

@testable import Holdfast

@Suite struct ClientTokenTests {
    /// An authority, and the certificates of one of its nodes.
    private struct Site {
        let key = PrivateKey()
        let root: Certificate
        let chain: [[UInt8]]

        init() throws {
            root = try Signer(authority: key).certify(key.publicKey, as: .authority)
            let node = try Signer(key, as: root).certify(PrivateKey().publicKey, as: .node(1), validity: now...now + 9)
            chain = [node.der, root.der]
        }

        func token() -> Token { Token(.client, authority: key.publicKey.fingerprint) }
    }

    private static let now: Int64 = 1_800_000_000

    private func choice(_ tokens: [Token], _ chain: [[UInt8]], at time: Int64 = now) throws(TransportError) -> Token {
        try ClientTokens(tokens).token(for: chain, of: "h:1", at: time).get()
    }

    @Test func `a token has the documented form, and every typing error is noticed`() throws {
        // Made with Python's integers and its zlib.crc32.
        let text =
            "hold_Example0" + String(repeating: "s", count: 43) + "yhjskwdA6OZ1AL1YmHWZWm8LLG7HjnuCA2j5rOw8Xp10vgml1"
        let token = try Token(" \(text)\n")
        #expect(token.text == text && token.id == "Example0" && token.authority == Digest(.max, .max, .max, .max))
        for place in text.indices {
            for wrong in [text[place] == "x" ? "y" : "x", "", "é"] {
                let error = #expect(throws: HoldfastError.self) {
                    try Token(text.replacingCharacters(in: place...place, with: wrong))
                }
                #expect(error?.code == .unauthenticated && error?.message.contains("sss") == false)
            }
        }
        var shown = "\(token) \([token])"
        dump(NodeConfiguration.client([], [token]), to: &shown)
        #expect(shown.contains("Example0") && !shown.contains("sss"))
        for kind in Token.Kind.allCases {
            let made = Token(kind, authority: .zero)
            #expect(try Token(made.text) == made && made.secretHash != Token(kind, authority: .zero).secretHash)
        }
    }

    @Test func `CVE-2025-51471, CVE-2026-33540: only a node of its own cluster gets a token`() throws {
        let (own, other) = (try Site(), try Site())
        let token = own.token()
        #expect(try choice([other.token(), token, own.token()], own.chain) == token)
        for chain in [[], [own.root.der], other.chain, other.chain + own.chain] {
            #expect(throws: TransportError.self) { try choice([token], chain) }
        }
        let late = #expect(throws: TransportError.self) { try choice([token], own.chain, at: Self.now + 10) }
        #expect(late?.description.contains("clocks") == true)
        let converted = try token.trusting(certificate: other.root.der)
        #expect(try choice([converted], other.chain).secretHash == token.secretHash)
    }

    @Test func `a refused token is tried for a moment, and for longer only while a node takes it`() {
        var refused = CallFailure(error: HoldfastError(.unauthenticated, "unknown"), mayHaveHappened: false)
        refused.isRefusedHello = true
        func end(after answer: HoldfastError, mayHaveHappened: Bool = false) -> HoldfastError.Code? {
            var attempts = Attempts(isWrite: true)
            let between = CallFailure(error: answer, mayHaveHappened: mayHaveHappened, isAnswer: !mayHaveHappened)
            if case .giveUp = attempts.failed(refused, at: "a", now: .distantPast) {
                Issue.record("it gave up at once")
            }
            _ = attempts.failed(between, at: "b", isFollowed: answer.code == .fenced)
            let next = attempts.failed(refused, at: "a", now: .distantPast + Attempts.tokenPatience)
            return if case .giveUp(let error) = next { error.code } else { nil }
        }
        #expect(end(after: HoldfastError(.notLeader, "an election")) == nil)
        #expect(end(after: HoldfastError(.notLeader, "", details: ["endpoint": "a"])) == .unauthenticated)
        #expect(end(after: HoldfastError(.fenced, "", details: ["primary": "c,a"])) == .unauthenticated)
        #expect(end(after: HoldfastError(.unavailable, "lost"), mayHaveHappened: true) == .outcomeUnknown)
    }

    @Test func `CVE-2023-45145: logins are for their owner alone, and writers lose nothing of each other`() async throws
    {
        let scratch = try ScratchDirectory()
        let path = scratch("config/logins.json")
        try await withThrowingDiscardingTaskGroup { group in
            for _ in 0..<8 {
                group.addTask { try Logins.change(at: path) { $0.adopt(Token(.client, authority: .zero), at: "h:1") } }
            }
        }
        #expect(try Logins.read(at: path).all.count == 8)
        for (name, mode) in [(path, 0o600), (scratch("config"), 0o700)] {
            #expect(try FileManager.default.attributesOfItem(atPath: name)[.posixPermissions] as? Int == mode)
        }
        try Data("{".utf8).write(to: URL(fileURLWithPath: path))
        #expect(throws: HoldfastError.self) { try Logins.change(at: scratch("config/logins.json")) { _ in } }
    }

    @Test func `a restart of a node respects what the user has chosen and removed`() throws {
        let tokens = (0..<3).map { _ in Token(.client, authority: .zero) }
        var logins = try Logins.read(at: nil)
        for token in [0, 1, 0, 1] {
            logins.adopt(tokens[token], at: "h:1")
            #expect(logins.current?.name == "local")
        }
        logins.set(Login(name: "reader", endpoints: ["h:1"], token: tokens[2]))
        try logins.use("reader")
        try logins.remove("local-2")
        for token in tokens.prefix(2) { logins.adopt(token, at: "h:1") }
        #expect(logins.current?.name == "reader" && logins.all.count == 2)
    }

    @Test func `neither a new cluster nor a restored copy takes over the commands`() throws {
        var logins = try Logins.read(at: nil)
        let old = Login(name: "old", endpoints: ["h:1"], members: ["h:1"], token: Token(.client, authority: .zero))
        logins.set(old)
        try logins.use("old")
        for (token, address) in [(Token(.client, authority: .zero), "h:1"), (old.token, "h:2")] {
            logins.adopt(token, at: address)
            #expect(logins.current == old && logins.all.count == 2)
        }
    }

    @Test func `a waiting client asks for nothing that its token may not see`() async throws {
        final class Node: RequestTarget {
            let name = "node"
            let asked = Shared<[String?]>([])

            func call(_ kind: FrameKind, _ body: ByteBuffer, deadline: NIODeadline) -> ByteBuffer {
                var body = body
                asked.withLock { $0.append(try? CallHead.decode(&body).name) }
                return ByteBuffer(string: #"{"maySeeStatus":false}"#)
            }

            func watch(
                _ request: WatchRequest, deadline: NIODeadline,
                take: @escaping @Sendable (Result<WatchFrame, HoldfastError>) -> Void
            ) -> @Sendable () -> Void { {} }
        }
        let node = Node()
        let looking = Task { await Outage.look(at: node) { #expect($0 == .alive) } }
        try await eventually("it has asked twice") { node.asked.withLock { $0.count > 1 } }
        looking.cancel()
        await looking.value
        #expect(node.asked.withLock { Set($0) } == ["access.ping"])
    }

    @Test func `pages have every item once`() {
        let names = (1_000..<1_300).map { "\($0)" }
        let first = AccessPage(names.shuffled(), by: \.self, after: nil)
        let second = AccessPage(names.shuffled(), by: \.self, after: first.next)
        #expect(first.items + second.items == names && second.next == nil)
    }
}
