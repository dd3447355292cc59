/// One command as the log carries it, with who asked for it.
package struct Envelope: Sendable, Hashable {
    /// The client session; 0 for none (the node's own commands, which repeat harmlessly).
    package var session: UInt64
    /// The command's number in its session, from 1.
    package var sequence: UInt64
    /// The lowest number whose answer the client has not seen: answers below it are dropped.
    package var lowestUnanswered: UInt64
    /// Milliseconds since 1970, stamped by the leader.
    package var time: UInt64
    package var command: Command
    /// Stamped by the leader.
    package var sender: Sender

    package init(
        session: UInt64 = 0, sequence: UInt64 = 0, lowestUnanswered: UInt64 = 0, time: UInt64, command: Command,
        sender: Sender = .cluster
    ) {
        self.session = session
        self.sequence = sequence
        self.lowestUnanswered = lowestUnanswered
        self.time = time
        self.command = command
        self.sender = sender
    }
}

/// Everything that can change replicated state.
package enum Command: Sendable, Hashable {
    /// Sets one key. `lease` must be 0 until leases exist.
    case put(key: Bytes, value: Bytes, lease: UInt64)
    /// Deletes the keys meant.
    case delete(KeySelector)
    case transaction(Transaction)
    /// Gives up history before `revision`.
    case compact(revision: UInt64)
    /// Opens the session named in the envelope; opening it again is harmless.
    case openSession
    /// Closes the session named in the envelope.
    case closeSession
    /// Names the cluster's history, once.
    case lineage(Lineage)
    /// Replaces the authority and the members' keys by a later version.
    case trust(Trust)
    case uploadBegin(UploadID, name: String, version: String?)
    /// Names the chunks at ordinals `first`…
    case uploadAdd(UploadID, first: UInt64, ids: [ChunkID], bases: ChunkBases? = nil)
    /// States the size of the files. Quotas hold so many bytes for the upload until it ends.
    case uploadReserve(UploadID, bytes: UInt64)
    /// A member's word that this token has sent the bytes of a chunk.
    case uploadReceived(UploadID, ChunkID, ordinal: UInt64, bytes: UInt64, from: TokenID)
    case quota(QuotaRecord)
    case uploadAbort(UploadID)
    /// Aborts the uploads that nothing was added to since `before` (milliseconds since 1970).
    case uploadExpire(before: UInt64)
    /// Makes an upload a part. It needs `FeatureVersion.fifth`.
    case uploadSeal(Publication, Part.Name)
    /// Ends the folders that have got no part since `before`. It needs `FeatureVersion.fifth`.
    case partsExpire(before: UInt64)
    case publish(Publication)
    case deletion(Deletion)
    /// Frees a version that has been deleted since this revision: its day is over, or a member's disk is full.
    case free(name: String, version: String, deletedAt: UInt64)
    case alias(AliasChange)
    case policy(PolicyCommand)
    case access(AccessCommand)
    /// A node holds every byte that revisions through `through` name. `rewound` is the log index of the last rewind
    /// that the node knew when it looked; 0 for none. A report from before a later rewind does not count, because it is
    /// about a history that was undone.
    case complete(node: UInt64, incarnation: Incarnation, through: UInt64, rewound: UInt64 = 0)
    /// Every member knows this feature version: it may be used from here on. A lower one
    /// than is active changes nothing.
    case raiseFeatures(to: UInt32)
    /// The other site has `FeatureVersion.sixth` too, so `ReplicatedState.hasRefs` begins.
    case beginRefs
    /// This cluster's part in a pair of sites.
    case site(SiteCommand)
    case audit(AuditCommand)
    case backup(BackupCommand)
    /// Pauses what this site does by itself, for this reason; nil resumes it. It needs `FeatureVersion.fourth`.
    case automation(pausedFor: String?)
    /// About the bucket with this `BucketRecord.number`, or with 0 about a new one. It needs `FeatureVersion.fourth`.
    case bucket(UInt64, BucketCommand)
    /// It needs `FeatureVersion.fifth`.
    case layerDigests(LayerDigests)
    case mirror(MirrorCommand)
    case rollout(RolloutCommand)
}

extension Command {
    /// The only sender, of those who have access, whose word counts.
    package enum Author: Sendable, Hashable {
        /// This member: the command is about this member.
        case member(UInt64, Incarnation)
        /// Nobody may send it; the leader proposes it itself. It states something that the leader has found out, such
        /// as which nodes hold every chunk.
        case leader
    }

