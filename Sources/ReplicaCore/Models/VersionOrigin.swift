internal import Primitives

/// Who has made a version, and how. It stays the same when the version comes back from a backup or another site.
package struct VersionOrigin: Sendable, Hashable, Codable {
    package enum Kind: UInt8, Sendable, Hashable, Codable {
        /// A push, a copy, or a Hub commit to `main`.
        case push = 1
        /// A Hub commit to another branch.
        case branch = 2
        /// An import of a commit of an upstream hub.
        case upstream = 3
        /// No version, but an entry of the mirror's cache.
        case cache = 4
    }

    package var kind: Kind
    /// The name of the token; empty if that is not known.
    package var author: String
    /// The version that a Hub commit has changed. Empty for the first commit of a branch, and nil for all but commits.
    package var parent: String?
    /// The commit of the upstream.
    package var commit: String?
    /// Whether its first publish has moved `latest`. An import of a whole bucket finds `latest` by this.
    package var movedLatest = false
    /// Whether an import has published it here. Its time then tells its age, and its revision does not.
    package var isBroughtIn = false

    package init(_ kind: Kind = .push, author: String = "", parent: String? = nil, commit: String? = nil) {
        (self.kind, self.author, self.parent, self.commit) = (kind, author, parent, commit)
    }

    var isValid: Bool {
        author.utf8.count <= Limits.labelValueBytesMax && parent.map { $0.isEmpty || Names.isWord($0) } != false
            && commit.map { $0.utf8.count <= Limits.labelValueBytesMax } != false
    }
}

/// What a publish does besides adding a version. It needs `FeatureVersion.sixth`.
package struct Placement: Sendable, Hashable, Codable {
    /// The cluster fills in `movedLatest`, and the author unless the version is brought in.
    package var origin: VersionOrigin
    /// The ref that moves to the version if that is new. `Publication.ifLatest` is about this ref.
    package var ref: String?
    /// When a version that is brought in was first published; nil for now.
    package var time: UInt64?

    /// A push.
    package init(movesLatest: Bool = true) { (origin, ref) = (VersionOrigin(), movesLatest ? RefTable.latest : nil) }

    /// A Hub client's commit to a branch.
    ///
    /// - Parameter parent: the version that it changes; nil for none.
    package init(committingTo branch: String, parent: String?) {
        (origin, ref) = (VersionOrigin(branch == RefTable.main ? .push : .branch, parent: parent ?? ""), branch)
    }

    /// A version that exists elsewhere, or under another name. It moves no ref, and it may bring a deleted version back.
    package init(importing origin: VersionOrigin, publishedAt time: UInt64?) {
        (self.origin, self.time) = (origin, time)
        self.origin.isBroughtIn = true
    }

    /// A version or an entry of the cache that moves no ref.
    package init(adding origin: VersionOrigin) { self.origin = origin }

    /// Whether it is a Hub client's commit.
    package var isCommit: Bool { ref != nil && origin.parent != nil }

    /// Whether a cluster without `ReplicatedState.hasRefs` would move another ref than this asks for.
    package var needsRefs: Bool {
        ref.map { ![RefTable.latest, RefTable.main].contains($0) } ?? !origin.isBroughtIn
    }

    /// Why no publish can have it, if so.
    package var refusal: Refusal? {
        let isRef = ref.map { Names.isWord($0) && ModelName.wholeNumber($0) == nil } != false
        let mayMove = !origin.isBroughtIn && [.push, .branch].contains(origin.kind)
        guard origin.isValid, isRef, ref == nil || mayMove, time == nil || origin.isBroughtIn else {
            return Refusal(.invalidArgument, "No version can have this origin, or move this ref.")
        }
        return nil
    }
}

extension VersionOrigin: Coded {
    package static var codedName: String { "origin of a version" }

    package func encode(into writer: inout ByteWriter) {
        writer.byte(kind.rawValue)
        writer.text(author)
        writer.optionalText(parent)
        writer.optionalText(commit)
        writer.bool(movedLatest)
        writer.bool(isBroughtIn)
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> VersionOrigin {
        let tag = try reader.byte()
        guard let kind = Kind(rawValue: tag) else { throw .unknownTag(what: codedName, tag) }
        var origin = VersionOrigin(
            kind, author: try reader.text(), parent: try reader.optionalText(), commit: try reader.optionalText())
        (origin.movedLatest, origin.isBroughtIn) = (try reader.bool(), try reader.bool())
        guard origin.isValid else { throw .invalid(what: codedName) }
        return origin
    }
}

extension Placement: Coded {
    package static var codedName: String { "placement of a version" }

    package func encode(into writer: inout ByteWriter) {
        origin.encode(into: &writer)
        writer.optionalText(ref)
        writer.bool(time != nil)
        if let time { writer.varint(time) }
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> Placement {
        var placement = Placement(adding: try .decode(from: &reader))
        placement.ref = try reader.optionalText()
        placement.time = try reader.bool() ? try reader.varint() : nil
        return placement
    }
}
