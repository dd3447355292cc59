import TestSupport
import Testing

@testable import ReplicaCore

@Suite struct SleepingWatchesTests {
    private func change(_ key: Bytes, in space: Keyspace = .user) -> KeyChange {
        KeyChange(space: space, kv: KeyValue(key: key, value: [], createRevision: 1, modRevision: 1, version: 1))
    }

    @Test(arguments: UInt64(0)..<8)
    func `a change wakes every watch of its key, once, and none that was removed`(seed: UInt64) {
        var traffic = KeyTraffic(random: SeededRandom(seed: seed))
        var sleeping = SleepingWatches()
        var asleep: [UInt64: KeySelector] = [:]
        for number in UInt64(0)..<500 {
            let keys = traffic.selector()
            asleep[number] = keys
            sleeping.insert(number, of: keys, in: .user)
            if number % 7 == 6, let keys = asleep.removeValue(forKey: number - 1) {
                sleeping.remove(number - 1, of: keys, in: .user)
            }
            let key = traffic.key()
            for woken in sleeping.wake(for: [change(key)]) { #expect(asleep.removeValue(forKey: woken) != nil) }
            #expect(!asleep.values.contains { $0.contains(key) })
        }
        #expect(sleeping.wake(for: nil).sorted() == asleep.keys.sorted())
    }

    @Test func `too many lengths and keys wake all watches, instead of taking long`() {
        var sleeping = SleepingWatches()
        for length in 1...100 {
            sleeping.insert(UInt64(length), of: .key(Bytes(repeating: 1, count: length)), in: .user)
        }
        let other = change(Bytes(repeating: 2, count: 100))
        #expect(sleeping.wake(for: Array(repeating: other, count: 300)).isEmpty)
        #expect(sleeping.wake(for: Array(repeating: other, count: 400)).count == 100)
    }

    @Test func `a change leaves the watches of other keys asleep`() {
        var sleeping = SleepingWatches()
        let long = String(repeating: "x", count: 1_000).asBytes
        sleeping.insert(1, of: .key("a/1".asBytes), in: .user)
        sleeping.insert(2, of: .prefix("b/".asBytes), in: .user)
        sleeping.insert(3, of: .range(from: "c/1".asBytes, below: "c/5".asBytes), in: .user)
        sleeping.insert(4, of: .prefix([]), in: .system)
        sleeping.insert(5, of: .key(long), in: .user)
        #expect(sleeping.wake(for: ["a/2", "b", "d/2"].map { change($0.asBytes) }).isEmpty)
        #expect(sleeping.wake(for: [change("c/2".asBytes)]) == [3])
        #expect(sleeping.wake(for: [change("a/1".asBytes, in: .system)]) == [4])
        #expect(sleeping.wake(for: [change(long)]) == [5])
    }
}
