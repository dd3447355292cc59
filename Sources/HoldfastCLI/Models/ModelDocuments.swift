internal import Foundation
internal import Holdfast

/// The last line of `model push --json`.
struct PublishedDocument: Encodable {
    let event = "published"
    var name: String
    var version: String
    var root: String
    var revision: Revision
    var bytes: UInt64
    var newBytes: UInt64
    var wireBytes: UInt64
    var unchanged: Bool
    var upload: String
    var incomplete: String?
    /// What `--keep` has deleted.
    var deleted: DeletionDocument?

    init(_ result: PushResult) {
        name = result.model.name
        version = result.model.version
        root = result.model.root
        revision = result.model.revision
        bytes = result.model.bytes
        newBytes = result.newBytes
        wireBytes = result.wireBytes
        unchanged = result.isUnchanged
        upload = result.upload
        incomplete = result.model.incomplete
    }
}

/// A file of a model.
struct FileDocument: Encodable {
    var path: String
    var bytes: UInt64
    var sha256: String
    var content: String
    var marked: Bool

    init(_ file: ModelFile) {
        path = file.path
        bytes = file.bytes
        sha256 = file.sha256
        content = file.content.rawValue
        marked = file.isMarked
    }
}

/// The document of `model pull --json` and `model verify --json`.
struct PulledDocument: Encodable {
    var name: String
    var version: String
    var files: [FileDocument]
    /// Only a pull has these four.
    var directory: String?
    var removed: [String]?
    var fetchedBytes: UInt64?
    var wireBytes: UInt64?
    var signers: [String]?

    init(_ result: PullResult, directory: String? = nil, fetchedBytes: UInt64? = nil) {
        self.fetchedBytes = fetchedBytes
        wireBytes = fetchedBytes == nil ? nil : result.wireBytes
        self.directory = directory
        signers = result.model.signers
        removed = directory == nil ? nil : result.removed
        name = result.model.name
        version = result.model.version
        files = result.files.map { FileDocument($0) }
    }
}

/// A version of a model, in lists.
struct VersionDocument: Encodable {
    var name: String
    var version: String
    var aliases: [String]
    var tags: [String]
    var author: String?
    var message: String
    var labels: [String: String]
    var root: String
    var revision: Revision
    var bytes: UInt64
    var newBytes: UInt64
    var files: Int
    var chunks: Int
    var publishedMilliseconds: UInt64
    var retired: Bool
    var incomplete: String?
    var freedAfterMilliseconds: UInt64?
    var signers: [String]?
    var ownBytes: UInt64?

    init(_ model: ModelVersion, ownBytes: UInt64? = nil) {
        name = model.name
        version = model.version
        aliases = model.aliases
        tags = model.tags
        author = model.author
        message = model.message
        labels = model.labels
        signers = model.signers
        newBytes = model.newBytes
        root = model.root
        revision = model.revision
        bytes = model.bytes
        files = model.files
        chunks = model.chunks
        publishedMilliseconds = model.publishedMilliseconds
        retired = model.retired
        incomplete = model.incomplete
        freedAfterMilliseconds = model.freedAfterMilliseconds
        self.ownBytes = ownBytes
    }
}

/// A tensor, in lists.
struct TensorDocument: Encodable {
    var name: String
    var dtype: String
    var shape: [UInt64]
    var bytes: UInt64
    var file: String

    init(_ tensor: TensorInfo) {
        name = tensor.name
        dtype = tensor.dtype
        shape = tensor.shape
        bytes = tensor.bytes
        file = tensor.file
    }
}

/// The document of `model show --json`.
struct ModelDocument: Encodable {
    var name: String
    var version: String
    var aliases: [String]
    var tags: [String]
    var author: String?
    var message: String
    var labels: [String: String]
    var root: String
    var revision: Revision
    var bytes: UInt64
    var newBytes: UInt64
    var chunks: Int
    var publishedMilliseconds: UInt64
    var retired: Bool
    var incomplete: String?
    var ownBytes: UInt64?
    var files: [FileDocument]
    var tensors: Int
    var signers: [String]?
    var copies: VersionCopies?

    init(_ model: Model, ownBytes: UInt64?, copies: VersionCopies?) {
        self.copies = copies
        let version = model.version
        name = version.name
        self.version = version.version
        aliases = version.aliases
        tags = version.tags
        author = version.author
        message = version.message
        labels = version.labels
        signers = version.signers
        newBytes = version.newBytes
        root = version.root
        revision = version.revision
        bytes = version.bytes
        chunks = version.chunks
        publishedMilliseconds = version.publishedMilliseconds
        retired = version.retired
        incomplete = version.incomplete
        self.ownBytes = ownBytes
        files = model.files.map { FileDocument($0) }
        tensors = model.tensors.count
    }
}

/// An upload that is open, in lists.
struct UploadDocument: Encodable {
    var upload: String
    var name: String
    var version: String?
    var chunks: Int
    var touchedMilliseconds: UInt64

    init(_ status: UploadStatus) {
        upload = status.upload
        name = status.name
        version = status.version
        chunks = status.chunks
        touchedMilliseconds = status.touchedMilliseconds
    }
}

extension Units {
    /// The end of a line about a transfer, if clearly fewer bytes have crossed than it has moved.
    static func saving(wireBytes: UInt64, of bytes: UInt64) -> String {
        wireBytes < bytes - bytes / 32 ? ", \(Units.bytes(wireBytes)) on the wire" : ""
    }
}
