/// A command about the policies of models.
package enum PolicyCommand: Sendable, Hashable {
    /// Replaces a policy, unless somebody has changed it meanwhile. A policy that asks for nothing stands for none.
    case replace(ModelPolicy, with: ModelPolicy)
    /// The leader has checked the signature of a published version again.
    case endorse(name: String, version: String, root: ChunkID, Endorsement)

    var access: Access {
        switch self {
        case .replace(_, let new): .models(.policy, new.pattern)
        case .endorse(let name, _, _, _): .checkingSignature(of: name)
        }
    }
}

extension Access {
    /// Whoever a missing signature can stop may have the leader look for it.
    package static func checkingSignature(of name: String) -> Access {
        .all([.model(.pull, name), .either([Verb.alias, .delete, .policy].map { .model($0, name) })])
    }
}

// Policies (`Docs/Design/Models.md`). The leader says what it found in the bytes, and every node decides by the policies of now.
extension Applier {
    mutating func perform(_ command: PolicyCommand, _ group: inout ApplyGroup) throws(RowError) -> Outcome {
        let (key, value): (Bytes, [UInt8])
        switch command {
        case .replace(let old, let new):
            let none = ModelPolicy(models: new.models)
            let now = access.policies[new.models] ?? none
            guard now != new else { return .done(revision: state.revision) }
            guard now == old else {
                return .refused(Refusal(.preconditionFailed, "Somebody changed the policy meanwhile. Try again."))
            }
            guard now != none || access.policies.all.count < ModelPolicy.countMax else {
                return .refused(
                    Refusal(.resourceExhausted, "A cluster can have \(ModelPolicy.countMax) policies. Delete one."))
            }
            (key, value) = (ModelPolicy.key(of: new.models), new == none ? [] : new.encoded())
        case .endorse(let name, let version, let root, let signed):
            guard try model(name, version, &group)?.record.root == root else {
                return .refused(.noVersion(name, version))
            }
            guard try endorsement(name, version, &group) != signed else { return .done(revision: state.revision) }
            group.action = AuditAction("model.endorse", "\(name)@\(version)")
            (key, value) = (Endorsement.key(name, version), signed.encoded())
        }
        begin(&group)
        try put(key, value[...], lease: 0, in: .system, &group)
        return .done(revision: commit(&group))
    }

    /// Why the policies do not let a version appear under this name of a version or an alias, if so.
    func breach(of model: StoredVersion, as word: String, _ group: inout ApplyGroup) throws(RowError) -> Refusal? {
        let signed = try endorsement(model.name, model.version, &group)
        return access.policies.breach(model.name, as: word, model.record.marks, signed)?
            .refusal(model.name, model.version)
    }

    private func endorsement(_ name: String, _ version: String, _ group: inout ApplyGroup) throws(RowError)
        -> Endorsement
    {
        group.overlay.settle()
        return try ModelReader.endorsement(name, version, at: state.revision, rows: group.overlay)
    }
}

extension PolicyCommand: Coded {
    package static var codedName: String { "command about policies" }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .replace(let old, let new):
            writer.byte(1)
            old.encode(into: &writer)
            new.encode(into: &writer)
        case .endorse(let name, let version, let root, let signed):
            writer.byte(2)
            writer.text(name)
            writer.text(version)
            writer.digest(root)
            signed.encode(into: &writer)
        }
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> PolicyCommand {
        switch try reader.byte() {
        case 1: .replace(try .decode(from: &reader), with: try .decode(from: &reader))
        case 2:
            .endorse(
                name: try reader.text(), version: try reader.versionName(), root: try reader.digest(),
                try .decode(from: &reader))
        case let tag: throw .unknownTag(what: codedName, tag)
        }
    }
}
