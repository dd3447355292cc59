/// What a bucket has of one model that is imported.
struct ImportSource {
    let name: String
    /// The versions to import, the oldest first.
    let versions: [StoredVersion]
    /// All records of the model, the oldest first.
    let records: [(version: StoredVersion, isListed: Bool)]

    /// Which of these versions the source has made `latest` last.
    func latest(among names: Set<String>) -> StoredVersion? {
        let usable = versions.filter { names.contains($0.version) && !$0.record.isRetired }
        let old = oldLatest(among: usable)?.version
        return usable.last { $0.record.origin?.movedLatest ?? ($0.version == old) }
    }
}

// The second step of an import. Publishing has moved no ref.
extension BucketKeeper {
    /// Gives the source's `latest` to each model that has none, and makes the tags that old records have.
    func setRefs(from sources: [ImportSource], _ outcome: inout ImportOutcome, _ record: BucketRecord)
        async throws(Refusal)
    {
        // An interrupted import has left its versions without `latest`, so those that were present count too.
        let (imported, present) = (Set(outcome.imported), Set(outcome.present))
        for source in sources {
            let (name, new) = (source.name, source.versions.filter { imported.contains($0.fullName) })
            let own = try await read(record) {
                _, rows -> (latest: StoredVersion?, all: [StoredVersion], refs: RefTable) in
                let point = ReadPoint(try AppliedState(loading: rows))
                return (
                    try ModelReader.resolve(name: name, version: nil, at: point, rows: rows),
                    try ModelReader.versions(of: name, at: point, rows: rows).filter { !$0.record.isDeleted },
                    try ModelReader.refs(of: name, at: point.revision, rows: rows)
                )
            }
            var taken = Set(own.all.map(\.version))
            for version in new.reversed() {
                guard let tag = version.oldTag, taken.insert(tag).inserted, own.refs[tag]?.version != version.version
                else { continue }
                try await create(AliasChange(name: name, alias: tag, .tag(version.version)), &outcome)
            }
            let arrived = own.all.filter {
                !$0.record.isRetired && (imported.contains($0.fullName) || present.contains($0.fullName))
            }
            guard let latest = source.latest(among: Set(arrived.map(\.version))) else {
                if own.latest == nil, !new.isEmpty { outcome.withoutLatest.append(name) }
                continue
            }
            if let current = own.latest {
                if imported.contains(latest.fullName), current.record.root != latest.record.root {
                    outcome.notLatest.append(latest.fullName)
                }
                continue
            }
            var change = AliasChange(name: name, alias: RefTable.latest, .set(latest.version), if: .absent)
            change.followsImport = true
            if try await create(change, &outcome) { outcome.newLatest.append(latest.fullName) }
        }
    }

    /// Returns false if the cluster has refused the ref. The outcome then says why.
    @discardableResult
    private func create(_ change: AliasChange, _ outcome: inout ImportOutcome) async throws(Refusal) -> Bool {
        do throws(Refusal) {
            if case .refused(let refusal) = try await node.propose(.alias(change), patience: .seconds(10)) {
                throw refusal
            }
            return true
        } catch {
            guard error.code != .notLeader, error.code != .unavailable else { throw error }
            outcome.failed.append(("\(change.name)@\(change.alias)", error.message))
            return false
        }
    }
}
