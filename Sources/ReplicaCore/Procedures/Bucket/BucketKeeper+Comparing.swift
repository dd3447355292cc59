/// Why an import would not bring a listed version back.
package enum RecordFault: Sendable {
    case missing, damaged, deleted
}

// A check says where an import would bring other versions than the cluster lists.
extension BucketKeeper {
    /// The listed versions whose chunks the bucket has, but no record that lists them. Only the owner can write one.
    package func unrecordedVersions(_ record: BucketRecord) async throws(Refusal) -> [(
        name: String, fault: RecordFault
    )] {
        let listed = try await versions(record).all.filter { !$0.record.isDeleted && $0.origin.kind != .cache }
        let stored = try await read(record) { now, rows in
            try listed.filter { try now.hasRows(of: $0.record, in: rows) }
        }
        guard !stored.isEmpty else { return [] }
        let bucket = try await host.open(record)
        let records = try await bucket.records()
        let (found, failure) = await stored.gather(window: settings.window) {
            version throws(Refusal) -> (name: String, fault: RecordFault)? in
            guard let entry = records[bucket.key(of: version)]?.last else { return (version.fullName, .missing) }
            // A record is not damaged if the owner has replaced it since the listing.
            if try await bucket.soundRecord(entry) == nil,
                try await bucket.records(of: entry.key)[entry.key]?.last == entry
            {
                return (version.fullName, .damaged)
            }
            return entry.state == .listed ? nil : (version.fullName, .deleted)
        }
        if let failure { throw failure }
        return found.sorted { $0.name < $1.name }
    }

    /// The versions that the bucket lists and that this cluster has never had, such as those of a clone.
    package func foreignVersions(_ record: BucketRecord) async throws(Refusal) -> [String] {
        let bucket = try await host.open(record)
        let listed = try await bucket.records().values.compactMap(\.last).filter { $0.state == .listed }
        let known = Set(try await versions(record).all.map(bucket.key(of:)))
        let (names, failure) = await listed.filter { !known.contains($0.key) }.gather(window: settings.window) {
            entry throws(Refusal) -> String? in
            let version = try await bucket.soundRecord(entry)?.version
            return version?.origin.kind == .cache ? nil : version?.fullName
        }
        if let failure { throw failure }
        return names.sorted()
    }
}