    /// Whose word counts; nil if everybody's does who has access.
    package var author: Author? {
        switch self {
        case .trust: .leader
        case .put, .delete, .transaction, .compact, .openSession, .closeSession, .uploadBegin, .uploadAdd, .uploadAbort,
            .deletion, .free, .alias:
            nil
        case .access(.found), .audit, .backup, .automation, .layerDigests: .leader
        case .bucket(_, let command): command.author
        case .rollout(let command): command.isOfLeader ? .leader : nil
        case .policy(.endorse): .leader
        case .policy: nil
        case .access, .mirror: nil
        case .uploadReserve, .uploadReceived, .quota: nil
        case .complete(let node, let incarnation, _, _): .member(node, incarnation)
        // A member that does not lead sends `holdForSeed` when a standby asks it for history, and `drilled` when it led
        // at the beginning of a drill.
        case .site(.holdForSeed), .site(.drilled): nil
        case .lineage, .uploadExpire, .uploadSeal, .partsExpire, .publish, .raiseFeatures, .beginRefs, .site: .leader
        }
    }
}

/// Compares, then one of two lists of operations, at one revision.
package struct Transaction: Sendable, Hashable {
    package var compares: [Compare]
    package var then: [Operation]
    package var otherwise: [Operation]

    package init(compares: [Compare], then: [Operation], otherwise: [Operation] = []) {
        self.compares = compares
        self.then = then
        self.otherwise = otherwise
    }
}

/// A claim about one key. An absent key has version, revisions and lease 0, and no value: every
/// claim about its value fails.
package struct Compare: Sendable, Hashable {
    package enum Relation: UInt8, Sendable, Hashable {
        case equal = 0
        case notEqual = 1
        case less = 2
        case greater = 3
    }

    package enum Operand: Sendable, Hashable {
        case value(Bytes)
        case version(UInt64)
        case createRevision(UInt64)
        case modRevision(UInt64)
        case lease(UInt64)
        /// The revision of the last change, deletions included; 0 for a key that was never changed. Only this compare
        /// tells a deleted key from one that never existed. The transaction is refused with `compacted` if the key is
        /// absent and the feed begins above the given revision: then nobody knows when the key was deleted.
        case lastChange(UInt64)
    }

    package var key: Bytes
    /// The key's attribute stands to `operand` like this.
    package var relation: Relation
    package var operand: Operand

    package init(key: Bytes, _ relation: Relation, _ operand: Operand) {
        self.key = key
        self.relation = relation
        self.operand = operand
    }
}

/// One step of a transaction.
package enum Operation: Sendable, Hashable {
    case put(key: Bytes, value: Bytes, lease: UInt64)
    case delete(KeySelector)
    /// A read; it sees the steps before it.
    case range(RangeQuery)

    var isRead: Bool { if case .range = self { true } else { false } }
}

/// The request to make a model version visible.
package struct Publication: Sendable, Hashable {
    /// A node that has fsynced every chunk of the upload, in this life of its disk.
    package struct Receipt: Sendable, Hashable {
        package var node: UInt64
        package var incarnation: Incarnation

        package init(node: UInt64, incarnation: Incarnation) {
            self.node = node
            self.incarnation = incarnation
        }
    }

    package var upload: UploadID
    package var name: String
    /// nil is one more than the highest whole number ever published under the name.
    package var version: String?
    /// The root chunk of the manifest; one of the upload's.
    package var root: ChunkID
    /// Totals of the version's files, as the manifest says.
    package var bytes: UInt64
    package var chunks: UInt64
    package var files: UInt64
    package var durableOn: [Receipt]
    package var notes = VersionNotes()
    /// If no version is named and the latest one has the same content, the answer is that version.
    package var reusesLatest = false
    /// The version that `latest` must name, or empty if there must be none. It needs `FeatureVersion.fourth`.
    package var ifLatest: String?
    /// It copies a version, so it is no commit of a Hub client, whatever its labels say. It needs `FeatureVersion.fifth`.
    package var isCopy = false
    /// It completes a fetch, so its commit must still have a listing. That needs feature version 5.
    package var needsListing = false
    /// It commits these parts, and ends them. That needs `FeatureVersion.fifth`.
    package var ends: Part.Folder?
    /// Nil from a client of release 0.3.0, and before `ReplicatedState.hasRefs`.
    package var placement: Placement?
    /// What the leader found in the bytes.
    package var marks = FileMarks()
    package var signed = Endorsement()
    /// The number of the upload that the leader has checked. Its owner may have begun another one under the same ID since.
    package var uploadNumber: UInt64?
    /// The bytes of all chunk files, as a receipt says. Unlike `bytes`, this is not the client's word.
    package var storedBytes: UInt64 = 0

    package init(
        upload: UploadID,
        name: String,
        version: String?,
        root: ChunkID,
        bytes: UInt64,
        chunks: UInt64,
        files: UInt64,
        durableOn: [Receipt]
    ) {
        self.upload = upload
        self.name = name
        self.version = version
        self.root = root
        self.bytes = bytes
        self.chunks = chunks
        self.files = files
        self.durableOn = durableOn
    }
}
