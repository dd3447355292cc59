import RaftCore
import TestSupport
import Testing

@testable import ReplicaCore

@Suite struct HeldEntriesTests {
    private func entry(_ commands: Command...) -> Entry {
        var payload: [UInt8] = []
        for command in commands { EntryPayload.append(Envelope(time: 1, command: command), to: &payload) }
        return Entry(data: payload)
    }

    @Test func `only several small writes of keys may wait, and none is lost`() {
        let put = Command.put(key: [1], value: [2], lease: 0)
        let large = Command.put(key: [1], value: Bytes(repeating: 0, count: Limits.heldBytesMax), lease: 0)
        let cases: [(entries: [Entry], waits: [Bool])] = [
            ([entry(put)], [false]),
            ([entry(put, .delete(.key([1]))), entry(put)], [true, true]),
            ([entry(put, put), entry(put, .raiseFeatures(to: 4))], [true, false]),
            ([entry(put, put), entry(large)], [true, false]),
            ([entry(put, put), entry()], [true, false]),
            ([Entry(kind: .configurationChangeV2, data: entry(put, put).data)], [false]),
            ([Entry(data: [1, 0, 0, 0, 1, 9])], [false]),
        ]
        var held = HeldEntries()
        for (entries, expected) in cases {
            let waits = entries.map { held.append([$0]) }
            let given = held.removeAll()
            #expect(waits == expected)
            #expect(given == entries)
        }
    }
}
