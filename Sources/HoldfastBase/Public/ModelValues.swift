package import ReplicaCore

/// A model's name and, unless the newest is meant, its version: `org/name@3`.
public struct ModelReference: Sendable, Hashable, CustomStringConvertible {
    /// `[A-Za-z0-9][A-Za-z0-9._-]*`, optionally with one `org/` before it, at most 96 bytes.
    public var name: String
    /// A version, an alias or a tag. Nil is the same as `latest`, which names the last push.
    public var version: String?

    /// A reference by parts; checked when it is used.
    public init(name: String, version: String? = nil) {
        self.name = name
        self.version = version
    }

    /// Parses `NAME`, `NAME@VERSION` or `NAME:VERSION`; throws `invalidArgument` for anything else.
    public init(parsing text: String) throws(HoldfastError) {
        let parts = text.split(maxSplits: 1, omittingEmptySubsequences: false) { $0 == "@" || $0 == ":" }
        guard let first = parts.first, !first.isEmpty, parts.count == 1 || !parts[1].isEmpty else {
            throw HoldfastError(.invalidArgument, "'\(text)' does not name a model. Write NAME or NAME@VERSION.")
        }
        name = String(first)
        version = parts.count == 2 ? String(parts[1]) : nil
    }

    /// `name` or `name@version`.
    public var description: String { version.map { "\(name)@\($0)" } ?? name }
}

/// One published version of a model.
public struct ModelVersion: Codable, Sendable, Hashable {
    /// The model's name.
    public var name: String
    /// Its version.
    public var version: String
    /// The aliases that name it, without `latest`.
    public var aliases: [String] = []
    /// `tags`, and the refs by which followers serve it although a Hub commit has moved them on. Nil for none.
    package var tagNames, servedAs: [String]?
    /// `isLatest`.
    package var hasLatest: Bool?
    /// `origin`. Nil for a version of an earlier release.
    package var recordedOrigin: VersionOrigin?
    /// What its author said about it; empty for nothing.
    public var message = ""
    /// Its labels. They never change.
    public var labels: [String: String] = [:]
    /// Bytes of its files that no other version had when it was published.
    public var newBytes: UInt64 = 0
    /// The ID of the upload that made it.
    package var upload: String?
    /// The encoded `FileMarks`, and whether a policy says that code needs no mark.
    package var marks: Base64?
    package var allowsCode: Bool?
    /// True if the next rollback of an alias returns to it.
    package var isRollbackTarget: Bool?
    /// Those signers of today's policies who have signed it. Nil in lists, and if no policy names a signer.
    public var signers: [String]?
    /// The SHA-256, in hex, of the manifest's root chunk: equal roots are equal models.
    public var root: String
    /// The revision at which it was published.
    public var revision: Revision
    /// The bytes of all its files.
    public var bytes: UInt64
    /// How many files it has.
    public var files: Int
    /// How many chunks hold them, the manifest's own included.
    public var chunks: Int
    /// When it was published, in milliseconds since 1970, by the leader's clock.
    public var publishedMilliseconds: UInt64
    /// Whether it is deleted.
    public var isDeleted = false
    /// Until when a deleted version can be undeleted, in milliseconds since 1970. Nil for all others.
    public var freedAfterMilliseconds: UInt64?
    /// For a retired version, the revision of its last change: the retirement, or a later deletion or undelete.
    /// Only clients of release 0.3.0 read it.
    package var retiredRevision: Revision?
    /// The revision of its deletion, while that can be undone. Only clients of release 0.3.0 read it.
    package var deletedRevision: Revision?

    /// Names exactly this version.
    public var reference: ModelReference { ModelReference(name: name, version: version) }

    /// A version as a test or a gateway builds it.
    public init(
        name: String, version: String, root: String, revision: Revision, bytes: UInt64, files: Int, chunks: Int,
        publishedMilliseconds: UInt64
    ) {
        self.name = name
        self.version = version
        self.root = root
        self.revision = revision
        self.bytes = bytes
        self.files = files
        self.chunks = chunks
        self.publishedMilliseconds = publishedMilliseconds
    }
}

/// One file of a model.
public struct ModelFile: Sendable, Hashable {
    /// The path below the model's directory, with `/` between its parts.
    public var path: String
    /// Its length.
    public var bytes: UInt64
    /// The SHA-256 of its content, in hex.
    public var sha256: String
    /// What its bytes are, whatever its name.
    public var content = FileContent.unknown
    /// Whether loading it runs code or may run code, unless a policy allows that. Ask this before you load it.
    public var isMarked = false

