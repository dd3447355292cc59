// A restore can bring a version without its list of chunks. The version's record in the bucket has that list.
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
        // As at a standby, the upload keeps its number, and no quota refuses it.
        let role = exchange(&site.role, with: .standby)
        defer { site.role = role }
        // What a quota counts depends on the list.
        var uncounted = model
        uncounted.record.state = .deleted
        try countInQuotas(uncounted, &group)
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
        try countInQuotas(model, &group)
        return outcome
    }
}

extension Refusal {
    static func lacksChunkList(_ model: StoredVersion) -> Refusal {
        Refusal(
            .alreadyExists,
            "A restore has brought only the name of \(model.fullName), and a push cannot repair that. Push the files as "
                + "another version, and delete this one.")
    }
}
