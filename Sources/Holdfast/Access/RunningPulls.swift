internal import ChunkReplication
internal import NIOCore
internal import ReplicaCore
internal import Synchronization

/// The versions that senders have begun to read. Such a pull may finish if its version is deleted.
final class RunningPulls: Sendable {
    /// How many senders, and how many versions of each, are remembered.
    private static let sendersMax = 256
    private static let versionsMax = 1_024

    /// Upload numbers.
    private let pulled = Mutex<[Sender.Who: Set<UInt64>]>([:])

    /// Asks the gate as `ChunkGate.allow` does, and remembers the version.
    func allow(_ get: ChunkGet, at gate: ChunkGate, deadline: NIODeadline) async throws(HoldfastError) -> StoredVersion?
    {
        let who = gate.sender.who
        let model = try await gate.allow(get, running: pulled.withLock { $0[who] ?? [] }, deadline: deadline)
        pulled.withLock { pulled in
            guard let number = model?.record.uploadNumber, pulled[who]?.contains(number) != true else { return }
            if pulled[who] == nil, pulled.count >= Self.sendersMax { pulled.remove(at: pulled.startIndex) }
            if pulled[who]?.count == Self.versionsMax { pulled[who]?.removeFirst() }
            pulled[who, default: []].insert(number)
        }
        if get.isOfModel { await gate.parts.chunks.keeper.noteRead(of: get.id) }
        return model
    }
}
