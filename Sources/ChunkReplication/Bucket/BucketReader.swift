internal import HoldfastBase
internal import Logging
internal import NIOCore
internal import ReplicaCore

/// Reads chunks from the bucket, and tells the cluster about objects that are not whole.
struct BucketReader: Sendable {
    let keeper: ChunkKeeper
    let logger: Logger

    /// The checked bytes of a chunk; nil if it has no row. It also tries an object that is doubted.
    ///
    /// - Throws: as `BucketPlane.read`.
    func read(_ id: ChunkID) async throws(HoldfastError) -> ByteBuffer? {
        guard let plane = keeper.bucket, let (row, record) = try await keeper.object(of: id) else { return nil }
        do throws(HoldfastError) {
            return try await plane.read(row, of: record)
        } catch {
            if error.code == .notFound, !row.isDoubted {
                logger.warning("\(error.message)", metadata: ["chunk": "\(id)"])
                await tell(.doubt([row.object]), record)
            }
            throw error
        }
    }

    /// Proposes something that is found out and proposed again if this fails.
    func tell(_ command: BucketCommand, _ record: BucketRecord) async {
        do throws(HoldfastError) {
            let outcome = try await keeper.commands.propose(
                .bucket(record.number, command), deadline: .now() + ChunkLimits.askWait)
            if case .refused(let refusal) = outcome { throw ChunkFault.refused(refusal) }
        } catch {
            logger.debug("The leader has not taken news about the bucket.", metadata: ["error": "\(error)"])
        }
    }
}
