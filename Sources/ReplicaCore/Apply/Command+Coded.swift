extension Command: Coded {
    package static var codedName: String { "command" }

    /// Numbers of commands; 16 to 19 are reserved for leases.
    private enum Tag {
        static let put: UInt8 = 1
        static let delete: UInt8 = 2
        static let transaction: UInt8 = 3
        static let compact: UInt8 = 4
        static let openSession: UInt8 = 5
        static let closeSession: UInt8 = 6
        static let lineage: UInt8 = 7
        static let uploadBegin: UInt8 = 8
        static let uploadAdd: UInt8 = 9
        static let uploadAbort: UInt8 = 10
        static let uploadExpire: UInt8 = 11
        static let publish: UInt8 = 12
        static let deletion: UInt8 = 13
        static let complete: UInt8 = 14
        static let alias: UInt8 = 20
        static let free: UInt8 = 21
        static let access: UInt8 = 33
        static let policy: UInt8 = 56
        static let uploadReserve: UInt8 = 22
        static let uploadReceived: UInt8 = 23
        static let quota: UInt8 = 24
        static let raiseFeatures: UInt8 = 38
        static let trust: UInt8 = 39
        static let site: UInt8 = 40
        static let audit: UInt8 = 48
        static let backup: UInt8 = 64
        static let automation: UInt8 = 72
        static let uploadAddWithBases: UInt8 = 73
        static let bucket: UInt8 = 80
        static let layerDigests: UInt8 = 96
        static let uploadSeal: UInt8 = 97
        static let partsExpire: UInt8 = 98
        static let rollout: UInt8 = 99
        static let beginRefs: UInt8 = 100
        static let mirror: UInt8 = 104
    }

    /// Whether a command that begins with this byte writes users' keys.
    static func writesKeys(tag: UInt8) -> Bool { tag == Tag.put || tag == Tag.delete || tag == Tag.transaction }

    static func isTransaction(tag: UInt8) -> Bool { tag == Tag.transaction }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .put(let key, let value, let lease):
            writer.byte(Tag.put)
            writer.string(key)
            writer.string(value)
            writer.varint(lease)
        case .delete(let keys):
            writer.byte(Tag.delete)
            keys.encode(into: &writer)
        case .transaction(let transaction):
            writer.byte(Tag.transaction)
            transaction.encode(into: &writer)
        case .compact(let revision):
            writer.byte(Tag.compact)
            writer.varint(revision)
        case .beginRefs: writer.byte(Tag.beginRefs)
        case .openSession: writer.byte(Tag.openSession)
        case .closeSession: writer.byte(Tag.closeSession)
        case .trust(let trust):
            writer.byte(Tag.trust)
            trust.encode(into: &writer)
        case .lineage(let lineage):
            writer.byte(Tag.lineage)
            writer.identifier(lineage)
        case .uploadBegin(let id, let name, let version):
            writer.byte(Tag.uploadBegin)
            writer.identifier(id)
            writer.text(name)
            writer.optionalText(version)
        case .uploadAdd(let id, let first, let ids, let bases):
            writer.byte(bases == nil ? Tag.uploadAdd : Tag.uploadAddWithBases)
            writer.identifier(id)
            writer.varint(first)
            ids.encode(into: &writer)
            bases?.encode(into: &writer)
        case .uploadReserve(let id, let bytes):
            writer.byte(Tag.uploadReserve)
            writer.identifier(id)
            writer.varint(bytes)
        case .uploadReceived(let id, let chunk, let ordinal, let bytes, let token):
            writer.byte(Tag.uploadReceived)
            writer.identifier(id)
            writer.digest(chunk)
            writer.varint(ordinal)
            writer.varint(bytes)
            token.encode(into: &writer)
        case .quota(let quota):
            writer.byte(Tag.quota)
            quota.encode(into: &writer)
        case .uploadAbort(let id):
            writer.byte(Tag.uploadAbort)
            writer.identifier(id)
        case .uploadExpire(let before):
            writer.byte(Tag.uploadExpire)
            writer.varint(before)
        case .uploadSeal(let publication, let name):
            writer.byte(Tag.uploadSeal)
            publication.encode(into: &writer)
            name.encode(into: &writer)
        case .partsExpire(let before):
            writer.byte(Tag.partsExpire)
            writer.varint(before)
        case .publish(let publication):
            writer.byte(Tag.publish)
            publication.encode(into: &writer)
        case .deletion(let deletion):
            writer.byte(Tag.deletion)
            deletion.encode(into: &writer)
        case .free(let name, let version, let revision):
            writer.byte(Tag.free)
            writer.text(name)
            writer.text(version)
            writer.varint(revision)
        case .complete(let node, let incarnation, let through, let rewound):
            writer.byte(Tag.complete)
            writer.varint(node)
            writer.identifier(incarnation)
            writer.varint(through)
            writer.varint(rewound)
        case .access(let command):
            writer.byte(Tag.access)
            command.encode(into: &writer)
        case .policy(let command):
            writer.byte(Tag.policy)
            command.encode(into: &writer)
        case .alias(let change):
            writer.byte(Tag.alias)
            change.encode(into: &writer)
        case .raiseFeatures(let version):
            writer.byte(Tag.raiseFeatures)
            writer.fixed32(version)
        case .audit(let command):
            writer.byte(Tag.audit)
            command.encode(into: &writer)
        case .backup(let command):
            writer.byte(Tag.backup)
            command.encode(into: &writer)
        case .automation(let reason):
            writer.byte(Tag.automation)
            writer.optionalText(reason)
        case .rollout(let command):
            writer.byte(Tag.rollout)
            command.encode(into: &writer)
        case .mirror(let command):
            writer.byte(Tag.mirror)
            command.encode(into: &writer)
        case .layerDigests(let layers):
            writer.byte(Tag.layerDigests)
            layers.encode(into: &writer)
        case .bucket(let number, let command):
            writer.byte(Tag.bucket)
            writer.varint(number)
            command.encode(into: &writer)
        case .site(let command):
            writer.byte(Tag.site)
            command.encode(into: &writer)
        }
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> Command {
        switch try reader.byte() {
        case Tag.put:
            return .put(key: try reader.string(), value: try reader.string(), lease: try reader.varint())
        case Tag.delete: return .delete(try KeySelector.decode(from: &reader))
        case Tag.transaction: return .transaction(try Transaction.decode(from: &reader))
        case Tag.compact: return .compact(revision: try reader.varint())
        case Tag.beginRefs: return .beginRefs
        case Tag.openSession: return .openSession
        case Tag.closeSession: return .closeSession
        case Tag.trust: return .trust(try .decode(from: &reader))
        case Tag.lineage: return .lineage(try reader.identifier())
        case Tag.uploadBegin:
            return .uploadBegin(try reader.identifier(), name: try reader.text(), version: try reader.optionalText())
        case Tag.uploadAdd:
            let id = try reader.identifier()
            let first = try reader.varint()
            return .uploadAdd(id, first: first, ids: try .decode(from: &reader))
        case Tag.uploadAddWithBases:
            return .uploadAdd(
                try reader.identifier(), first: try reader.varint(), ids: try .decode(from: &reader),
                bases: try ChunkBases.decode(from: &reader))
        case Tag.uploadReserve: return .uploadReserve(try reader.identifier(), bytes: try reader.varint())
        case Tag.uploadReceived:
            return .uploadReceived(
                try reader.identifier(), try reader.digest(), ordinal: try reader.varint(),
                bytes: try reader.varint(), from: try .decode(from: &reader))
        case Tag.quota: return .quota(try .decode(from: &reader))
        case Tag.uploadAbort: return .uploadAbort(try reader.identifier())
        case Tag.uploadExpire: return .uploadExpire(before: try reader.varint())
        case Tag.uploadSeal: return .uploadSeal(try .decode(from: &reader), try .decode(from: &reader))
        case Tag.partsExpire: return .partsExpire(before: try reader.varint())
        case Tag.publish: return .publish(try Publication.decode(from: &reader))
        case Tag.deletion: return .deletion(try Deletion.decode(from: &reader))
        case Tag.free: return .free(name: try reader.text(), version: try reader.text(), deletedAt: try reader.varint())
        case Tag.complete:
            return .complete(
                node: try reader.varint(), incarnation: try reader.identifier(), through: try reader.varint(),
                rewound: try reader.varint())
        case Tag.access: return .access(try AccessCommand.decode(from: &reader))
        case Tag.policy: return .policy(try .decode(from: &reader))
        case Tag.alias: return .alias(try AliasChange.decode(from: &reader))
        case Tag.raiseFeatures: return .raiseFeatures(to: try reader.fixed32())
        case Tag.audit: return .audit(try .decode(from: &reader))
        case Tag.backup: return .backup(try .decode(from: &reader))
        case Tag.automation: return .automation(pausedFor: try reader.optionalText())
        case Tag.rollout: return .rollout(try .decode(from: &reader))
        case Tag.mirror: return .mirror(try .decode(from: &reader))
        case Tag.layerDigests: return .layerDigests(try .decode(from: &reader))
        case Tag.bucket: return .bucket(try reader.varint(), try .decode(from: &reader))
        case Tag.site: return .site(try SiteCommand.decode(from: &reader))
        case let tag: throw .unknownTag(what: codedName, tag)
        }
    }
}

