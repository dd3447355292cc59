/// The command that deletes, undeletes, frees or retires versions of one model: all of them, or none.
package struct Deletion: Sendable, Hashable {
    /// A condition that the state machine checks first. If it is false, the command changes nothing.
    package enum Condition: Sendable, Hashable {
        /// `latest` names this version. Empty if there must be none.
        case latest(String)
        /// No listing or whole version of a fetched commit has come or come back after this revision. It may need the
        /// single files, or belong to the commit that is deleted.
        case listingsAsAt(UInt64)
    }

    package var name: String
    /// Versions, not aliases.
    package var versions: [String]
    /// The state that they get.
    package var state: ModelRecord.State
    /// Whether their aliases are deleted with them. Otherwise an alias makes the command fail.
    package var isForced: Bool
    /// It needs `FeatureVersion.fifth`.
    package var condition: Condition?
    /// Whether the command retires the versions instead. It then needs `FeatureVersion.fourth`.
    package private(set) var retires = false

    /// Stands in the place of the state.
    private static let retirementTag: UInt8 = 120

    /// The command that retires versions.
    package init(retiring versions: [String], of name: String) {
        self.init(name, versions, to: .undeleted)
        retires = true
    }

    package init(
        _ name: String, _ versions: [String], to state: ModelRecord.State, isForced: Bool = false,
        if condition: Condition? = nil
    ) {
        self.condition = condition
        self.name = name
        self.versions = versions
        self.state = state
        self.isForced = isForced
    }

    /// Why this command can never be applied, if so.
    var refusal: Refusal? {
        guard state != .published else { return Refusal(.invalidArgument, "Only a push can publish a version.") }
        guard (1...Limits.deletionVersionsMax).contains(versions.count), Set(versions).count == versions.count else {
            return Refusal(
                .invalidArgument, "A deletion must name 1 to \(Limits.deletionVersionsMax) different versions.")
        }
        return nil
    }
}

extension Deletion: Coded {
    package static var codedName: String { "deletion" }

    package func encode(into writer: inout ByteWriter) {
        writer.text(name)
        writer.varint(versions.count)
        for version in versions { writer.text(version) }
        writer.byte(retires ? Self.retirementTag : state.rawValue)
        switch condition {
        case nil: writer.bool(isForced)
        case .latest(let version):
            writer.byte(isForced ? 3 : 2)
            writer.text(version)
        case .listingsAsAt(let revision):
            writer.byte(isForced ? 5 : 4)
            writer.varint(revision)
        }
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> Deletion {
        let name = try reader.text()
        let count = try reader.count(itemBytes: 1)
        guard count <= Limits.deletionVersionsMax else { throw .invalid(what: "number of versions in a deletion") }
        var versions: [String] = []
        for _ in 0..<count { versions.append(try reader.text()) }
        var ahead = reader
        if try ahead.byte() == retirementTag, try !ahead.bool() {
            reader = ahead
            return Deletion(retiring: versions, of: name)
        }
        var deletion = Deletion(name, versions, to: try .decode(from: &reader))
        let flags = try reader.byte()
        guard flags < 6 else { throw .unknownTag(what: codedName, flags) }
        deletion.isForced = flags & 1 != 0
        if flags & 2 != 0 { deletion.condition = .latest(try reader.text()) }
        if flags & 4 != 0 { deletion.condition = .listingsAsAt(try reader.varint()) }
        return deletion
    }
}

extension Refusal {
    /// Somebody asks for a version that is hidden.
    package static func isDeleted(_ name: String, _ version: String, isFreed: Bool) -> Refusal {
        let label = "\(name)@\(version)"
        return Refusal(
            .notFound,
            isFreed
                ? "\(label) was deleted for good. See when with: holdfast model log \(name)"
                : "\(label) is deleted. Bring it back with: holdfast model undelete \(label)")
    }

    /// A new version cannot have the name of a deleted one.
    package static func wasDeleted(_ name: String, _ version: String) -> Refusal {
        Refusal(
            .alreadyExists,
            "\(name)@\(version) was deleted, and its name cannot be used again. Choose another name for the version, "
                + "or leave it out.")
    }

    /// A condition on `latest` does not hold.
    package static func latestHasChanged(_ name: String) -> Refusal {
        Refusal(
            .preconditionFailed,
            "The latest version of \(name) has changed, so nothing was published. See what happened "
                + "with: holdfast model log \(name)")
    }

    /// An alias or a tag protects its version.
    package static func isProtected(_ name: String, _ version: String, by ref: String, isTag: Bool) -> Refusal {
        let (kind, step) = isTag ? ("tag", "Delete") : ("alias", "Move")
        return Refusal(
            .preconditionFailed,
            "The \(kind) \(ref) protects \(name)@\(version). \(step) the \(kind) first, or add --force to delete it too."
        )
    }
}
