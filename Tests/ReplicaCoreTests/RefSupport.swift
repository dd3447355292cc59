import TestRows
import Testing

@testable import ReplicaCore

// The refs of the model `m`.
extension TestSite {
    /// Publishes one chunk.
    @discardableResult
    mutating func place(
        _ version: String?, content: UInt64, _ placement: Placement? = Placement(), labels: [String: String] = [:]
    ) throws -> Outcome {
        let (upload, root) = (UploadID(id.low, replica.applier.state.index), ChunkID(0, 0, 0, content))
        try run(.uploadBegin(upload, name: "m", version: nil))
        try run(.uploadAdd(upload, first: 0, ids: [root]))
        let receipts = [1, 2].map { Publication.Receipt(node: $0, incarnation: Incarnation($0, 0)) }
        var publication = Publication(
            upload: upload, name: "m", version: version, root: root, bytes: 10, chunks: 1, files: 1,
            durableOn: receipts)
        (publication.placement, publication.notes) = (placement, VersionNotes(labels: labels))
        let outcome = try run(.publish(publication))
        if outcome.refusal != nil { try run(.uploadAbort(upload)) }
        return outcome
    }

    @discardableResult
    mutating func changeRef(_ ref: String, _ step: AliasChange.Step) throws -> Outcome {
        try run(.alias(AliasChange(name: "m", alias: ref, step)))
    }

    /// The visible version that a word means.
    func meaning(of word: String) throws -> String? {
        let found = try ModelReader.resolve(name: "m", version: word, at: replica.point, rows: replica.rows)
        return found?.record.isDeleted == false ? found?.version : nil
    }

    var refTable: RefTable {
        get throws { try ModelReader.refs(of: "m", at: position.revision, rows: replica.rows) }
    }
}

extension SitePair {
    /// Raises both sites, and lets each one learn that the other has risen.
    mutating func beginRefs() throws {
        for place in sites.indices {
            try sites[place].run(.raiseFeatures(to: FeatureVersion.sixth))
            try sites[place].run(Command.beginRefs)
        }
    }

    /// Brings the standby up to the command that had this outcome.
    mutating func ship(_ outcome: Outcome) throws {
        if let model = outcome.model, model.record.state == .published, model.modRevision > sites[1].position.revision {
            try stage(model, chunks: [model.record.root])
        }
        #expect(try poll(1) == [])
    }
}
