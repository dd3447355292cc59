package import HoldfastBase
package import NIOCore
package import ReplicaCore

extension ChunkKeeper {
    /// The bytes that would go from this disk with these versions; nil if the deadline comes first. A chunk that this
    /// node has not fetched yet counts with the average size.
    ///
    /// - Parameter isNow: whether other deleted versions still keep their chunks.
    /// - Parameter countsBucket: whether a chunk that is only in the bucket counts too.
    package func ownBytes(
        of name: String, _ versions: [String], isNow: Bool, for rights: ChunkRights? = nil, countsBucket: Bool = true,
        deadline: NIODeadline
    ) async throws(HoldfastError) -> UInt64? {
        let records = try await readers.run { () throws(HoldfastError) in
            try self.rows { rows in
                let point = ReadPoint(try AppliedState(loading: rows))
                return try Set(versions).subtracting([RefTable.latest]).compactMap {
                    try ModelReader.resolve(name: name, version: $0, at: point, rows: rows)?.record
                }
            }
        }
        let numbers = Set(records.map(\.uploadNumber))
        var counted: Set<ChunkID> = []
        var bytes: UInt64 = 0
        for record in records where record.state != .freed {
            let average = min(record.bytes / max(record.chunks, 1), UInt64(ChunkLimits.chunkBytesMax))
            for first in stride(from: 0, to: record.chunks, by: ChunkLimits.surveyPage) {
                guard .now() < deadline, counted.count < ChunkLimits.countedMax else { return nil }
                let own = try await readers.run { () throws(HoldfastError) in
                    let page = try self.chunks(
                        of: record.upload, number: record.uploadNumber, from: first, limit: ChunkLimits.surveyPage)
                    return try self.rows {
                        try Pins.unshared(page.map(\.id), of: numbers, isNow: isNow, for: rights, rows: $0)
                    }
                }
                let new = own.filter { counted.insert($0).inserted }
                for size in try await sizes(of: new, since: 0, inBucket: { countsBucket ? $0.rawBytes : 0 }) {
                    bytes += size.map { UInt64($0) } ?? average
                }
            }
        }
        return bytes
    }
}
