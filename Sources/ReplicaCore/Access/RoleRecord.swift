internal import Primitives

/// Allows verbs: those about keys on `keys`, those about models on `models`, and those about the cluster as they are.
package struct GrantRecord: Sendable, Hashable {
    package var verbs: [Verb]
    package var models: [NamePattern]
    package var keys: [NamePattern]

    package init(_ verbs: [Verb], models: [NamePattern] = [], keys: [NamePattern] = []) {
        self.verbs = verbs
        self.models = models
        self.keys = keys
    }

    func patterns(for verb: Verb) -> [NamePattern] {
        switch verb.subject {
        case .keys: keys
        case .models: models
        case .cluster: [.all]
        }
    }
}

/// Grants with a name: the value of the system key `role/NAME`.
package struct RoleRecord: Sendable, Hashable {
    package var name: String
    package var grants: [GrantRecord]

    package init(name: String, grants: [GrantRecord]) {
        self.name = name
        self.grants = grants
    }

    private init(_ name: String, _ verbs: [Verb]) {
        self.init(name: name, grants: [GrantRecord(verbs, models: [.all], keys: [.all])])
    }

    package static let administrator = RoleRecord("administrator", Verb.allCases)
    /// The roles that every cluster has, and nobody can change.
    package static let builtIn = [
        RoleRecord("reader", [.get, .pull, .status]),
        RoleRecord("publisher", [.get, .put, .del, .pull, .push, .alias, .delete, .status]),
        RoleRecord("operator", [.status, .metrics, .compact, .repair, .members, .sites]),
        RoleRecord("backup", [.get, .pull, .status, .snapshot]),
        administrator,
    ]

    package var isBuiltIn: Bool { Self.builtIn.contains { $0.name == name } }

    static let allKeys: Bytes = Array("role/".utf8)[...]
    static func key(of name: String) -> Bytes { allKeys + name.utf8 }

    /// Why nobody can set or delete a role of this name, if so.
    static func refusal(ofName name: String) -> Refusal? {
        guard builtIn.contains(where: { $0.name == name }) else { return .ofName(name, of: "role") }
        return Refusal(
            .invalidArgument, "The role \(name) is built in, and cannot change. Make a role with another name.")
    }

    /// Why no role can be like this, if so.
    var refusal: Refusal? {
        if let refusal = Self.refusal(ofName: name) { return refusal }
        let patterns = grants.reduce(0) { $0 + $1.models.count + $1.keys.count }
        guard max(patterns, grants.count) <= AccessLimits.patternsMax,
            grants.allSatisfy({ $0.verbs.count <= Verb.allCases.count })
        else { return .tooManyPatterns }
        for grant in grants {
            guard let verb = grant.verbs.first(where: { grant.patterns(for: $0).isEmpty }) else { continue }
            return Refusal(
                .invalidArgument, "The verb \(verb.word) is granted on no \(verb.subject). Name some, or '*' for all.")
        }
        let rights = Rights(self)
        if rights.allows(.cluster(.snapshot)), !rights.allows(.all([.keys(.get, .prefix([])), .models(.pull, .all)])) {
            return Refusal(
                .invalidArgument, "A snapshot holds every key and every model. Grant get and pull on '*' with it.")
        }
        return nil
    }
}

extension Refusal {
    static let tooManyPatterns = Refusal(
        .invalidArgument,
        "A role or a token can have \(AccessLimits.patternsMax) patterns at most. Use a common prefix.")

    /// Why no token or role can have this name, if so. The name is not repeated: it may be a secret in the wrong place.
    static func ofName(_ name: String, of noun: String) -> Refusal? {
        guard !Names.isWord(name) else { return nil }
        return Refusal(
            .invalidArgument,
            "That is not the name of a \(noun). Use up to \(Limits.versionBytesMax) letters, digits, '.', '_' and '-', "
                + "and begin with a letter or digit.")
    }
}

extension Verb: Coded {
    package static var codedName: String { "verb" }

    package func encode(into writer: inout ByteWriter) { writer.byte(rawValue) }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> Verb {
        try reader.tag(of: codedName)
    }
}

extension ByteReader {
    /// One byte that stands for a case.
    mutating func tag<Tag: RawRepresentable<UInt8>>(of what: String) throws(DecodeError) -> Tag {
        let byte = try byte()
        guard let tag = Tag(rawValue: byte) else { throw .unknownTag(what: what, byte) }
        return tag
    }
}

extension GrantRecord: Coded {
    package static var codedName: String { "grant" }

    package func encode(into writer: inout ByteWriter) {
        verbs.encode(into: &writer)
        models.encode(into: &writer)
        keys.encode(into: &writer)
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> GrantRecord {
        GrantRecord(try .decode(from: &reader), models: try .decode(from: &reader), keys: try .decode(from: &reader))
    }
}

extension RoleRecord: Coded {
    package static var codedName: String { "role" }

    package func encode(into writer: inout ByteWriter) {
        writer.text(name)
        grants.encode(into: &writer)
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> RoleRecord {
        RoleRecord(name: try reader.text(), grants: try .decode(from: &reader))
    }
}
