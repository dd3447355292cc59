import Testing

@testable import ReplicaCore

/// Every field of an ordinary command gets the lowest and highest possible numbers. No number may end a replica.
@Suite struct BoundaryTests {
    private let numbers: [UInt64] = [
        0, 1, 4_095, 4_096, Limits.uploadChunksMax - 1, Limits.uploadChunksMax, 1 << 32, 1 << 53, 1 << 63, .max - 1,
        .max,
    ]

    private func commands(_ a: UInt64, _ b: UInt64) -> [Command] {
        let upload = UploadID(1, 1)
        let key = "k".asBytes
        let query = RangeQuery(.prefix([]), revision: a, limit: b)
        let ids = [Digest(1, 2, 3, 4), Digest(5, 6, 7, 8)]
        return [
            .put(key: key, value: [1], lease: a), .put(key: key, value: [1], lease: 0), .compact(revision: a),
            .transaction(
                Transaction(
                    compares: [
                        Compare(key: key, .less, .version(a)), Compare(key: key, .notEqual, .modRevision(b)),
                        Compare(key: key, .greater, .createRevision(a)), Compare(key: key, .equal, .lease(b)),
                    ], then: [.range(query)], otherwise: [.range(query), .delete(.from(key))])),
            .uploadBegin(upload, name: "m", version: String(a)), .uploadAdd(upload, first: a, ids: ids),
            .uploadAdd(upload, first: 0, ids: ids),
            .publish(
                Publication(
                    upload: upload, name: "m", version: nil, root: ids[0], bytes: a, chunks: 2, files: b,
                    durableOn: [1, 2, a].map { .init(node: $0, incarnation: .zero) })),
            .complete(node: a, incarnation: .zero, through: b),
            .complete(node: 1, incarnation: .zero, through: a, rewound: b),
            .deletion(Deletion("m", [String(b)], to: .freed)), .uploadExpire(before: a), .uploadAbort(upload),
        ]
    }

    @Test func `no number in a command ends a replica, and what it leaves can be read again`() throws {
        var replica = try TestReplica()
        for a in numbers {
            for b in numbers {
                // Sessions and times that any client, or any leader's clock, may state.
                try replica.apply([Envelope(session: max(a, 1), time: b, command: .openSession)])
                var envelopes: [Envelope] = []
                for command in commands(a, b) {
                    envelopes.append(Envelope(time: b, command: command))
                    envelopes.append(
                        Envelope(session: max(a, 1), sequence: a, lowestUnanswered: b, time: a, command: command))
                    envelopes.append(
                        Envelope(session: max(a, 1), sequence: b, lowestUnanswered: b, time: a, command: command))
                }
                try replica.apply(envelopes)
            }
            let state = replica.applier.state
            try replica.restart()
            #expect(replica.applier.state == state)
            try replica.sweep()
        }
        #expect(try replica.put("k", "v").refusal == nil)
        #expect(try replica.get("k")?.value == "v".asBytes)
        for number in numbers {
            _ = try? replica.range(RangeQuery(.key("k".asBytes), revision: number, limit: number))
            _ = try? FeedReader.events(from: number, keys: .prefix([]), at: replica.point, rows: replica.rows)
            _ = try ModelReader.chunks(of: UploadID(1, 1), number: number, from: number, limit: 9, rows: replica.rows)
        }
    }
}
