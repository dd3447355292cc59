internal import Primitives
package import HoldfastBase
internal import NIOCore
package import ReplicaCore

// What lies in a repository. `Docs/Reference/BackupFormat.md` draws it. Times are milliseconds since 1970.

/// The object `repository`. It is never encrypted.
package struct RepositoryHead: Codable, Sendable {
    package static let name = "repository"
    /// The two formats differ only in whether objects are packed.
    static let (rawFormat, packedFormat) = (1, 2)

    var format: Int
    var id: Identifier
    var encrypted: Bool
}

/// `backups/RUN`: written last, and small, because every listing reads it.
package struct BackupManifest: Codable, Sendable, Hashable {
    package var id = ""
    /// One more than that of the owner's backup before it. It orders backups without a clock.
    var number: UInt64 = 0
    package var cluster: String
    package var timeline: Timeline
    var kind = BackupKind.incremental
    /// The backup has every write that was acknowledged before this time.
    package var time: UInt64
    /// The time of its last revision.
    package var lastWrite: UInt64
    /// How long it took.
    package var milliseconds: UInt64 = 0
    package var revision: UInt64
    /// The chain hash after that revision.
    package var hash: Digest
    package var exclude: [String]
    /// The versions that it holds, and the bytes of all objects that it needs.
    var versions = 0
    package var bytes: UInt64 = 0
    package var sentBytes: UInt64 = 0
    package var release = HoldfastVersion.number
    package var contents = ObjectReference(hash: .zero, name: "")
    package var succeeds: Succession?
    /// Where its history has left others behind. Nil in a backup of release 0.1.0, as is the next field.
    var leaps: [Leap]?
    /// `AccessTable.localTokenStates`.
    package var localTokens: [String]?
    /// The ID of an earlier backup of its owner that has another history: one of the two is of a copy.
    var contradicts: String?
    /// The last backups of earlier timelines that the next timeline could not compare with its own history.
    var unconfirmed: [String]?
    /// The versions that were freed since the owner's backup before it. Nil before release 0.3.0, as is the next field.
    var freed: [VersionLife]?
    /// Lost versions that leave the backup complete, such as deleted ones. They have the form of `lacking`.
    package var dropped: [String]?
    package var bucket: Bucket?

    /// The bucket of the cluster's models, and how long it keeps a freed version for a backup that lacks its bytes.
    package struct Bucket: Codable, Sendable, Hashable {
        package var url: String
        package var graceMillisecondsMax: UInt64

        package init(url: String, graceMillisecondsMax: UInt64) {
            (self.url, self.graceMillisecondsMax) = (url, graceMillisecondsMax)
        }
    }

    /// Whether this backup is older than the other one of the same owner.
    package func precedes(_ other: BackupManifest) -> Bool {
        (timeline.epoch, number, time, id) < (other.timeline.epoch, other.number, other.time, other.id)
    }
}

/// The revisions between these two belong to a history that was given up.
struct Leap: Codable, Sendable, Hashable {
    var after: UInt64
    var first: UInt64
}

/// The clusters whose place a restored cluster has taken in a repository, and since when.
package struct Succession: Codable, Sendable, Hashable {
    package var owners: [Lineage]
    var since: UInt64

    package init(owners: [Lineage], since: UInt64) {
        self.owners = owners
        self.since = since
    }
}

/// Names an object, and says which bytes it must have.
package struct ObjectReference: Codable, Sendable, Hashable {
    package var hash: Digest
    /// `objects/CONTENT-RUN`. The stored name adds the attempt and the size.
    package var name: String

    /// The object with the chunks of a version: one line for each.
    static func list(_ references: [ObjectReference]) -> ByteBuffer {
        var list = ByteBuffer()
        for reference in references { list.writeString("\(reference.hash.hex) \(reference.name)\n") }
        return list
    }

    /// Reads such a list.
    static func references(in list: ByteBuffer) throws(HoldfastError) -> [ObjectReference] {
        var references: [ObjectReference] = []
        for line in Array(buffer: list).split(separator: UInt8(ascii: "\n")) {
            guard let hash = Digest(hex: String(decoding: line.prefix(64), as: UTF8.self)) else {
                throw HoldfastError(.corrupted, "A list of chunks in the repository cannot be read.")
            }
            references.append(ObjectReference(hash: hash, name: String(decoding: line.dropFirst(65), as: UTF8.self)))
        }
        return references
    }
}

