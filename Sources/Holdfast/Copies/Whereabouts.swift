internal import ReplicaCore

/// What a node, or a whole site, has of the versions. It lists only the exceptions, by the numbers of their uploads.
struct CopiesReport: Codable, Sendable {
    struct Position: Codable, Sendable {
        var revision: UInt64
        var hash: Digest
    }

    /// Nothing is known of the versions that were published after this revision.
    var through: UInt64 = 0
    /// When the files of the others were last seen: milliseconds since 1970.
    var lookedMilliseconds: UInt64 = 0
    var lacking: Set<UInt64> = []
    var evicted: Set<UInt64> = []
    var hasBucketKey = true
    var readsBucket = true
    /// False until the first read since the node's start has ended, and while another reason for doubt is open.
    var hasTriedBucket = true
    /// False for a quarantined node.
    var serves = true
    /// Of a node: the last revision that it has applied. It serves no later version.
    var applied: UInt64?
    /// Its `BucketRecord.losses`. A node with fewer may not know of a bad object.
    var losses: UInt64?
    /// Of a site: the end of its history, or why it has given no report that counts.
    var position: Position?
    var failure: String?

    func state(of version: StoredVersion) -> Whereabouts.State {
        if lacking.contains(version.record.uploadNumber) { return .lacking }
        if evicted.contains(version.record.uploadNumber) { return .evicted }
        return version.publishedRevision <= through ? .whole : .unknown
    }

    func mayServe(_ version: StoredVersion) -> Bool {
        let state = state(of: version)
        return serves && version.publishedRevision <= applied ?? .max && state != .lacking
            && (state != .evicted || readsBucket)
    }
}

/// The one answer to "where is my model?". `CopiesRequests` gathers the facts.
struct Whereabouts: Sendable {
    enum State: String { case whole, evicted, lacking, unreadable, unknown }

    var versions: [StoredVersion]
    var members: [UInt64]
    /// Of the members that answer.
    var nodes: [UInt64: CopiesReport]
    var bucket: BucketRecord?
    /// The uploads that the bucket's rows have whole.
    var stored: Set<UInt64> = []
    /// The uploads whose lists of chunks a restore has not brought. No node knows that it lacks their chunks.
    var withoutLists: Set<UInt64> = []
    /// Nil without a second site.
    var otherSite: CopiesReport?
    var repositories: [BackupRepository] = []

    private var readsBucket: Bool { nodes.values.contains(where: \.readsBucket) }

    /// Whether the bucket's last listing still counts.
    private var isVerified: Bool {
        bucket?.listedAt != 0 && nodes.values.allSatisfy(\.hasTriedBucket)
    }

    private func isAvailable(_ version: StoredVersion) -> Bool {
        let losses = nodes.values.filter { $0.state(of: version) == .lacking }.compactMap(\.losses).max() ?? 0
        return nodes.values.contains {
            $0.mayServe(version) && ($0.state(of: version) != .evicted || $0.losses ?? .max >= losses)
        }
    }

    private func stateInBucket(of version: StoredVersion) -> State {
        guard stored.contains(version.record.uploadNumber) else {
            // A cluster that only reads does not look in the bucket for what it has on its disks.
            let isUnasked = bucket.map { !$0.isOwn && version.publishedRevision <= $0.inheritedThrough } == true
            return isUnasked && nodes.values.contains { $0.state(of: version) == .whole } ? .unknown : .lacking
        }
        return !readsBucket ? .unreadable : isVerified ? .whole : .unknown
    }

    /// A standby, and a restored cluster, do not know what a repository holds. Nor does a leader that cannot list it.
    private func state(of version: StoredVersion, in repository: BackupRepository) -> State {
        guard repository.standing.holdings != nil, repository.standing.failures["listing"] == nil else {
            return .unknown
        }
        return repository.copy(of: version) != nil ? .whole : .lacking
    }

