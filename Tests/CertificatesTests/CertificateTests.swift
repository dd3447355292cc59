import Primitives
import Certificates
import ReplicaCore
import Testing

/// A key with the certificates that lead from it to an authority.
private struct Holder {
    var key = PrivateKey()
    var chain: [Certificate] = []

    var name: Digest { key.publicKey.fingerprint }

    static func authority() throws -> Holder {
        let key = PrivateKey()
        return Holder(key: key, chain: [try Signer(authority: key).certify(key.publicKey, as: .authority)])
    }

    func signs(
        _ role: Certificate.Role, _ other: PrivateKey = PrivateKey(), validity: ClosedRange<Int64> = Signer.always
    ) throws -> Holder {
        let hosts = ["a.example", "::1", "127.0.0.1", "x,URI:holdfast:authority"]
        let made = try Signer(key, as: chain[0]).certify(other.publicKey, as: role, hosts: hosts, validity: validity)
        return Holder(key: other, chain: [made] + chain)
    }

    func shown(with more: Holder...) throws -> CertificateChain {
        try #require(CertificateChain((chain + more.flatMap(\.chain)).map(\.der)))
    }
}

@Suite struct CertificateTests {
    @Test("a signature fits one key and one message") func signatures() throws {
        let key = PrivateKey()
        let signature = key.sign([1, 2])
        #expect(try #require(PublicKey(der: key.publicKey.der)).verifies(signature, of: [1, 2]))
        #expect(!key.publicKey.verifies(signature, of: [1, 3]))
        #expect(!key.publicKey.verifies([], of: [1, 2]))
        #expect(!PrivateKey().publicKey.verifies(signature, of: [1, 2]))
        #expect(PublicKey(der: key.publicKey.der.dropLast(8) + [UInt8](repeating: 0, count: 8)) == nil)
        for byte: UInt8 in [0, 255] { #expect(PrivateKey(secret: [UInt8](repeating: byte, count: 32)) == nil) }
    }

    @Test("keys are derived as in test case 3 of RFC 5869") func derivation() {
        let derived = PrivateKey.derive(from: [UInt8](repeating: 0x0b, count: 22), for: "")
        #expect(Hex.encode(derived) == "8da4e775a563c18f715f802a063c5a31b8a11f5c5ee1879ec3454e5f3c738d2d")
    }

    @Test("a chain leads only to its own authority, and only while it is valid") func chain() throws {
        let (own, other) = (try Holder.authority(), try Holder.authority())
        let chain = try own.signs(.deputy(3)).signs(.node(3), validity: 100...200).shown(with: other)
        #expect(chain.node == 3)
        #expect(
            [99, 100, 200, 201, nil].map { chain.leads(to: own.name, at: $0) } == [true, true, true, false, true])
        #expect(!chain.leads(to: other.name, at: 150))
    }

    @Test("neither a TLS key nor a borrowed name can sign") func forgery() throws {
        let authority = try Holder.authority()
        let deputy = try authority.signs(.deputy(1))
        #expect(try !deputy.signs(.node(1)).signs(.node(2)).shown().leads(to: authority.name, at: nil))
        #expect(try !Holder(chain: deputy.chain).signs(.node(1)).shown().leads(to: authority.name, at: nil))
    }

    @Test("a new authority trusts nothing that its deputies signed under the old one") func succession() throws {
        let old = try Holder.authority()
        let leader = try old.signs(.deputy(1))
        let removed = try leader.signs(.deputy(2)).signs(.node(2))
        let new = try leader.signs(.authority)
        let staying = try new.signs(.deputy(1), leader.key).signs(.node(1))
        #expect(try staying.shown().leads(to: old.name, at: 1) && staying.shown().leads(to: new.name, at: 1))
        #expect(try !removed.shown(with: staying).leads(to: new.name, at: 1))
    }

    @Test("a path crosses to the other site only for clients, and never back") func sites() throws {
        let (old, standby) = (try Holder.authority(), try Holder.authority())
        let new = try old.signs(.deputy(1)).signs(.authority)
        let there = try new.signs(.deputy(1)).signs(.otherSite(epoch: 3), standby.key)
        let back = try standby.signs(.deputy(1)).signs(.otherSite(epoch: 2), old.key)
        let chain = try standby.signs(.deputy(2)).signs(.node(2)).shown(with: there)
        #expect(chain.leads(to: new.name, at: 1) && chain.leads(to: old.name, at: 1))
        #expect(chain.path(to: new.name) == nil)
        #expect(try !old.signs(.deputy(2)).signs(.node(2)).shown(with: there, back).leads(to: new.name, at: 1))
        // The standby has taken over, and has a new standby.
        let third = try Holder.authority()
        let onward = try standby.signs(.deputy(1)).signs(.otherSite(epoch: 4), third.key)
        #expect(try third.signs(.deputy(1)).signs(.node(1)).shown(with: there, onward).leads(to: old.name, at: 1))
    }

    @Test("no changed byte makes a signed certificate say something else") func damage() throws {
        let authority = try Holder.authority()
        let good = try authority.signs(.node(1)).chain[0]
        for place in good.der.indices {
            #expect(Certificate(der: Array(good.der[..<place])) == nil)
            var der = good.der
            der[place] ^= 1
            guard let read = Certificate(der: der), read.isSigned(by: authority.key.publicKey) else { continue }
            #expect(read.key == good.key && read.role == good.role && read.validity == good.validity)
        }
    }
}
