internal import Primitives
package import HoldfastBase
package import NIOCore
package import ObjectStores
package import ReplicaCore

/// The bucket that is the home of a cluster's chunks, with its key. An object has the form of one in a packed backup.
///
/// ```
/// chunks/PART CHUNK.GENERATION.RANDOM   PART and CHUNK are keyed hashes, of 16 and 32 hex digits
/// owners/ERA.RANDOM.PROGRESS.SEAL       empty: a BucketClaim
/// ```
package struct ChunkBucket: Sendable {
    /// If the server denies an object, a reader tries up to this many other objects.
    private static let witnessCount = 3

    package let vault: Vault

    package init(_ vault: Vault) { self.vault = vault }

    /// The bucket at a location. This touches neither disk nor network.
    ///
    /// - Parameters:
    ///   - isAwaited: a client waits for the answers. Otherwise the bucket has the patience of a backup.
    ///   - warn: gets a message if a renewal fails. Without it, the error shows when the credentials expire.
    package init(
        _ location: BackupLocation, isAwaited: Bool = false, warn: @escaping @Sendable (String) -> Void = { _ in }
    ) throws(HoldfastError) {
        do throws(Refusal) {
            let address = try Self.address(location.url)
            let store = location.store(in: address, threads: .normal, isAwaited: isAwaited, warn: warn)
            vault = Vault(store, key: try AgeKey(parsing: location.key ?? ""), threads: .normal)
        } catch {
            throw HoldfastError(error)
        }
    }

    /// Throws unless the URL names a place in an S3 bucket, as it is now.
    package static func address(_ url: String) throws(Refusal) -> S3Address {
        guard url.hasPrefix("s3://"), case .s3(let address) = try StoreAddress(parsing: url) else {
            throw Refusal(
                .invalidArgument, "This is not the address of a bucket. Write s3://BUCKET/PREFIX?endpoint=URL.")
        }
        guard address.isPresent else {
            throw Refusal(.invalidArgument, "Models cannot live in a past state of a bucket. Leave as-of out.")
        }
        return address
    }

    // MARK: Chunks

    package func name(of object: BucketObject) -> String {
        prefix(of: object.chunk) + ".\(Hex.encode(word: object.generation)).\(Hex.encode(word: object.random))"
    }

    /// Puts a chunk, and returns its row once it has read the same bytes back. This is one attempt.
    package func store(_ bytes: ByteBuffer, as object: BucketObject) async throws(HoldfastError) -> BucketRow {
        let stored = try await vault.encrypted(try await vault.packed(bytes))
        try await vault.put(name(of: object), stored)
        do throws(HoldfastError) {
            return try await row(of: object)
        } catch {
            guard error.code == .notFound else { throw error }
            throw HoldfastError(.unavailable, "The bucket confirmed a write, but did not keep it. Check its server.")
        }
    }

    /// The raw bytes of an object, checked against its chunk's name.
    ///
    /// - Throws: `notFound` if the object is missing, damaged or archived, or keeps failing while the server answers.
    package func read(_ object: BucketObject) async throws(HoldfastError) -> ByteBuffer {
        try await fetch(object).bytes
    }

    /// Reads an object as `read` does, and returns its row.
    package func row(of object: BucketObject) async throws(HoldfastError) -> BucketRow {
        let (bytes, storedBytes) = try await fetch(object)
        return BucketRow(object, rawBytes: UInt64(bytes.readableBytes), storedBytes: UInt64(storedBytes))
    }

    /// Whether the object has the size that its row says, and gives its last byte. This finds no wrong bit.
    package func isReadable(_ row: BucketRow) async throws(HoldfastError) -> Bool {
        do throws(HoldfastError) {
            let (bytes, size) = try await get(name(of: row.object), onlyByte: max(row.storedBytes, 1) - 1)
            return bytes.readableBytes > 0 && size == row.storedBytes
        } catch {
            guard error.code == .notFound else { throw error }
            return false
        }
    }

    /// Throws unless the server answers a read.
    package func ping() async throws(HoldfastError) {
        try await vault.asking { () throws(Refusal) in try await (vault.store as? S3Store)?.ping(orRead: "owners/") }
    }

    private func fetch(_ object: BucketObject) async throws(HoldfastError) -> (bytes: ByteBuffer, storedBytes: Int) {
        let name = name(of: object)
        let stored = try await get(name).bytes
        do throws(HoldfastError) {
            let plain = try await vault.decrypted(stored)
            if let bytes = await vault.unpacked(plain), await vault.threads.hash(bytes) == object.chunk {
                return (bytes, stored.readableBytes)
            }
        } catch {
            guard error.code == .corrupted else { throw error }
        }
        throw HoldfastError(
            .notFound,
            "The object \(name) in the bucket is damaged, and 'holdfast bucket check --all' finds any others.")
    }

    /// If only this object gets the status 500, the error tells a reader that this may pass.
    private func get(_ name: String, onlyByte offset: UInt64? = nil) async throws(HoldfastError)
        -> (bytes: ByteBuffer, size: UInt64?)
    {
        let (server, bytesMax) = (vault.store as? S3Store, BackupLimits.chunkBytesMax)
        do throws(Refusal) {
            if let server {
                if let found = try await server.examine(name, onlyByte: offset, bytesMax: bytesMax) { return found }
            } else if let bytes = try await vault.store.get(name, bytesMax: bytesMax) {
                return (bytes, UInt64(bytes.readableBytes))
            }
        } catch {
            let isBad =
                error.code == .permissionDenied
                ? await isDeniedAlone(name) : error.code == .preconditionFailed || error.code == .corrupted
            guard isBad else { throw HoldfastError(error) }
            throw HoldfastError(
                .notFound, "The object \(name) in the bucket cannot be read. \(error.message)",
                details: server?.wasBusy == true ? [ChunkFault.bucket: "failing"] : [:])
        }
        throw HoldfastError(.notFound, "The object \(name) in the bucket is missing.")
    }

    /// Whether the server goes on denying an object after it has given another one. Wrong credentials or a disabled key
    /// deny all objects, and then none is lost.
    private func isDeniedAlone(_ name: String) async -> Bool {
        guard let server = vault.store as? S3Store else { return false }
        func peek(_ name: String) async -> Result<Bool, Refusal> {
            do throws(Refusal) {
                return .success(
                    try await server.examine(name, onlyByte: 0, bytesMax: BackupLimits.chunkBytesMax) != nil)
            } catch {
                return .failure(error)
            }
        }
        var others: [StoredObject] = []
        // If this prefix has too few other objects, the bucket is small, so a listing of all chunks is cheap.
        // If a listing fails, the caller reports the denial.
        for prefix in [String(name.prefix("chunks/".count + 16)), "chunks/"] where others.count < Self.witnessCount {
            guard let listed = try? await server.list(prefix) else { return false }
            others = listed.filter { tag(inName: $0.name) != tag(inName: name) && !$0.isArchived }
        }
        for other in others.shuffled().prefix(Self.witnessCount) {
            guard case .success(true) = await peek(other.name) else { continue }
            guard case .failure(let error) = await peek(name) else { return false }
            return error.code == .permissionDenied
        }
        return false
    }

    /// The objects of one part, or of all.
    package func list(_ part: BucketPart?) async throws(HoldfastError) -> [ListedObject] {
        try await list(below: part.map(prefix) ?? "chunks/")
    }

    package func objects(of chunk: ChunkID) async throws(HoldfastError) -> [BucketObject] {
        try await list(below: prefix(of: chunk)).map {
            BucketObject(chunk: chunk, generation: $0.generation, random: $0.random)
        }
    }

    package func list(of chunk: ChunkID) async throws(HoldfastError) -> [ListedObject] {
        try await list(below: prefix(of: chunk))
    }

    /// Names of another form are not ours.
    private func list(below prefix: String) async throws(HoldfastError) -> [ListedObject] {
        try await vault.list(prefix).compactMap { object in
            let words = object.name.dropFirst("chunks/".count).split(separator: ".")
            guard words.map(\.utf8.count) == [48, 16, 16], Hex.decode(words[0]) != nil,
                let generation = UInt64(words[1], radix: 16), let random = UInt64(words[2], radix: 16)
            else { return nil }
            return ListedObject(
                name: object.name, generation: generation, random: random,
                readableBytes: object.isArchived ? nil : object.bytes)
        }
    }

    private func prefix(of part: BucketPart) -> String {
        "chunks/" + vault.keyedName(of: Array("part \(part.number)".utf8), count: 16)
    }

    private func prefix(of chunk: ChunkID) -> String {
        prefix(of: BucketPart(of: chunk)) + vault.keyedName(of: chunk.bytes, count: 32)
    }

    // MARK: Claims

    package func name(of claim: BucketClaim) -> String {
        vault.sealed(
            name: "owners/" + [claim.era, claim.random, claim.progress].map { Hex.encode(word: $0) + "." }.joined())
    }

    /// The claims in the bucket. Throws `unauthenticated` if they were made with another key.
    package func claims() async throws(HoldfastError) -> [BucketClaim] {
        let names = try await claimNames()
        let claims = names.filter(vault.isSealed).compactMap { name -> BucketClaim? in
            let numbers = name.dropFirst("owners/".count).split(separator: ".").compactMap { UInt64($0, radix: 16) }
            return numbers.count == 4 ? BucketClaim(era: numbers[0], random: numbers[1], progress: numbers[2]) : nil
        }
        guard claims.isEmpty, !names.isEmpty else { return claims }
        throw HoldfastError(.unauthenticated, "The objects in the bucket were written with another key.")
    }

    package func put(_ claim: BucketClaim) async throws(HoldfastError) {
        try await vault.putUntilAnswered(name(of: claim), ByteBuffer(), replacing: true)
    }

    /// The name of a claim that was made with another key, if there is one.
    package func foreignClaim() async throws(HoldfastError) -> String? {
        try await claimNames().first { !vault.isSealed(name: $0) }
    }

    private func claimNames() async throws(HoldfastError) -> [String] {
        try await vault.names(in: "owners/").map { "owners/" + $0 }
    }

    /// Call it after the first claim in an empty place. If somebody with another key has come meanwhile, it takes the
    /// claim back and throws. Each writes before it lists, so at least one of the two sees the other.
    package func withdrawIfContested(_ claim: BucketClaim) async throws(HoldfastError) {
        guard try await foreignClaim() != nil else { return }
        try await vault.delete([name(of: claim)])
        throw HoldfastError(
            .alreadyExists,
            "Another cluster is taking this prefix, under another key. Give each cluster its own prefix.")
    }

    /// Whether the place holds a repository of backups, or chunks.
    package var isInUse: Bool {
        get async throws(HoldfastError) {
            if try await !vault.list(RepositoryHead.name).isEmpty { return true }
            return try await !vault.list("chunks/").isEmpty
        }
    }
}