/// The object that lists everything in one backup.
package struct BackupContents: Codable, Sendable {
    package struct Version: Codable, Sendable {
        /// Both are empty for a version that only an orphan names.
        package var name: String
        package var version: String
        package var aliases: [String]
        /// Releases before 0.4.0 leave these four out. `tags` is nil for none, and `latest` is true or nil.
        package var tags: [String]?
        package var latest: Bool?
        package var origin: VersionOrigin?
        package var time: UInt64?
        package var notes: VersionNotes
        package var deleted: Bool
        /// True if `latest` passes over it. Earlier releases leave this out.
        package var retired: Bool?
        package var root: Digest
        /// The number of its upload.
        package var upload: UInt64
        /// The revision that has published it. Nil for an orphan, and earlier releases leave this out.
        package var published: UInt64?
        package var bytes: UInt64
        package var files: UInt64
        package var chunks: UInt64
        /// Nil if the version was left out.
        package var list: ObjectReference?

        package init(
            name: String, version: String, aliases: [String], notes: VersionNotes, deleted: Bool, root: Digest,
            upload: UInt64, bytes: UInt64, files: UInt64, chunks: UInt64
        ) {
            self.name = name
            self.version = version
            self.aliases = aliases
            self.notes = notes
            self.deleted = deleted
            self.root = root
            self.upload = upload
            self.bytes = bytes
            self.files = files
            self.chunks = chunks
        }

        package var knownOrigin: VersionOrigin {
            origin ?? VersionOrigin(name: name, version: version, labels: notes.labels, isRetired: retired == true)
        }
        package var knownTags: [String] { origin == nil ? early.tags : tags ?? [] }
        /// Whether users know it as a version. All else is only saved and restored with the whole cluster.
        package var isListed: Bool { !isOrphan && knownOrigin.kind != .cache }
        var early: EarlySavedVersion {
            EarlySavedVersion(
                name: name, version: version, aliases: aliases, labels: notes.labels, root: root.hex, order: order,
                isDeleted: deleted, isRetired: retired == true)
        }
        /// Higher for a version that was published later. The numbers of uploads can go back at a failover.
        package var order: UInt64 { published ?? upload }
        package var isOrphan: Bool { name.isEmpty }
        package var label: String { isOrphan ? Self.orphanLabel : "\(name)@\(version)" }
        /// What messages call an orphan. A backup does not record an orphan's name.
        package static let orphanLabel = "an orphan"
    }

    /// The `SnapshotManifest` of the rows.
    package var state: Base64
    /// The pieces of each file of the rows, by its name.
    package var rows: [String: [ObjectReference]] = [:]
    package var program: [ObjectReference] = []
    /// The settings of each member that answered, by its ID.
    package var nodes: [String: [String: String]]
    package var versions: [Version] = []
}

/// `needs/RUN`: everything that a backup or a restore relies on. No sweep removes it.
package struct BackupClaim: Codable, Sendable {
    /// Nil for a restore.
    var owner: Lineage?
    var time: UInt64
    var objects: [String] = []
    /// Lists that were in the repository before. The claim also covers what they name.
    var lists: [ObjectReference] = []
}

/// `deleting/SWEEP`: what a sweep is about to delete, by stored names, and the unfinished runs that it ends.
struct DeletionRecord: Codable, Sendable {
    var objects: [String] = []
    var runs: [String] = []
}

