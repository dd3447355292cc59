import Foundation
import ReplicaCore
import Storage
import TestSupport
import Testing

@testable import Holdfast

extension ClusterTests {
    @Suite(.serialized) struct AuditTests {
        @Test("changes, refusals and protected reads say who and from where, and hold no secret (CVE-2024-8365)")
        func events() async throws {
            try await withCluster { cluster in
                let (admin, scratch) = (try await cluster.client(), try ScratchDirectory())
                let token = try await admin.createToken("ci", role: "publisher", models: ["team-a/*"])
                _ = try await admin.updatePolicy(for: "team-a/m") { $0.isProtected = true }
                let follower = try await cluster.follower()
                let ci = try await cluster.client([follower], as: token)
                for name in ["team-a/m", "team-a/open"] {
                    _ = try await ci.push(try scratch.model("model-\(name.count)", seed: .init(name.count)), as: name)
                    _ = try await ci.pull(ModelReference(name: name), into: scratch("pulled-\(name.count)"))
                }
                #expect(await refusal { _ = try await ci.get("hidden") }?.code == .permissionDenied)
                #expect(await refusal { _ = try await ci.events() }?.code == .permissionDenied)
                try await admin.revokeToken("ci")
                try await eventually("a new connection with the revoked token is logged") {
                    let late = try await cluster.client(as: token)
                    _ = await refusal { _ = try await late.ownToken() }
                    return try await admin.events(AuditFilter(by: "ci")).contains { $0.action == "connect" }
                }
                let join = try await admin.createJoinToken()
                try await admin.compact(through: try await admin.put("a", "b").revision)

                let own = try await admin.events(AuditFilter(by: token.id))
                #expect(own.allSatisfy { $0.by == "ci" && $0.address.hasPrefix("127.0.0.1:") })
                #expect(
                    Set(own.map { "\($0.kind) \($0.action) \($0.subject)" }).isSuperset(of: [
                        "change model.push team-a/m@1", "read model.read team-a/m@1", "refusal key.get hidden",
                        "refusal audit ",
                    ]), "\(own)")
                #expect(try await admin.events(AuditFilter(model: "team-a/open")).map(\.action) == ["model.push"])
                #expect(try await admin.events(AuditFilter(sinceMilliseconds: .max)).isEmpty)
                let everything = "\(try await admin.events())"
                for secret in [token, join] { #expect(!everything.contains(secret.text.dropFirst(14).prefix(20))) }

                try await cluster.stop(follower)
                #expect(try await admin.audit { _ in true }.keys.sorted() == [follower])
                _ = try await admin.removeMember(follower)
                #expect(
                    try await admin.events(AuditFilter(by: "admin", kind: .change)).map(\.action) == [
                        "member.remove", "key.compact", "key.put", "token.create", "token.revoke", "policy.set",
                        "token.create",
                    ])
            }
        }

        @Test("the trail expires by itself, and the rest of the chain stays whole")
        func expiry() async throws {
            try await withCluster(1, configure: { ($0.historyMilliseconds, $0.auditMilliseconds) = (100, 200) }) {
                cluster in
                let store = try cluster.store(1)
                try await eventually("the times are stored") {
                    try cluster.node(1).member?.state.now.keptTimes.audit == 200
                }
                for key: Key in ["a", "b", "c"] { try await store.put(key, "") }
                try await eventually("two records have expired") {
                    try await store.events().compactMap(\.revision) == [3]
                }
                let result = try await store.verifyAudit(with: nil)
                #expect(result.isIntact && result.expiredRevision == 2 && result.checked == 1)
            }
        }

        @Test("history that was rewritten on every disk of the primary is found at its first revision")
        func rewritten() async throws {
            try await SiteTests().withSites(3) { primary, _, here, there in
                let eve = try await primary.client(as: try await here.createToken("eve", role: "administrator"))
                try await here.put("a", "1")
                let deed = try await eve.put("a", "2").revision
                let last = try await here.put("a", "3").revision
                try await here.compact(through: last)
                try await eventually("the standby has signed everything") {
                    let result = try await here.verifyAudit(with: there)
                    return result.isIntact && result.signedRevision == last
                }
                _ = try await primary.agree()
                for id in primary.ids { try await primary.stop(id) }
                for id in primary.ids { try blameBob(at: deed, in: primary.directory(id)) }
                try await primary.start()

                #expect(try await here.events(AuditFilter(by: "bob")).map(\.revision) == [deed])
                let alone = try await here.verifyAudit(with: nil)
                #expect(alone.difference == nil && !alone.isIntact)
                #expect(try await here.verifyAudit(with: there).differingRevision == deed)
                #expect(try await there.verifyAudit(with: here).differingRevision == deed)
                #expect(try await there.events(AuditFilter(by: "eve")).map(\.revision) == [deed])
            }
        }

        /// Puts another name into a record, makes a new chain as `DataFormat.md` describes it, and drops the signatures.
        private func blameBob(at deed: Revision, in directory: String) throws {
            let rows = try RowStore(path: DataLayout(directory).rows)
            var state = try AppliedState(loading: rows.reader())
            var batch = WriteBatch()
            state.feedHash = .zero
            for record in try Trail.records(after: 0, through: .max, rows: rows.reader()) {
                var rest = Array(record.row.dropFirst(33))
                if record.revision == deed { rest.replace("\u{3}eve".utf8, with: "\u{3}bob".utf8) }
                let number = withUnsafeBytes(of: record.revision.littleEndian) { Array($0) }
                state.feedHash = SHA256.digest(of: state.feedHash.bytes + number + rest)
                batch.put([UInt8(ascii: "f")] + number.reversed(), [1] + state.feedHash.bytes + rest)
            }
            batch.put([UInt8(ascii: "m"), 1], state.encoded())
            batch.deleteRange(from: [UInt8(ascii: "a"), 2], below: [UInt8(ascii: "a"), 3])
            try rows.write(batch)
            try rows.flush()
        }
    }
}

extension Store {
    /// Asks until every node has answered.
    fileprivate func events(_ filter: AuditFilter = AuditFilter()) async throws -> [AuditEvent] {
        var events: [AuditEvent] = []
        for _ in 0..<20 {
            events = []
            let silent = try await audit(filter) {
                events.append($0)
                return true
            }
            if silent.isEmpty { break }
        }
        return events
    }
}
