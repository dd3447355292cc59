internal import RaftCore
internal import ReplicaCore

/// Requests about one node: its state, its disk, and what it has that others lack.
enum NodeRequests {
    /// What the node says of itself.
    static let status = Request("node.status", Nothing.self, answers: NodeReport.self, for: .cluster(.status))
    /// Its metrics in the text format of Prometheus.
    static let metrics = Request("node.metrics", Nothing.self, answers: MetricsText.self, for: .cluster(.metrics))
    /// Raise the format version of your directory: the leader is about to raise the cluster's feature version.
    static let seal = Request("node.seal", FeatureSealing.self, answers: Nothing.self, for: .members)
    /// Look at your disk. Up to which revision do you have everything that was published?
    static let look = Request("node.look", DiskLook.self, answers: RevisionReached.self, for: .members)
    /// The manifest of a checkpoint that includes a log index. The node makes one if it has none.
    static let snapshot = Request(
        "node.snapshot", LogPlace.self, answers: EncodedManifest.self, for: .cluster(.snapshot))

    // Comparing histories.
    /// Your chain hash after a revision, once you have applied an index.
    static let feedHash = Request("node.feedHash", FeedPlace.self, answers: FeedHash.self, for: .members)
    /// A quorum has another chain hash there than you. So ask the members yourself.
    static let differs = Request("node.differs", FeedPlace.self, answers: Nothing.self, for: .members)
    /// What do you have at my last committed entry, and after my last revision?
    static let position = Request("node.position", FeedPlace.self, answers: HistoryPosition.self, for: .members)
    /// Your log contradicts what is committed here. Ask the others which of us has lost its history.
    static let compare = Request("node.compare", Nothing.self, answers: Nothing.self, for: .members)

    // Any node passes these on to the one that they name.
    /// Fetch your rows anew. Answered once the node serves again.
    static let rebuild = Request("node.rebuild", NodeNumber.self, answers: Nothing.self, for: .cluster(.repair))
    /// Read everything that you keep at rest. Answered when this has begun.
    static let scrub = Request("node.scrub", NodeNumber.self, answers: Nothing.self, for: .cluster(.repair))
    /// What did your last scrub find?
    static let scrubReport = Request(
        "node.scrubReport", NodeNumber.self, answers: ScrubReport.self, for: .cluster(.repair))
    /// The next revisions that only you have.
    static let orphans = Request(
        "node.orphans", OrphanQuestion.self, answers: OrphanList.self, for: .cluster(.snapshot))
    /// An operator has exported your orphans, or given them up.
    static let settleOrphans = Request(
        "node.settleOrphans", NodeNumber.self, answers: Nothing.self, for: .cluster(.repair))
    /// The same about a node that cannot be reached: stop protecting its orphans.
    static let forgetOrphans = Request("node.forgetOrphans", NodeNumber.self, answers: Nothing.self, for: .members)

    static var handlers: [Handler] {
        [
            .shared(status) {
                await $0.backups.prepareStatus()
                return $0.report
            } hideNames: {
                $0.conditions = $0.conditions.map(\.withoutNames)
            },
            .shared(metrics) { MetricsText(text: $0.metricsText($0.conditions)) },
            .task(seal) { (asked, call) async throws(HoldfastError) in
                try await call.parts.seal.seal(asked.featureVersion)
                return Nothing()
            },
            .task(look) { (asked, call) async throws(HoldfastError) in
                try await Provisions(parts: call.parts, s3: call.service.s3).require()
                return RevisionReached(through: try await call.parts.services.looks.answer(asked.ageMilliseconds))
            },
            .task(snapshot) { (asked, call) async throws(HoldfastError) in
                let kept = try await call.parts.snapshots.checkpoint(atLeast: asked.index, forClient: !call.isMember)
                if !call.isMember { call.parts.accessLog.read("", by: call.sender, action: "snapshot.save") }
                return EncodedManifest(manifest: Base64(kept.encoded))
            },
            Handler(.snapshotPart, "snapshot.part", for: .cluster(.snapshot), at: .bulk),
            .task(feedHash) { (asked, call) async throws(HoldfastError) in
                FeedHash(
                    hash: try await call.parts.integrity.feedHash(
                        after: asked.revision, appliedAtLeast: asked.index, deadline: call.deadline))
            },
            .task(differs) { (asked, call) async throws(HoldfastError) in
                call.parts.integrity.askMembers(at: asked.revision, appliedAtLeast: asked.index)
                return Nothing()
            },
            .task(position) { (asked, call) async throws(HoldfastError) in
                await call.parts.orphans.position(at: asked.index, asked.revision, deadline: call.deadline)
            },
            .task(compare) { (_, call) async throws(HoldfastError) in
                call.parts.orphans.compare()
                return Nothing()
            },
            .node(rebuild) { (call) async throws(HoldfastError) in
                try await call.parts.integrity.rebuild()
                return Nothing()
            },
            .node(scrub) { (call) async throws(HoldfastError) in
                call.parts.integrity.beginScrub()
                return Nothing()
            },
            .node(scrubReport) { (call) async throws(HoldfastError) in call.parts.integrity.scrubReport },
            .task(orphans) { (asked, call) async throws(HoldfastError) in
                OrphanList(try await call.parts.orphans.list(asked))
            },
            .task(settleOrphans) { (asked, call) async throws(HoldfastError) in
                try await call.parts.orphans.settle(asked.node)
                return Nothing()
            },
            .task(forgetOrphans) { (asked, call) async throws(HoldfastError) in
                await call.parts.orphans.forget(asked.node)
                return Nothing()
            },
        ]
    }
}

struct MetricsText: Codable, Sendable {
    var text: String
}

struct FeatureSealing: Codable, Sendable {
    var featureVersion: UInt32
}

struct DiskLook: Codable, Sendable {
    /// How old the look may be that the answer is based on.
    var ageMilliseconds: UInt64
}

struct RevisionReached: Codable, Sendable {
    var through: UInt64
}

struct EncodedManifest: Codable, Sendable {
    /// As `DataFormat.md` draws it: its bytes are what the names of the parts are made of.
    var manifest: Base64
}

/// A revision, and a log index that must be applied first.
struct FeedPlace: Codable, Sendable {
    var revision: Revision
    var index: LogIndex
}

struct FeedHash: Codable, Sendable {
    /// Zero if the revision was never made there; nil if there is nothing to compare, because it is compacted there or the node is quarantined.
    var hash: Digest?
}

struct OrphanQuestion: Codable, Sendable {
    var node: NodeID
    /// Lists the revisions after this one.
    var after: Revision
}

struct OrphanList: Codable, Sendable {
    /// Each as in the rows.
    var orphans: [Base64]

    init(_ orphans: [Orphan]) { self.orphans = orphans.map { Base64($0.encoded()) } }

    var decoded: [Orphan] {
        get throws(HoldfastError) {
            var decoded: [Orphan] = []
            do throws(DecodeError) {
                for orphan in orphans { decoded.append(try Orphan(decoding: orphan.bytes)) }
            } catch {
                throw HoldfastError(.incompatible, "The node's orphans cannot be read: \(error)")
            }
            return decoded
        }
    }
}
