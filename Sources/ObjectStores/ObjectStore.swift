package import NIOCore
package import ReplicaCore

/// A place that keeps whole objects under names: a directory, an S3 bucket, or one file.
///
/// A name is made of letters, digits, `.`, `_` and `-`, with `/` between its parts. A store may lie, so its callers
/// check what they get. Every error is a sentence that says what to do:
///
/// | Code | Meaning |
/// |---|---|
/// | `permissionDenied` | The store refuses these credentials, or this operation. |
/// | `preconditionFailed` | The object is archived. It is not lost, but cannot be read now. |
/// | `resourceExhausted` | The store is full. |
/// | `unavailable` | The store cannot be reached, or the task was cancelled. Nothing has changed. |
/// | `outcomeUnknown` | A write got no clear answer. It may have happened, or may happen later. |
package protocol ObjectStore: Sendable {
    /// All objects whose names begin with `prefix`, also in folders below it, sorted by name.
    func list(_ prefix: String) async throws(Refusal) -> [StoredObject]

    /// The same objects one by one, in any order and on any thread, so that nobody has to keep them all.
    func list(_ prefix: String, each: @escaping @Sendable (StoredObject) -> Void) async throws(Refusal)

    /// The bytes of an object; nil if there is none. Throws `corrupted` if it has more than `bytesMax`.
    func get(_ name: String, bytesMax: Int) async throws(Refusal) -> ByteBuffer?

    /// Stores an object durably, whole or not at all. This is one attempt: a write that may have arrived is never
    /// repeated. Unless `replacing`, it throws `alreadyExists` if the store can tell that the name is taken.
    func put(_ name: String, _ bytes: ByteBuffer, replacing: Bool) async throws(Refusal)

    /// Removes objects, in any order. A name that does not exist is no error.
    func delete(_ names: [String]) async throws(Refusal)

    /// Closes connections and files. The store may be used again, and then opens new ones.
    func close() async
}

extension ObjectStore {
    package func list(_ prefix: String, each: @escaping @Sendable (StoredObject) -> Void) async throws(Refusal) {
        for object in try await list(prefix) { each(object) }
    }
}

/// One line of a listing.
package struct StoredObject: Sendable, Hashable {
    package var name: String
    package var bytes: UInt64
    /// Whether a bucket has moved it to a class from which it must be thawed before anybody can read it.
    package var isArchived = false

    package init(name: String, bytes: UInt64) {
        self.name = name
        self.bytes = bytes
    }
}
