import Certificates
import Testing

@testable import Holdfast
@testable import ReplicaCore

@Suite struct NodeKeysTests {
    private var state = ReplicatedState(members: Members(voters: [1, 2, 3]))

    private func shown(_ keys: NodeKeys, as node: UInt64? = nil) throws -> [[UInt8]] {
        try keys.chain(for: PrivateKey().publicKey, as: .node(node ?? keys.node), validity: 1...2)
    }

    private func with(_ trust: Trust, _ keys: NodeKeys) throws -> NodeKeys {
        try NodeKeys(node: keys.node, key: keys.key, trust: trust)
    }

    @Test func `a member is known by its key alone, however old its certificate is`() throws {
        let first = try NodeKeys.stranger()
        let second = try first.inventing(2)
        let judge = try with(second.trust, first)
        #expect(judge.proof(in: try shown(second), Roster()) == .node(2, second.key.publicKey))
        #expect(judge.proof(in: try shown(first.inventing(2)), Roster()) == .outdated)
        #expect(judge.proof(in: try shown(second, as: 1), Roster()) == .outdated)
        #expect(judge.proof(in: try shown(second, as: 7), Roster()) == .outdated)
        // Anybody can copy the certificates behind the first one.
        #expect(judge.proof(in: try [shown(.stranger(2))[0]] + shown(second).dropFirst(), Roster()) == .nothing)
        #expect(judge.proof(in: [], Roster()) == .nothing)
    }

    @Test mutating func `a removed member brings nobody in, before and after the new authority`() throws {
        let first = try NodeKeys.stranger()
        let removed = try first.inventing(2)
        let (before, friend) = (try with(removed.trust, first), try shown(removed.inventing(9)))
        #expect(before.proof(in: friend, state.roster).node == 9 && !before.trust.needsNewAuthority(in: state))
        state.roster.set(MemberRecord(node: 2, removed: 5))
        state.applied.index = 5
        #expect(before.trust.needsNewAuthority(in: state))
        let after = try with(try before.succeeding(in: state), first)
        #expect(!after.trust.needsNewAuthority(in: state))
        // A node that has just joined has the new authority, and has not applied the removal yet.
        for (judge, roster) in [(before, state.roster), (after, Roster())] {
            #expect(judge.proof(in: friend, roster) == .outdated)
            #expect(judge.proof(in: try shown(removed), roster) == .outdated)
        }
        #expect(first.proof(in: try shown(after.inventing(4)), Roster()).node == 4, "a node that was away")
    }

    @Test mutating func `a node that left between a removal and the new authority accepts later members`() throws {
        let removed = try NodeKeys.stranger()
        let second = try removed.inventing(2)
        let away = try with(second.trust, removed).inventing(3)
        state.roster.set(MemberRecord(node: 1, removed: 5))
        let leader = try with(try second.succeeding(in: state), second)
        #expect(away.proof(in: try shown(leader.inventing(4)), state.roster).node == 4)
        // The removed node signs another key in the name of node 2.
        #expect(away.proof(in: try shown(removed.inventing(2).inventing(4)), state.roster) == .outdated)
    }

    @Test func `the secret makes members only until all first members are known`() throws {
        let secret = FoundingSecret()
        var leader = try secret.keys(1)
        let late = try secret.keys(3)
        leader = try with(try leader.admitting(2, PrivateKey().publicKey, in: state), leader)
        #expect(!leader.trust.needsNewAuthority(in: state))
        #expect(leader.proof(in: try shown(late), Roster()).node == 3)
        #expect(late.trust.updated(by: leader.trust, at: 3).deputies.map(\.node) == [1, 2, 3])
        leader = try with(try leader.admitting(3, late.key.publicKey, in: state), leader)
        #expect(leader.trust.needsNewAuthority(in: state))
        var next = try leader.succeeding(in: state)
        next.version = 3
        #expect(try with(next, leader).proof(in: try shown(secret.keys(9)), Roster()) == .outdated)
        #expect(next.updated(by: leader.trust, at: 1) == next, "old entries are applied again after a crash")
        #expect(!"\(secret)".contains(secret.text))
        #expect(try FoundingSecret(secret.text + "\n").administratorToken == secret.administratorToken)
        #expect(throws: HoldfastError.self) { try FoundingSecret("password") }
    }

    @Test mutating func `the key of a member never changes, but an ID that only waits can go to another node`() throws {
        let waiting = try NodeKeys.stranger().inventing(4)
        let key = PrivateKey().publicKey
        #expect(throws: HoldfastError.self) { try waiting.admitting(1, key, in: state) }
        #expect(throws: HoldfastError.self) { try waiting.admitting(5, waiting.key.publicKey, in: state) }
        #expect(try waiting.admitting(4, key, in: state)[4]?.key == key.der)
        state.members.learners = [4]
        #expect(throws: HoldfastError.self) { try waiting.admitting(4, key, in: state) }
        state.roster.set(MemberRecord(node: 4, joined: 3, wish: VoteWish()))
        var taken = try waiting.admitting(4, key, in: state)
        #expect(throws: (any Error).self) {
            try taken.admit(.init(node: 4, key: [1], certificate: [], signer: 1), in: state)
        }
    }

    @Test func `a token outlives 25 new authorities, and the chain stays short enough for TLS`() throws {
        var keys = try NodeKeys.stranger()
        let first = keys.root.key.fingerprint
        for count in 1...27 {
            keys = try with(try keys.succeeding(in: state), keys)
            #expect(CertificateChain(try shown(keys))?.leads(to: first, at: nil) == (count <= 25))
        }
        #expect(try shown(keys).count <= Trust.chainMax && Trust(decoding: keys.trust.encoded()) == keys.trust)
    }
}