    /// A file as a test or a gateway builds it.
    public init(path: String, bytes: UInt64, sha256: String) {
        self.path = path
        self.bytes = bytes
        self.sha256 = sha256
    }
}

/// One tensor of a model's safetensors or GGUF files.
public struct TensorInfo: Sendable, Hashable {
    /// Its name in the file's header.
    public var name: String
    /// The element type as its format names it: `F32`, `BF16`, `Q4_K`, …
    public var dtype: String
    /// The lengths of its dimensions; empty for a scalar.
    public var shape: [UInt64]
    /// The length of its data.
    public var bytes: UInt64
    /// The file it stands in.
    public var file: String

    /// A tensor as a test or a gateway builds it.
    public init(name: String, dtype: String, shape: [UInt64], bytes: UInt64, file: String) {
        self.name = name
        self.dtype = dtype
        self.shape = shape
        self.bytes = bytes
        self.file = file
    }
}

/// What a push published.
public struct PushResult: Sendable, Hashable {
    /// The version that is now visible.
    public var model: ModelVersion
    /// Bytes that had to be sent; the rest was there already.
    public var newBytes: UInt64
    /// The upload's ID, 32 hex digits.
    public var upload: String
    /// What the push has left out, and what it has found wrong with the files.
    public var warnings: [PushWarning] = []
    /// If `isUnchanged`, the bytes of that version that the node had lost and now has again.
    public var mendedBytes: UInt64 = 0
    /// The bytes of chunks that have really crossed to the cluster. On a slow line, they are packed.
    public var wireBytes: UInt64 = 0

    /// Whether no version was made, because `model` had this content already.
    public var isUnchanged: Bool { (model.upload ?? upload) != upload }

    /// A result as a test builds it.
    public init(model: ModelVersion, newBytes: UInt64, upload: String) {
        self.model = model
        self.newBytes = newBytes
        self.upload = upload
    }
}

/// What a pull or a verification read.
public struct PullResult: Sendable, Hashable {
    /// The version that was read.
    public var model: ModelVersion
    /// Its files, every one checked against its hash.
    public var files: [ModelFile]
    /// The paths that a pull wrote; the other files were there already.
    public var written: [String]
    /// The paths of earlier pulls that this pull removed.
    public var removed: [String]
    /// The bytes of chunks that have really crossed from the cluster: raw, packed, or as differences.
    public var wireBytes: UInt64 = 0

    /// A result as a test builds it.
    public init(model: ModelVersion, files: [ModelFile], written: [String] = [], removed: [String] = []) {
        self.model = model
        self.files = files
        self.written = written
        self.removed = removed
    }
}

/// How far a push, a pull or a verification is.
public struct TransferProgress: Sendable, Hashable {
    /// What a transfer is busy with.
    public enum Phase: Sendable, Hashable {
        /// It reads local files to find out what must be moved. The count of bytes begins again after this phase.
        case comparing
        /// It sends or fetches bytes.
        case moving
        /// A push has sent everything, and waits until a majority of the nodes has stored it.
        case publishing
        /// A pull has fetched everything, and puts the files in place.
        case placing
    }

    /// Bytes done, of files; bytes that were there already count at once.
    public var doneBytes: UInt64
    /// Bytes of all files.
    public var totalBytes: UInt64
    /// The part of `doneBytes` that was there already and was not moved.
    public var presentBytes: UInt64
    /// What the transfer is busy with.
    public var phase: Phase
    /// Whether a pull waits for another pull into the same directory.
    public var isWaiting = false

    /// Progress of so many bytes.
    public init(doneBytes: UInt64, totalBytes: UInt64, presentBytes: UInt64 = 0, phase: Phase = .moving) {
        self.doneBytes = doneBytes
        self.totalBytes = totalBytes
        self.presentBytes = presentBytes
        self.phase = phase
    }
}

/// An upload that has begun and is neither published nor aborted.
public struct UploadStatus: Codable, Sendable, Hashable {
    /// Its ID, 32 hex digits.
    public var upload: String
    /// The model it is for.
    public var name: String
    /// The version asked for, or nil for the next number.
    public var version: String?
    /// Chunks named so far.
    public var chunks: Int
    /// When it was last added to, in milliseconds since 1970, by the leader's clock.
    public var touchedMilliseconds: UInt64

    /// A status as a test builds it.
    public init(upload: String, name: String, version: String?, chunks: Int, touchedMilliseconds: UInt64) {
        self.upload = upload
        self.name = name
        self.version = version
        self.chunks = chunks
        self.touchedMilliseconds = touchedMilliseconds
    }
}
