package import Primitives

extension MirrorRecord: Coded {
    package static var codedName: String { "record of a mirrored model" }

    package func encode(into writer: inout ByteWriter) {
        writer.optionalText(upstreamName)
        writer.optionalText(sameAs)
        writer.varint(refs.count)
        for ref in refs {
            writer.text(ref.revision)
            writer.text(ref.commit)
            writer.texts(ref.served)
            writer.varint(ref.movedAt)
            writer.optionalText(ref.earlier)
        }
        writer.bool(isPublic)
        writer.texts(publicCommits)
        writer.table(pins) { $0.texts($1) }
        writer.texts(blocks)
        writer.table(card) { $0.text($1) }
        writer.table(wrongBytes) { $0.varint($1) }
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> MirrorRecord {
        var record = MirrorRecord()
        (record.upstreamName, record.sameAs) = (try reader.optionalText(), try reader.optionalText())
        for _ in 0..<(try reader.count(itemBytes: 4)) {
            var ref = Ref(
                revision: try reader.text(), commit: try reader.text(), served: try reader.texts(),
                movedAt: try reader.varint())
            ref.earlier = try reader.optionalText()
            record.refs.append(ref)
        }
        (record.isPublic, record.publicCommits) = (try reader.bool(), try reader.texts())
        record.pins = try reader.table { (reader) throws(DecodeError) in try reader.texts() }
        record.blocks = try reader.texts()
        record.card = try reader.table { (reader) throws(DecodeError) in try reader.text() }
        record.wrongBytes = try reader.table { (reader) throws(DecodeError) in try reader.varint() }
        return record
    }
}

extension MirrorChange: Coded {
    package static var codedName: String { "change of a mirrored model" }

    package func encode(into writer: inout ByteWriter) {
        func begin(_ tag: UInt8, _ texts: String...) {
            writer.byte(tag)
            for text in texts { writer.text(text) }
        }
        switch self {
        case .point(let revision, let commit, let askedAt):
            begin(1, revision, commit)
            writer.varint(askedAt)
        case .serve(let revision, let commit): begin(2, revision, commit)
        case .describe(let name, let card):
            begin(3, name)
            writer.table(card) { $0.text($1) }
        case .sameAs(let name): begin(4, name)
        case .markPublic(let commits):
            begin(5)
            writer.texts(commits)
        case .markPrivate: begin(6)
        case .wrongBytes(let key, let day):
            begin(7, key)
            writer.varint(day)
        case .use(let entries):
            begin(8)
            writer.texts(entries)
        case .pin(let commit, let files):
            begin(9, commit)
            writer.texts(files)
        case .unpin(let commit): begin(10, commit)
        case .block(let commit): begin(11, commit)
        case .unblock(let commit): begin(12, commit)
        case .drop(let commit): begin(13, commit)
        case .dropFiles(let entries):
            begin(14)
            writer.texts(entries)
        }
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> MirrorChange {
        switch try reader.byte() {
        case 1: .point(revision: try reader.text(), commit: try reader.text(), askedAt: try reader.varint())
        case 2: .serve(revision: try reader.text(), commit: try reader.text())
        case 3:
            .describe(
                upstreamName: try reader.text(),
                card: try reader.table { (reader) throws(DecodeError) in try reader.text() })
        case 4: .sameAs(try reader.text())
        case 5: .markPublic(commits: try reader.texts())
        case 6: .markPrivate
        case 7: .wrongBytes(key: try reader.text(), day: try reader.varint())
        case 8: .use(entries: try reader.texts())
        case 9: .pin(commit: try reader.text(), files: try reader.texts())
        case 10: .unpin(commit: try reader.text())
        case 11: .block(commit: try reader.text())
        case 12: .unblock(commit: try reader.text())
        case 13: .drop(commit: try reader.text())
        case 14: .dropFiles(try reader.texts())
        case let tag: throw .unknownTag(what: codedName, tag)
        }
    }
}

extension MirrorCommand: Coded {
    package static var codedName: String { "command about the mirror" }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .change(let name, let changes):
            writer.byte(1)
            writer.text(name)
            changes.encode(into: &writer)
        case .outage(let upstream, let reason):
            writer.byte(2)
            writer.text(upstream)
            writer.optionalText(reason)
        }
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> MirrorCommand {
        switch try reader.byte() {
        case 1: .change(try reader.text(), try .decode(from: &reader))
        case 2: .outage(try reader.text(), try reader.optionalText())
        case let tag: throw .unknownTag(what: codedName, tag)
        }
    }
}

extension UpstreamOutage: Coded {
    package static var codedName: String { "outage of an upstream" }

    package func encode(into writer: inout ByteWriter) {
        writer.text(upstream)
        writer.text(reason)
        writer.varint(since)
        writer.varint(last)
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> UpstreamOutage {
        UpstreamOutage(
            upstream: try reader.text(), reason: try reader.text(), since: try reader.varint(),
            last: try reader.varint()
        )
    }
}

extension LastUse: Coded {
    static var codedName: String { "last use of an entry" }

    func encode(into writer: inout ByteWriter) { writer.varint(time) }

    static func decode(from reader: inout ByteReader) throws(DecodeError) -> LastUse {
        LastUse(time: try reader.varint())
    }
}

extension ByteWriter {
    fileprivate mutating func texts(_ values: [String]) {
        varint(values.count)
        for value in values { text(value) }
    }

    /// The keys ascend, so that equal tables give equal bytes.
    fileprivate mutating func table<Value>(_ values: [String: Value], _ write: (inout ByteWriter, Value) -> Void) {
        varint(values.count)
        for (key, value) in values.sorted(by: { $0.key < $1.key }) {
            text(key)
            write(&self, value)
        }
    }
}

extension ByteReader {
    fileprivate mutating func texts() throws(DecodeError) -> [String] {
        var values: [String] = []
        for _ in 0..<(try count(itemBytes: 1)) { values.append(try text()) }
        return values
    }

    fileprivate mutating func table<Value>(_ read: (inout ByteReader) throws(DecodeError) -> Value) throws(DecodeError)
        -> [String: Value]
    {
        var (values, last) = ([String: Value](), String?.none)
        for _ in 0..<(try count(itemBytes: 2)) {
            let key = try text()
            if let last, key <= last { throw .invalid(what: "order of a table") }
            (values[key], last) = (try read(&self), key)
        }
        return values
    }
}