/// `proofs/ID`: what a verification has found.
package struct BackupProof: Codable, Sendable {
    package var id = Repository.newRun()
    package var level: BackupLevel
    /// One more than that of the proof before it.
    package var number: UInt64
    var time: UInt64
    var milliseconds: UInt64
    package var passed: [String]
    /// What is wrong, by backup.
    var failed: [String: String]
    /// The last object that a sample has read.
    package var cursor: String?
    /// True if moments that the archive should have cannot be restored.
    package var damagedArchive: Bool?
    /// True if the repository may have been copied since the proof before it. What passed earlier then counts no more.
    package var firstAtPlace: Bool?
    /// The IDs of the proofs that a drill could not read. So it is newer than these, whatever they say.
    package var unread: [String]?

    package init(
        id: String = Repository.newRun(), level: BackupLevel, number: UInt64, time: UInt64, milliseconds: UInt64,
        passed: [String], failed: [String: String], cursor: String? = nil, damagedArchive: Bool? = nil
    ) {
        self.id = id
        self.level = level
        self.number = number
        self.time = time
        self.milliseconds = milliseconds
        self.passed = passed
        self.failed = failed
        self.cursor = cursor
        self.damagedArchive = damagedArchive
    }
}

/// One stored attempt of an object: `NAME.ATTEMPT.SIZE`.
package struct StoredCopy: Sendable, Hashable {
    /// With attempt and size.
    package var storedName: String
    /// What references and claims call it.
    package var name: String
    package var bytes: UInt64
    /// Whether it has the size that its name states, and no verification has found wrong bytes in it.
    package var isSound: Bool
    /// Whether the bucket has moved it to a class from which it must be thawed before anybody can read it.
    package var isArchived = false

    /// Nil for a name that is not ours.
    init?(_ storedName: String, bytes: UInt64, damaged: Set<String> = []) {
        let parts = storedName.utf8.split(separator: UInt8(ascii: "."))
        guard parts.count == 3, let stated = UInt64(Substring(parts[2])), parts[0].contains(UInt8(ascii: "-")) else {
            return nil
        }
        (self.storedName, name, self.bytes) = (storedName, String(Substring(parts[0])), bytes)
        isSound = stated == bytes && (damaged.isEmpty || !damaged.contains(Self.marker(of: storedName)))
    }

    /// A copy that has the size which its name states.
    init(name: String, attempt: UInt32, bytes: UInt64) {
        (storedName, self.name, self.bytes, isSound) = ("\(name).\(attempt).\(bytes)", name, bytes, true)
    }

    /// Whether the name has exactly the form of an object's or a piece's. A person's file may resemble them, such as
    /// `my-model.tar.001`.
    package var isOurs: Bool {
        let words = name.split(separator: "/").last?.split(separator: "-").map(String.init) ?? []
        guard UInt32(storedName.split(separator: ".").dropFirst().first ?? "") != nil else { return false }
        if name.hasPrefix("feed/") { return ArchivePiece(self) != nil && Hex.isDigits(words.last ?? "", count: 32) }
        return name == "objects/" + words.joined(separator: "-") && words.count == 2
            && Hex.isDigits(words[0], count: 32) && Hex.isDigits(words[1], count: 16)
    }

    /// The name without its run. All objects with the same bytes share it.
    package static func content(of name: String) -> String {
        String(name[..<(name.utf8.lastIndex(of: UInt8(ascii: "-")) ?? name.endIndex)])
    }

    /// The empty object that says that a copy is damaged.
    package static func marker(of storedName: String) -> String { "damaged/" + storedName.replacing("/", with: "_") }
}

/// `feed/TIMELINE/AFTER-THROUGH-TIME-RUN`: the revisions above `after`, up to `through`. RUN ends with a seal.
package struct ArchivePiece: Sendable, Hashable {
    package var copy: StoredCopy
    package var timeline: String
    var after: UInt64
    package var through: UInt64
    /// No write that was acknowledged before this time has a higher revision than `through`.
    var time: UInt64

    init?(_ copy: StoredCopy) {
        let path = copy.name.split(separator: "/")
        let numbers = path.last?.split(separator: "-").prefix(3).compactMap { UInt64($0) } ?? []
        guard path.count == 3, numbers.count == 3, numbers[0] < numbers[1], numbers.allSatisfy({ $0 < 1 << 62 }) else {
            return nil
        }
        (self.copy, timeline, after, through, time) = (copy, String(path[1]), numbers[0], numbers[1], numbers[2])
    }
}
