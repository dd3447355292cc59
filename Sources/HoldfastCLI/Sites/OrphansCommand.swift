internal import ArgumentParser
internal import Foundation
internal import Holdfast

/// `holdfast site orphans …`: writes of this site that did not survive a failover.
struct OrphansCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "orphans",
        abstract: "Rescue writes that a failover left behind.",
        discussion: """
            Orphans are writes of an old primary that the new primary never got. Run these commands at the old \
            primary, after it has rejoined.

            Example:
              holdfast site orphans list
            """,
        subcommands: [List.self, Export.self, Replay.self, Drop.self])

    /// `site orphans list`.
    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list",
            abstract: "List the writes that the primary never got.",
            discussion: """
                Each line has the group, the revision, the kind of change and the name. A group is what a rejoin \
                undid in one step. --json adds the values.

                Example:
                  holdfast site orphans list
                """)

        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            var isEmpty = true
            try await global.forEachOrphan { orphan in
                defer { isEmpty = false }
                if global.json { return StandardOutput.json(OrphanDocument(orphan)) }
                if isEmpty { StandardError.line("Each line has the group, the revision, the change and the name.") }
                for change in OrphanDocument(orphan).changes {
                    StandardOutput.line("\(orphan.rewind)  \(orphan.revision)  \(change.type)  \(change.name)")
                }
            }
            if isEmpty, !global.json { StandardError.line("This site has no orphans.") }
        }
    }

    /// `site orphans export FILE`.
    struct Export: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "export",
            abstract: "Save the orphans to a file, one JSON object a line.",
            discussion: """
                The file names models, but does not contain their files. Only a replay or a snapshot saves those.

                Example:
                  holdfast site orphans export orphans.jsonl
                """)

        @Argument(help: "The file to make.", transform: TypedPath.argument)
        var file: String
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        private struct Document: Encodable {
            var file: String
            var orphans: Int
        }

        func run() async throws {
            let (count, models) = try await global.exportOrphans(to: file)
            if !models.isEmpty {
                StandardError.line(
                    "The file names \(Report.count(models.count, "model version")), but has no weights. To save these, "
                        + "type: holdfast site orphans replay --if-unchanged --save-skipped DIR")
            }
            if global.json { return StandardOutput.json(Document(file: file, orphans: count)) }
            StandardOutput.line("Saved \(Report.count(count, "orphan")) to \(file).")
        }
    }

    /// `site orphans drop --through N`.
    struct Drop: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "drop",
            abstract: "Delete orphans permanently.",
            discussion: """
                If the primary lacks some of their versions, values or aliases, the command lists these, and asks.

                Example:
                  holdfast site orphans drop --through 4711
                """)

        @Option(help: ArgumentHelp("The last group to delete: the first column of the list.", valueName: "group"))
        var through: UInt64
        @OptionGroup
        var consent: Consent
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            let left = try await consent.asking(json: global.json) { allowingLoss in
                try await global.withStore { store in
                    try await store.dropSiteOrphans(through: through, allowingLoss: allowingLoss)
                    return try await store.siteOrphans(limit: 1).first
                }
            }
            if global.json { return StandardOutput.json(["nextGroup": left?.rewind]) }
            StandardOutput.line(
                left.map { "Group \($0.rewind) still has orphans. List them with: holdfast site orphans list" }
                    ?? "No orphans are left.")
        }
    }
}

extension GlobalOptions {
    /// Writes every orphan of the site, or of one node, to a new file, one JSON object a line. Returns how many there
    /// are and the versions that they have published, once the file is on the disk.
    func exportOrphans(of node: UInt64? = nil, to file: String) async throws -> (count: Int, models: [ModelReference]) {
        let output = try NewFile(file)
        var (count, models) = (0, [ModelReference]())
        do {
            try await Progress.showing("orphans export", json: json) { _ in
                try await forEachOrphan(of: node) { orphan in
                    try output.write(line: JSON.text(OrphanDocument(orphan)))
                    count += 1
                    for case .published(let model) in orphan.changes where !model.retired {
                        models.append(model.reference)
                    }
                }
            }
        } catch {
            output.remove()
            throw error
        }
        try output.finish()
        return (count, models)
    }

    /// Calls `body` for every orphan of the site, or of one node, in order.
    func forEachOrphan(of node: UInt64? = nil, _ body: (SiteOrphan) throws -> Void) async throws {
        try await withStore { store in
            var last: SiteOrphan?
            while true {
                let page =
                    if let node {
                        try await store.nodeOrphans(of: node, after: last)
                    } else {
                        try await store.siteOrphans(after: last)
                    }
                guard let end = page.last else { return }
                for orphan in page { try body(orphan) }
                last = end
            }
        }
    }
}

/// One orphan of `site orphans list --json`.
struct OrphanDocument: Encodable {
    struct Change: Encodable {
        var type: String
        var name: String
        var value: String?
        var encoding: String?
    }

    var rewind: UInt64
    var revision: Revision
    var epoch: UInt64
    var undone: UInt64
    var changes: [Change]

    init(_ orphan: SiteOrphan) {
        rewind = orphan.rewind
        revision = orphan.revision
        epoch = orphan.epoch
        undone = orphan.undoneMilliseconds
        changes = orphan.changes.map { change in
            switch change {
            case .put(let key, let value):
                let text = EncodedBytes(value)
                return Change(type: "put", name: "\(key)", value: text.text, encoding: text.encoding)
            case .delete(let keys): return Change(type: "delete", name: keys.words)
            case .alias(let move): return Change(type: "alias", name: "\(move.name)@\(move.alias)", value: move.version)
            case .published(let model):
                return Change(type: model.retired ? "retired" : "published", name: "\(model.name)@\(model.version)")
            case .deleted(let name, let version): return Change(type: "deleted", name: "\(name)@\(version)")
            case .token(let token): return Change(type: "token-\(token.state)", name: token.name, value: token.id)
            case .role(let name, let grants):
                let words = grants?.flatMap(\.words).joined(separator: " ")
                return Change(type: grants == nil ? "role-deleted" : "role-set", name: name, value: words)
            case .rule(let name): return Change(type: "rule", name: name)
            }
        }
    }
}

extension KeyScope {
    /// The scope as people read it: a key, `PREFIX*`, `FROM..<BELOW` or `FROM...`.
    fileprivate var words: String {
        switch self {
        case .key(let key): "\(key)"
        case .prefix(let prefix): "\(prefix)*"
        case .range(let from, let below): "\(from)..<\(below)"
        case .from(let from): "\(from)..."
        }
    }
}
