package import HoldfastBase
internal import NIOCore
internal import ObjectStores
internal import ReplicaCore

// What a bucket holds besides chunks and claims. Each document is sealed with its name, and then encrypted.
//
//     holds/ID                            a BucketHold
//     versions/KEY.ERA.SEQUENCE.STATE     a RecordedVersion
extension ChunkBucket {
    /// So many objects are tried with a key.
    private static let keyTries = 8

    /// Nil if there is none. Throws `corrupted` if it is damaged or archived.
    package func document(at name: String) async throws(HoldfastError) -> [UInt8]? {
        do throws(HoldfastError) {
            guard let bytes = try await stored(name) else { return nil }
            return Array(buffer: try vault.unsealed(try await vault.decrypted(bytes), as: name))
        } catch {
            guard error.code == .corrupted || error.code == .preconditionFailed else { throw error }
            throw HoldfastError(
                .corrupted,
                "The object \(name) in the bucket cannot be read, or is damaged. Check its server, or bring it back.")
        }
    }

    /// An object that keeps failing while the server answers counts as damaged.
    private func stored(_ name: String) async throws(HoldfastError) -> ByteBuffer? {
        let bytesMax = BackupLimits.largeBytesMax
        guard let server = vault.store as? S3Store else { return try await vault.get(name, bytesMax: bytesMax) }
        do throws(Refusal) {
            return try await server.examine(name, onlyByte: nil, bytesMax: bytesMax)?.bytes
        } catch {
            throw HoldfastError(error)
        }
    }

    package func put(_ document: [UInt8], at name: String) async throws(HoldfastError) {
        let bytes = try await vault.encrypted(vault.sealed(ByteBuffer(bytes: document), as: name))
        try await vault.putUntilAnswered(name, bytes, replacing: true)
    }

    package func keyedHash(_ bytes: [UInt8]) -> UInt64 { UInt64(vault.keyedName(of: bytes, count: 16), radix: 16) ?? 0 }

    /// The `keyedHash` of the chunk of a listed object.
    package func tag(inName name: String) -> UInt64 {
        UInt64(name.dropFirst("chunks/".count + 16).prefix(16), radix: 16) ?? 0
    }

    /// Whether the key opens what the place holds; nil if it holds no records and no chunks.
    package func fitsKey() async throws(HoldfastError) -> Bool? {
        var fits: Bool?
        // A whole listing of the chunks may be too long, so it comes last.
        for prefix in ["versions/", "chunks/00", "chunks/"] {
            let objects = try await vault.list(prefix).filter { !$0.isArchived }.sorted { $0.bytes < $1.bytes }
            for object in objects.prefix(Self.keyTries) {
                do throws(HoldfastError) {
                    if try await vault.download(object.name, bytesMax: BackupLimits.largeBytesMax) != nil {
                        return true
                    }
                } catch {
                    guard error.code == .corrupted else { throw error }
                    fits = false
                }
            }
            // Damaged records do not prove that the key is wrong, so the chunks are tried too.
            if objects.count >= Self.keyTries, prefix != "versions/" { break }
        }
        return fits
    }

    /// Whether the place is a repository of backups.
    package var holdsBackups: Bool {
        get async throws(HoldfastError) { try await !vault.list(RepositoryHead.name).isEmpty }
    }
}
