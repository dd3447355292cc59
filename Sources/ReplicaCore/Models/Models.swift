/// A published model version, as the rows hold it.
package struct StoredVersion: Sendable, Hashable {
    package var name: String
    package var version: String
    package var record: ModelRecord
    /// The revision that published it with its present upload.
    package var publishedRevision: UInt64
    /// The revision of the last change of its state.
    package var modRevision: UInt64
    /// The time of that revision.
    package var modTime: UInt64

    package init(
        name: String, version: String, record: ModelRecord, publishedRevision: UInt64, modRevision: UInt64,
        modTime: UInt64 = 0
    ) {
        self.name = name
        self.version = version
        self.record = record
        self.publishedRevision = publishedRevision
        self.modRevision = modRevision
        self.modTime = modTime
    }

    /// Who has made it, and how.
    package var origin: VersionOrigin {
        record.origin
            ?? VersionOrigin(name: name, version: version, labels: record.notes.labels, isRetired: record.isRetired)
    }

    /// Whether every member must have its chunks.
    package func isKept(at point: ReadPoint) -> Bool { record.state != .freed || modRevision > point.freedFloor }
}

/// The value of a model version's system row.
package struct ModelRecord: Sendable, Hashable {
    /// ```
    ///  published ─▶ deleted ◀─▶ undeleted        each of these ─▶ freed ─▶ published, by an import
    /// ```
    package enum State: UInt8, Sendable, Hashable, CaseIterable {
        case published = 0
        /// Hidden. Every member keeps its chunks, as for a visible version.
        case deleted = 1
        /// Visible again. A state of its own, so that nobody takes its revision for the one that brought the chunks.
        case undeleted = 2
        /// Hidden. Its chunks may go once `AppliedState.freedFloor` has reached this revision.
        case freed = 3
    }

    /// The root chunk of the manifest.
    package var root: ChunkID
    /// Bytes of its files.
    package var bytes: UInt64
    /// Chunks of its files, as the manifest counts them.
    package var chunks: UInt64
    package var files: UInt64
    /// The upload that brought it; its chunk list stays under this name and number.
    package var upload: UploadID
    package var uploadNumber: UInt64
    /// When it was published: milliseconds since 1970, by the leader's clock.
    package var time: UInt64
    package var state: State
    package var notes: VersionNotes
    package var marks: FileMarks
    /// Nil in format 1. Ask `StoredVersion.origin`.
    package var origin: VersionOrigin?
    /// The revision that has published it again after it was freed; 0 if none has.
    package var returnedAt: UInt64 = 0

    /// Whether the version is hidden.
    package var isDeleted: Bool { state == .deleted || state == .freed }

    /// Whether `latest` passes over the version. Nothing else depends on it.
    package var isRetired: Bool { marks.isRetired }

    /// Retires a visible version. Its state then says that this revision did not bring the chunks.
    mutating func retire() { (state, marks.isRetired) = (.undeleted, true) }

    package init(
        root: ChunkID,
        bytes: UInt64,
        chunks: UInt64,
        files: UInt64,
        upload: UploadID,
        uploadNumber: UInt64,
        time: UInt64,
        state: State = .published,
        notes: VersionNotes = VersionNotes(),
        marks: FileMarks = FileMarks()
    ) {
        self.root = root
        self.bytes = bytes
        self.chunks = chunks
        self.files = files
        self.upload = upload
        self.uploadNumber = uploadNumber
        self.time = time
        self.state = state
        self.notes = notes
        self.marks = marks
    }
}

/// An open upload as callers see it.
package struct UploadInfo: Sendable, Hashable {
    package var id: UploadID
    /// Tells this upload from any other that ever bore the same ID on this cluster.
    package var number: UInt64
    package var name: String
    /// The version it is bound to, or nil for the next whole number.
    package var version: String?
    /// Milliseconds since 1970, by the leaders' clocks.
    package var begun: UInt64
    package var lastActive: UInt64
    /// Chunk IDs named so far.
    package var count: UInt64
    /// Ordinals 0..<prefix are all named; `count` equals it when there is no gap.
    package var prefix: UInt64
    /// The token that began it; nil for an owner or a member.
    package var owner: TokenID?
    /// The size of the files, as the client says.
    package var statedBytes: UInt64 = 0
    /// The bytes of the chunks that the token has sent; after the publish, those of all chunks.
    package var storedBytes: UInt64 = 0
    /// Set if the upload is sealed. The encoded form leaves it out.
    package var part: Part?

    package init(
        id: UploadID,
        number: UInt64,
        name: String,
        version: String?,
        begun: UInt64,
        lastActive: UInt64,
        count: UInt64,
        prefix: UInt64
    ) {
        self.id = id
        self.number = number
        self.name = name
        self.version = version
        self.begun = begun
        self.lastActive = lastActive
        self.count = count
        self.prefix = prefix
    }
}

/// How far a node holds every byte.
package struct Completeness: Sendable, Hashable {
    package var node: UInt64
    package var incarnation: Incarnation
    /// It holds all that revisions through this one name.
    package var through: UInt64

    package init(node: UInt64, incarnation: Incarnation, through: UInt64) {
        self.node = node
        self.incarnation = incarnation
        self.through = through
    }
}