    /// Whether the schedule of a repository leaves out all models.
    func isWithoutModels(_ repository: BackupRepository) -> Bool {
        let exclude = repository.schedule.exclude
        return exclude.contains("*") || !exclude.isEmpty && versions.allSatisfy { repository.copy(of: $0) == nil }
    }

    func copies(of version: StoredVersion) -> VersionCopies {
        var places: [VersionCopies.Place] = []
        func add(_ kind: String, _ name: String = "", _ state: State, _ time: UInt64?) {
            // Each place has checked the version when it arrived.
            let verified = state == .whole ? time.map { max($0, version.record.time) } : nil
            places.append(.init(kind: kind, name: name, state: state.rawValue, verifiedMilliseconds: verified))
        }
        for id in members {
            add("node", "\(id)", nodes[id]?.state(of: version) ?? .unknown, nodes[id]?.lookedMilliseconds)
        }
        if let bucket { add("bucket", "", stateInBucket(of: version), bucket.listedAt) }
        if let otherSite { add("site", "", otherSite.state(of: version), otherSite.lookedMilliseconds) }
        for repository in repositories {
            add(
                "backup", repository.name, state(of: version, in: repository),
                repository.copy(of: version)?.verifiedMilliseconds)
        }
        let isOnDisk = nodes.values.contains { $0.state(of: version) == .whole }
        return VersionCopies(isAvailable: isAvailable(version), isOnDisk: isOnDisk, places: places)
    }

    /// What this site tells the other one.
    var report: CopiesReport {
        let needsBucket = versions.contains { version in
            let states = nodes.values.map { $0.state(of: version) }
            return states.contains(.evicted) && !states.contains(.whole)
        }
        let times = nodes.values.map(\.lookedMilliseconds) + (needsBucket ? [bucket?.listedAt ?? 0] : [])
        // A node that has not looked yet may serve a version, but that does not make the version whole.
        let unseen = versions.filter { version in
            isAvailable(version) && !nodes.values.contains { $0.mayServe(version) && $0.state(of: version) != .unknown }
        }
        let seen = unseen.map { max($0.publishedRevision, 1) - 1 }.reduce(nodes.values.map(\.through).max() ?? 0, min)
        return CopiesReport(
            through: needsBucket && !isVerified ? 0 : seen,
            lookedMilliseconds: times.min() ?? 0,
            lacking: Set(versions.filter { !isAvailable($0) }.map(\.record.uploadNumber)))
    }

    /// The same for a status. The counts are of the versions that the caller may pull. A fault of any other version
    /// shows too, but perhaps without its name.
    func summary(for rights: Rights) -> Overview.Holdings.Copies {
        func isVisible(_ version: StoredVersion) -> Bool { rights.allows(.model(.pull, version.name)) }
        func names(_ isMeant: (StoredVersion) -> Bool) -> [String] {
            versions.filter(isMeant).map {
                rights.seesNamesInStatus || isVisible($0) ? "\($0.name)@\($0.version)" : "(hidden)"
            }
        }
        let visible = versions.filter { isVisible($0) && $0.origin.kind != .cache }
        return Overview.Holdings.Copies(
            unavailable: names { !isAvailable($0) }, unavailableAtOtherSite: names { otherSite?.mayServe($0) == false },
            otherSiteFailure: otherSite?.failure,
            notInBackups: visible.count { version in repositories.allSatisfy { state(of: version, in: $0) == .lacking }
            },
            bucket: bucket.map { bucket in
                Overview.Holdings.Bucket(
                    versions: visible.count { stored.contains($0.record.uploadNumber) },
                    independentNodes: members.filter { id in
                        guard let node = nodes[id], node.through > 0 else { return versions.isEmpty }
                        return !versions.contains { node.state(of: $0) == .evicted }
                    },
                    hasKey: nodes.values.contains(where: \.hasBucketKey), isReadable: readsBucket,
                    listedMilliseconds: isVerified ? bucket.listedAt : nil)
            })
    }
}
