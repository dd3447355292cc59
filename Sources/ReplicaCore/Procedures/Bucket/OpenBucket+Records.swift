// These functions name, read and write the records of versions in the bucket.
extension OpenBucket {
    /// The same in every cluster that has this version.
    func key(of version: StoredVersion) -> UInt64 {
        keyedHash(version.recordKeyBytes)
    }

    /// What the names of a chunk's objects show of the chunk.
    func tag(of chunk: ChunkID) -> UInt64 { keyedHash(chunk.bytes) }

    /// The names of the records of one key or of all, the newest last.
    package func records(of key: UInt64? = nil) async throws(Refusal) -> [UInt64: [RecordedVersion.Entry]] {
        let names = try await names(below: RecordedVersion.Entry.folder + (key.map(BucketHold.label) ?? ""))
        return RecordedVersion.Entry.grouped(names)
    }

    /// Nil if it is missing. Throws `corrupted` if it is damaged.
    func read<Document: Coded>(_ type: Document.Type, at name: String) async throws(Refusal) -> Document? {
        guard let bytes = try await document(at: name) else { return nil }
        do throws(DecodeError) {
            return try Document(decoding: bytes)
        } catch {
            throw Refusal(.corrupted, "This release cannot read \(name) in the bucket.")
        }
    }

    /// Writes a record and reads it back. Returns false if another task has replaced it already.
    func putRecord(_ document: [UInt8], as entry: RecordedVersion.Entry) async throws(Refusal) -> Bool {
        try await put(document, at: entry.name)
        if try await soundRecord(entry) != nil { return true }
        if try await records(of: entry.key)[entry.key]?.contains(where: { $0 > entry }) == true { return false }
        throw .writeLost
    }

    /// This record, or the one by which its owner has replaced it. Nil if that is missing or damaged.
    func newestRecord(from entry: RecordedVersion.Entry) async throws(Refusal) -> (
        entry: RecordedVersion.Entry, content: RecordedVersion
    )? {
        if let content = try await soundRecord(entry) { return (entry, content) }
        guard let newer = try await records(of: entry.key)[entry.key]?.last, newer > entry else { return nil }
        return try await newestRecord(from: newer)
    }

    /// Nil if it is missing or damaged.
    func soundRecord(_ entry: RecordedVersion.Entry) async throws(Refusal) -> RecordedVersion? {
        do throws(Refusal) {
            return try await read(RecordedVersion.self, at: entry.name)
        } catch {
            guard error.code == .corrupted else { throw error }
            return nil
        }
    }
}
