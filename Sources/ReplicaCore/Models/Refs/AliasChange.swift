internal import Primitives

/// A command that changes one ref.
package struct AliasChange: Sendable, Hashable {
    package enum Step: Sendable, Hashable {
        /// Moves the alias to this version, or to the version that this other alias names.
        case set(String)
        /// Undoes the last move that was not undone yet.
        case rollBack
        case delete
        /// Makes a tag of this version.
        case tag(String)
        /// Tells the alias's followers to fetch this version. The alias does not move.
        case prepare(String)
    }

    /// What must be true of the alias before the change.
    package enum Condition: Sendable, Hashable {
        case always
        case absent
        case names(String)
    }

    package var name: String
    package var alias: String
    package var step: Step
    package var condition: Condition
    /// Lets `set` and `rollBack` take an incomplete version. It needs `FeatureVersion.sixth`.
    package var allowsIncomplete = false
    /// Makes `set` the second step of an import. It then takes an incomplete version, and followers skip the move if a
    /// Hub commit has made that version: the import may have only the first commits of an upload.
    package var followsImport = false

    package init(name: String, alias: String, _ step: Step, if condition: Condition = .always) {
        self.name = name
        self.alias = alias
        self.step = step
        self.condition = condition
    }

    /// The versions that the command names.
    var versions: [String] {
        var versions: [String] = []
        if case .set(let version) = step { versions.append(version) }
        if case .tag(let version) = step { versions.append(version) }
        if case .prepare(let version) = step { versions.append(version) }
        if case .names(let version) = condition { versions.append(version) }
        return versions
    }

    var makesTag: Bool { if case .tag = step { true } else { false } }

    var prepares: Bool { if case .prepare = step { true } else { false } }

    /// Whether it needs `ReplicatedState.hasRefs`.
    package var needsRefs: Bool {
        makesTag || prepares || followsImport || alias == RefTable.latest || ModelName.wholeNumber(alias) != nil
    }

    /// Whoever may push can move `latest`, or give files a name, by a push too.
    var access: Access {
        guard makesTag || alias == RefTable.latest else { return .model(.alias, name) }
        return .either([.model(.alias, name), .all([.model(.push, name), .model(.pull, name)])])
    }

    /// Why no ref can have this name, if so. Only a tag can take a number away from future versions.
    var refusalOfAlias: Refusal? {
        if alias == RefTable.latest && step == .delete || makesTag && [RefTable.latest, RefTable.main].contains(alias) {
            return Refusal(
                .invalidArgument, "'\(alias)' names the last push. You can move it, but not delete it or make it a tag."
            )
        }
        if prepares, alias == RefTable.latest {
            return Refusal(.invalidArgument, "Every push moves 'latest'. Use an alias of your own, such as prod.")
        }
        if Names.isWord(alias), makesTag || step == .delete || ModelName.wholeNumber(alias) == nil { return nil }
        return Refusal(
            .invalidArgument,
            "That name is not allowed for an alias. Use a word such as prod, not a number: up to "
                + "\(Limits.versionBytesMax) letters, digits, '.', '_' and '-'.")
    }
}

extension AliasChange: Coded {
    package static var codedName: String { "change of an alias" }

    package func encode(into writer: inout ByteWriter) {
        writer.text(name)
        writer.text(alias)
        switch step {
        case .set(let version):
            writer.byte(followsImport ? 9 : allowsIncomplete ? 4 : 1)
            writer.text(version)
        case .rollBack: writer.byte(allowsIncomplete ? 5 : 2)
        case .delete: writer.byte(3)
        case .tag(let version):
            writer.byte(6)
            writer.text(version)
        case .prepare(let version):
            writer.byte(allowsIncomplete ? 8 : 7)
            writer.text(version)
        }
        switch condition {
        case .always: writer.byte(0)
        case .absent: writer.byte(1)
        case .names(let version):
            writer.byte(2)
            writer.text(version)
        }
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> AliasChange {
        let (name, alias) = (try reader.text(), try reader.text())
        var change = AliasChange(name: name, alias: alias, .delete)
        switch try reader.byte() {
        case 1: change.step = .set(try reader.text())
        case 2: change.step = .rollBack
        case 3: change.step = .delete
        case 4: (change.step, change.allowsIncomplete) = (.set(try reader.text()), true)
        case 5: (change.step, change.allowsIncomplete) = (.rollBack, true)
        case 6: change.step = .tag(try reader.text())
        case 7: change.step = .prepare(try reader.text())
        case 8: (change.step, change.allowsIncomplete) = (.prepare(try reader.text()), true)
        case 9: (change.step, change.followsImport) = (.set(try reader.text()), true)
        case let tag: throw .unknownTag(what: codedName, tag)
        }
        switch try reader.byte() {
        case 0: change.condition = .always
        case 1: change.condition = .absent
        case 2: change.condition = .names(try reader.text())
        case let tag: throw .unknownTag(what: codedName, tag)
        }
        return change
    }
}
