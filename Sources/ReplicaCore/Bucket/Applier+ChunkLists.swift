// A restored version may lack its list of chunks. The list can come back from a later backup, from the bucket, or from
// a new push of the same files.
extension Applier {
    /// Closes an open upload, and gives its list to the version. This makes no revision.
    mutating func restoreChunkList(of model: StoredVersion, from place: Int, _ group: inout ApplyGroup) throws(RowError)
        -> Outcome
    {
        group.overlay.settle()
        let ids = try ModelReader.chunks(
            of: uploads[place].id, number: uploads[place].number, from: 0, limit: .max, rows: group.overlay
        ).map(\.id)
        close(place, as: model.version, &group)
        // The members have not known so far that they need these chunks.
        group.output.hasDoubted = true
        return try give(ids, to: model, &group)
    }

    /// Gives lists to versions during a restore. The caller writes the batch.
    ///
    /// - Parameter lists: the chunks of versions that lack their lists, by the numbers of their uploads.
    package mutating func restoreChunkLists<Rows: RowReader & ~Copyable>(
        _ lists: [UInt64: [ChunkID]], rows: borrowing Rows, _ digest: @escaping (UnsafeRawBufferPointer) -> Digest
    ) throws(RowError) -> WriteBatch {
        let models = try ModelReader.list(at: readPoint, rows: rows)
        return try change(rows, digest) { applier, group throws(RowError) in
            for model in models {
                guard let ids = lists[model.record.uploadNumber] else { continue }
                guard ids.count == model.record.chunks, case .model = try applier.give(ids, to: model, &group) else {
                    throw .corrupted("the list of chunks of \(model.fullName)")
                }
            }
        }
    }

    private mutating func give(_ ids: [ChunkID], to model: StoredVersion, _ group: inout ApplyGroup) throws(RowError)
        -> Outcome
    {
        // As at a standby, the upload keeps its number, and no quota refuses it.
        let role = exchange(&site.role, with: .standby)
        defer { site.role = role }
        // What a quota counts depends on the list. It does not count a deleted version.
        var uncounted = model
        uncounted.record.state = .deleted
        if !model.record.isDeleted { try countInQuotas(uncounted, &group) }
        var outcome = Outcome.model(model)
        for (number, piece) in ids.pieces(of: Limits.uploadAddMax).enumerated() {
            let part = SiteStage(
                upload: model.record.upload, number: model.record.uploadNumber, name: model.name,
                version: model.version,
                first: UInt64(number * Limits.uploadAddMax), ids: piece)
            if case .refused(let refusal) = try stage(part, &group) { outcome = .refused(refusal) }
        }
        if let staged = openPlace(of: model.record.upload) {
            if case .model = outcome { close(staged, as: model.version, &group) } else { abort(staged, &group) }
        }
        if !model.record.isDeleted { try countInQuotas(model, &group) }
        return outcome
    }
}

extension Refusal {
    static func lacksChunkList(_ model: StoredVersion) -> Refusal {
        Refusal(
            .alreadyExists,
            "A restore has brought only the name of \(model.fullName), and this push has other chunks. Push the files as "
                + "another version, and delete this one.")
    }
}