extension Publication: Coded {
    package static var codedName: String { "publication" }

    package func encode(into writer: inout ByteWriter) {
        writer.identifier(upload)
        writer.text(name)
        writer.optionalText(version)
        writer.digest(root)
        writer.varint(bytes)
        writer.varint(chunks)
        writer.varint(files)
        durableOn.encode(into: &writer)
        notes.encode(into: &writer)
        marks.encode(into: &writer)
        signed.encode(into: &writer)
        let kind: UInt8 = (isCopy ? 4 : 0) | (needsListing ? 8 : 0) | (ends == nil ? 0 : 16)
        writer.byte((reusesLatest ? 1 : 0) | (ifLatest == nil ? 0 : 2) | (placement == nil ? 0 : 32) | kind)
        if let ifLatest { writer.text(ifLatest) }
        ends?.encode(into: &writer)
        placement?.encode(into: &writer)
        writer.bool(uploadNumber != nil)
        if let uploadNumber { writer.varint(uploadNumber) }
        writer.varint(storedBytes)
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> Publication {
        var publication = Publication(
            upload: try reader.identifier(),
            name: try reader.text(),
            version: try reader.optionalText(),
            root: try reader.digest(),
            bytes: try reader.varint(),
            chunks: try reader.varint(),
            files: try reader.varint(),
            durableOn: [])
        publication.durableOn = try .decode(from: &reader)
        publication.notes = try .decode(from: &reader)
        publication.marks = try .decode(from: &reader)
        publication.signed = try .decode(from: &reader)
        let flags = try reader.byte()
        guard flags < 64 else { throw .unknownTag(what: codedName, flags) }
        publication.reusesLatest = flags & 1 != 0
        publication.isCopy = flags & 4 != 0
        publication.needsListing = flags & 8 != 0
        publication.ifLatest = flags & 2 != 0 ? try reader.text() : nil
        if flags & 16 != 0 { publication.ends = try .decode(from: &reader) }
        if flags & 32 != 0 { publication.placement = try .decode(from: &reader) }
        publication.uploadNumber = try reader.bool() ? try reader.varint() : nil
        publication.storedBytes = try reader.varint()
        return publication
    }
}

extension Publication.Receipt: Coded {
    package static var codedName: String { "receipt" }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(node)
        writer.identifier(incarnation)
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> Self {
        Self(node: try reader.varint(), incarnation: try reader.identifier())
    }
}
