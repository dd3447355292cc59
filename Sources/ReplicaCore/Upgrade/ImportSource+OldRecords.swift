internal import Primitives

// A record of release 0.3.0 does not say whether its version has moved `latest`. Names and labels decided that.
extension ImportSource {
    /// The version that release 0.3.0 would have made `latest`, among those with records of that time.
    func oldLatest(among usable: [StoredVersion]) -> StoredVersion? {
        let old = records.filter { $0.version.record.origin == nil }
        let (keys, known) = (Set(usable.map(\.recordKeyBytes)), old.map(\.version.resolvable))
        let onMain = Set(known.filter { $0.fetched?.revision == HubRevision.main }.compactMap { $0.fetched?.commit })
        let ranked = known.indices.map { place -> Resolver.Version in
            var version = known[place]
            version.order = UInt64(place + 1)
            if version.fetched?.isPartial == true {
                version.isDeleted = !old[place].isListed
                return version
            }
            version.isDeleted = !keys.contains(old[place].version.recordKeyBytes)
            // The record of its listing may be lost. Then it may be a stranger's pull request.
            if let fetched = version.fetched, !onMain.contains(fetched.commit) { version.ref = fetched.commit }
            return version
        }
        return Resolver.latest(among: ranked, precedes: ModelName.precedes).map { old[$0].version }
    }

    /// The origins that `versions` get. Of the old ones, `oldLatest` is the last that has moved `latest`. So an import
    /// of the importer's own records finds the same `latest`.
    var origins: [VersionOrigin] {
        let latest = oldLatest(among: versions)?.version
        let end = versions.firstIndex { $0.version == latest } ?? versions.count
        return versions.enumerated().map { place, version in
            var origin = version.origin
            if version.record.origin == nil, place >= end { origin.movedLatest = place == end }
            return origin
        }
    }
}

extension StoredVersion {
    /// Whether a cluster without `ReplicatedState.hasRefs` might take it for `latest`, although the source has not.
    var needsRefsToImport: Bool { origin.kind == .upstream || record.origin != nil && !origin.movedLatest }
}
