internal import Primitives
internal import CHoldfast
package import HoldfastBase
package import NIOCore
package import ObjectStores
internal import ReplicaCore
internal import Synchronization

/// A store with the key of its repository. Everything that is written or read goes through here.
///
/// Invariants:
/// 1. With a key, everything but the object `repository` is encrypted, and no name tells which bytes an object has.
/// 2. A document ends with a seal over its name and its bytes, so nobody without the key can write or move one.
/// 3. No object is sent twice under the same stored name: a late first attempt could outlive a sweep.
package final class Vault: Sendable {
    /// The pauses between so many attempts last about eight seconds.
    private static let writesMax = 10
    /// About two minutes, for a server that has taken other writes and answers with a status such as 500.
    private static let busyWritesMax = 40

    package let store: any ObjectStore
    package let threads: BackupThreads
    private let key: AgeKey?
    private let nameKey: [UInt8]
    private let sealKey: [UInt8]
    private let attempts = Atomic<UInt64>(0)
    private let sent = Atomic<UInt64>(0)
    /// How many hex digits the parts of `objects/` need, so that the store lists each of them.
    private let splitDigits = Atomic(0)

    /// Without a key nothing is encrypted, and seals only find damage.
    package init(_ store: any ObjectStore, key: AgeKey?, threads: BackupThreads) {
        (self.store, self.key, self.threads) = (store, key, threads)
        nameKey = key?.derived("holdfast backup names") ?? []
        sealKey = key?.derived("holdfast backup seals") ?? []
    }

    var isEncrypted: Bool { key != nil }

    /// The bytes that the store has taken.
    package var sentBytes: UInt64 { sent.load(ordering: .relaxed) }

    /// The name that a run gives to an object with these bytes. Keeps (1).
    func name(of hash: Digest, in run: String) -> String {
        "objects/" + Hex.encode((isEncrypted ? HMAC.sha256(key: nameKey, hash.bytes) : hash).bytes.prefix(16)) + "-"
            + run
    }

    /// Hex digits for a name, from which nobody without the key can tell the bytes.
    func keyedName(of bytes: [UInt8], count: Int) -> String {
        Hex.encode(HMAC.sha256(key: nameKey, bytes).bytes.prefix(count / 2))
    }

    /// The name with a short seal at its end. What the name of a piece says is believed before anybody reads the piece.
    func sealed(name: String) -> String { name + HMAC.sha256(key: sealKey, Array(name.utf8)).hex.prefix(16) }

    func isSealed(name: String) -> Bool { sealed(name: String(name.dropLast(16))) == name }

    // MARK: The store

    package func list(_ prefix: String) async throws(HoldfastError) -> [StoredObject] {
        try await asking { () throws(Refusal) in try await store.list(prefix) }.map(Self.believable)
    }

    /// Callers add the sizes up, and a store may state any size.
    private static func believable(_ object: StoredObject) -> StoredObject {
        var object = object
        object.bytes = min(object.bytes, 1 << 40)
        return object
    }

    /// Adds each object of a folder to a value, and keeps no listing.
    ///
    /// A store lists only so many names at once. The names in `objects/` go on with hex digits, so they can be split.
    func reduce<Value: Sendable>(
        _ folder: String, into first: Value, _ add: @escaping @Sendable (inout Value, StoredObject) -> Void
    ) async throws(HoldfastError) -> Value {
        try await asking { () async throws(Refusal) -> Value in
            while true {
                let value = Mutex(first)
                let digits = folder == "objects/" ? splitDigits.load(ordering: .relaxed) : 0
                do throws(Refusal) {
                    for part in 0..<(1 << (4 * digits)) {
                        try await store.list(folder + Hex.encode([UInt8(part)]).suffix(digits)) { object in
                            value.withLock { add(&$0, Self.believable(object)) }
                        }
                    }
                    return value.withLock { $0 }
                } catch {
                    guard error.isTooManyObjects, folder == "objects/", digits < 2 else { throw error }
                    splitDigits.store(digits + 1, ordering: .relaxed)
                }
            }
        }
    }

    /// The names in a folder, without the folder. Another repository or a cluster's models may lie at or below it, and
    /// no sweep may see their objects.
    func names(in folder: String) async throws(HoldfastError) -> [String] {
        try await list(folder).map { String($0.name.dropFirst(folder.count)) }
            .filter { !$0.contains("/") && $0 != RepositoryHead.name }
    }

    package func get(_ name: String, bytesMax: Int) async throws(HoldfastError) -> ByteBuffer? {
        try await asking { () throws(Refusal) in try await store.get(name, bytesMax: bytesMax) }
    }

    func put(_ name: String, _ bytes: ByteBuffer, replacing: Bool = false) async throws(HoldfastError) {
        func write() async throws(HoldfastError) {
            try await asking { () throws(Refusal) in try await store.put(name, bytes, replacing: replacing) }
        }
        // A directory may be on the node's own disk.
        if store is DirectoryStore { try await threads.givingWay(write) } else { try await write() }
        sent.add(UInt64(bytes.readableBytes), ordering: .relaxed)
    }

    package func delete(_ names: [String]) async throws(HoldfastError) {
        guard !names.isEmpty else { return }
        try await asking { () throws(Refusal) in try await store.delete(names) }
    }

    /// Stores bytes whose late arrival can harm nobody, and so tries again under the same name if no answer comes.
    func putUntilAnswered(_ name: String, _ bytes: ByteBuffer, replacing: Bool = false) async throws(HoldfastError) {
        var isRepeated = false
        try await untilAnswered { () throws(HoldfastError) in
            defer { isRepeated = true }
            do throws(HoldfastError) {
                try await put(name, bytes, replacing: replacing)
            } catch {
                guard isRepeated, error.code == .alreadyExists else { throw error }
            }
        }
    }

    /// Calls `write` again while the store gives it no clear answer, with growing pauses.
    package func untilAnswered<Value>(
        _ write: () async throws(HoldfastError) -> Value
    ) async throws(HoldfastError) -> Value {
        var (tries, pause) = (0, RetryPause())
        while true {
            do throws(HoldfastError) {
                return try await write()
            } catch {
                tries += 1
                guard error.code == .outcomeUnknown else { throw error }
                let isBusy = sentBytes > 0 && (store as? S3Store)?.wasBusy == true
                guard tries < (isBusy ? Self.busyWritesMax : Self.writesMax) else {
                    throw HoldfastError(.unavailable, error.message)
                }
                await pause.wait()
            }
        }
    }

    /// Whether the last write and the store's settings both say that it keeps what is deleted or overwritten.
    func hidesDeletions() async throws(HoldfastError) -> Bool {
        guard let server = store as? S3Store, server.namesVersions else { return false }
        return try await asking { () throws(Refusal) in try await server.mayHaveOldVersions() }
    }

    /// What to add to a message about a repository that is gone or damaged.
    package var wayBack: String {
        store is S3Store ? " If the bucket keeps versions, add as-of=TIME to the URL to read it as it was before." : ""
    }

    /// Throws if the store is a directory to which this process may not write.
    package func requireWritable() async throws(HoldfastError) {
        try await asking { () throws(Refusal) in try await (store as? DirectoryStore)?.requireWritable() }
    }

    /// Makes the directory of a store that is one.
    package func makeRoot() async throws(HoldfastError) {
        try await asking { () throws(Refusal) in try await (store as? DirectoryStore)?.makeRoot() }
    }

    /// Removes the temporary files that crashed writers have left in a directory.
    func removeLeftovers() async throws(HoldfastError) {
        try await asking { () throws(Refusal) in
            try await (store as? DirectoryStore)?.removeLeftovers(olderThanSeconds: 86_400)
        }
    }

    func asking<Value>(_ body: () async throws(Refusal) -> Value) async throws(HoldfastError) -> Value {
        if Task.isCancelled { throw HoldfastError(wrapping: CancellationError()) }
        do throws(Refusal) {
            return try await body()
        } catch {
            throw HoldfastError(error)
        }
    }

    // MARK: Objects

    /// Stores an object, and tries again under another stored name if no answer comes. Keeps (3).
    @discardableResult
    func upload(_ plain: ByteBuffer, as name: String) async throws(HoldfastError) -> StoredCopy? {
        let bytes = try await encrypted(plain)
        return try await untilAnswered { () throws(HoldfastError) in
            let stored = "\(name).\(attempts.add(1, ordering: .relaxed).oldValue).\(bytes.readableBytes)"
            try await put(stored, bytes)
            return StoredCopy(stored, bytes: UInt64(bytes.readableBytes))
        }
    }

    /// The bytes of an object, decrypted; nil if there is none. Throws `corrupted` if the key does not open it.
    func download(_ storedName: String, bytesMax: Int) async throws(HoldfastError) -> ByteBuffer? {
        guard let bytes = try await get(storedName, bytesMax: bytesMax) else { return nil }
        return try await decrypted(bytes)
    }

    func decrypted(_ bytes: ByteBuffer) async throws(HoldfastError) -> ByteBuffer {
        guard let key else { return bytes }
        return try await threads.run { try key.decrypt(bytes) }
    }

    func encrypted(_ plain: ByteBuffer) async throws(HoldfastError) -> ByteBuffer {
        guard let key else { return plain }
        return try await threads.run { try key.encrypt(plain) }
    }

    // MARK: Documents

    /// Writes a document once, and reads it back. Throws `outcomeUnknown` if the store does not have it then.
    package func write(_ document: some Encodable, at name: String, replacing: Bool = false) async throws(HoldfastError)
    {
        let bytes = try await encrypted(sealed(try JSONForm.encode(document), as: name))
        try await put(name, bytes, replacing: replacing)
        guard try await get(name, bytesMax: BackupLimits.largeBytesMax) == bytes else {
            throw HoldfastError(
                .outcomeUnknown, "The repository confirmed \(name), but did not keep it. Check its server or disk.")
        }
    }

    /// Reads a document; nil if there is none. Throws `corrupted` if it is wrong every time that it is read.
    package func read<Document: Decodable>(
        _ type: Document.Type, at name: String, bytesMax: Int = BackupLimits.smallBytesMax
    ) async throws(HoldfastError) -> Document? {
        for _ in 0..<BackupLimits.triesMax {
            do throws(HoldfastError) {
                guard let bytes = try await download(name, bytesMax: bytesMax) else { return nil }
                return try Self.decode(type, from: try unsealed(bytes, as: name))
            } catch {
                guard error.code == .corrupted else { throw error }
            }
        }
        throw Self.damaged(name)
    }

    /// Reads a document that a listing has shown; nil only if a new listing lacks it, because a 404 may be false.
    func readListed<Document: Decodable>(
        _ type: Document.Type, at name: String, bytesMax: Int = BackupLimits.smallBytesMax,
        failing code: HoldfastError.Code = .unavailable
    ) async throws(HoldfastError) -> Document? {
        for _ in 0..<BackupLimits.triesMax {
            if let document = try await read(type, at: name, bytesMax: bytesMax) { return document }
            guard try await list(name).contains(where: { $0.name == name }) else { return nil }
        }
        throw Self.withheld(name, code)
    }

    static func withheld(_ name: String, _ code: HoldfastError.Code = .unavailable) -> HoldfastError {
        HoldfastError(
            code,
            "The repository lists \(name), but does not give it whole. Check its server, and try again. If it is lost for "
                + "good, delete it there.")
    }

    /// Reads JSON that only a holder of the key can have written.
    package static func decode<Document: Decodable>(_ type: Document.Type, from body: ByteBuffer) throws(HoldfastError)
        -> Document
    {
        do throws(JSONForm.Fault) {
            return try JSONForm.decode(type, from: body)
        } catch {
            throw HoldfastError(.corrupted, "A document in the repository cannot be read: \(error).")
        }
    }

    /// The body, and a line with its seal. Keeps (2).
    func sealed(_ body: ByteBuffer, as name: String) -> ByteBuffer {
        var bytes = body
        bytes.writeBytes(seal(of: body, as: name))
        return bytes
    }

    /// The body of sealed bytes; throws `corrupted` if the seal does not fit.
    func unsealed(_ bytes: ByteBuffer, as name: String) throws(HoldfastError) -> ByteBuffer {
        var rest = bytes
        guard rest.readableBytes >= 66, let body = rest.readSlice(length: rest.readableBytes - 66),
            chf_same_secret(Array(buffer: rest), seal(of: body, as: name), 66) == 1
        else { throw Self.damaged(name) }
        return body
    }

    private func seal(of body: ByteBuffer, as name: String) -> [UInt8] {
        Array("\n\(HMAC.sha256(key: sealKey, Array("\(name)\n".utf8) + Array(buffer: body)).hex)\n".utf8)
    }

    package static func damaged(_ name: String) -> HoldfastError {
        HoldfastError(.corrupted, "The object \(name) in the repository is damaged.")
    }
}
