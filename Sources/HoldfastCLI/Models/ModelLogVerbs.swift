internal import ArgumentParser
internal import Holdfast

/// `model log NAME`.
struct ModelLogVerb: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "log",
        abstract: "Show versions, and who moved which ref, newest first.",
        discussion: """
            The refs are the aliases, the tags and 'latest'. New bytes are those that no other version had at the \
            time of the push. NAME@VERSION or NAME@REF shows only what happened to that version or ref.

            Example:
              holdfast model log all-minilm
            """)

    @OptionGroup
    var model: ModelArgument
    @Option(help: ArgumentHelp("Show only the newest N events.", valueName: "n"))
    var limit: Int?
    @OptionGroup
    var read: ReadOptions
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func validate() throws {
        if let limit, limit < 1 { throw ValidationError("--limit must be 1 or more.") }
    }

    func run() async throws {
        let reference = try model.reference()
        let limit = limit ?? .max
        let events = try await global.withStore { store in
            try await store.log(
                of: reference.name, limit: reference.version == nil ? limit : .max, consistency: read.consistency)
        }.filter { $0.concerns(reference) }.prefix(limit)
        if events.isEmpty { throw Failure.noModel("\(reference)") }
        if global.json { return StandardOutput.json(["events": events.map(ModelEventDocument.init)]) }
        for event in events { event.print() }
    }
}

/// `model watch NAME`.
struct ModelWatch: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "watch",
        abstract: "Print new versions and alias moves as they happen.",
        discussion: """
            NAME@ALIAS prints only the moves of that alias. With --json, each event is one line. Ctrl-C ends the \
            command with status 0.

            Example:
              holdfast model watch all-minilm
            """)

    @OptionGroup
    var model: ModelArgument
    @Option(help: ArgumentHelp("Begin at revision N instead of now.", valueName: "n"))
    var from: UInt64?
    @Option(help: ArgumentHelp("End after N events.", valueName: "n"))
    var count: Int?
    @OptionGroup
    var read: ReadOptions
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func validate() throws {
        if let count, count < 1 { throw ValidationError("--count must be 1 or more.") }
    }

    func run() async throws {
        let reference = try model.reference()
        Interrupt.exitWhenReaderLeaves()
        try await Interrupt.guarding {
            try await global.withStore { store in
                let newest = try await store.log(of: reference.name, limit: 1, consistency: read.consistency).first
                if !global.json {
                    let state = newest == nil ? ", which does not exist yet" : ""
                    StandardError.line("Watching \(reference)\(state). Press Ctrl-C to stop.")
                    await SiteNote.printNow(of: store)
                }
                let first = from ?? (newest?.revision ?? 0) &+ 1
                var seen = 0
                for try await event in store.watch(model: reference.name, from: first, consistency: read.consistency)
                where event.concerns(reference) {
                    if global.json { StandardOutput.json(ModelEventDocument(event)) } else { event.print() }
                    seen += 1
                    if seen == count || StandardOutput.hasNoReader { return }
                }
            }
        } onInterrupt: {
            ExitStatus.ok
        }
    }
}

extension ModelEvent {
    /// Whether the event is about this version or ref. Before feature version 6, any event of a version could move `latest`.
    fileprivate func concerns(_ reference: ModelReference) -> Bool {
        guard let word = reference.version else { return true }
        return [version, alias, previous].contains(word) || word == "latest" && alias == nil && cause == nil
    }

    /// Prints one line, and the message of a new version under it.
    fileprivate func print() {
        let noun = model?.tags.contains(alias ?? "") == true ? "tag" : "alias"
        let (version, alias) = (version ?? "", alias.map { $0 == "latest" ? $0 : "\(noun) \($0)" } ?? "")
        let sizes = model.map { ": \(Units.bytes($0.bytes)), \(Units.bytes($0.newBytes)) new" } ?? ""
        let what =
            switch kind {
            case .published: "version \(version) published\(sizes)"
            case .deleted: "version \(version) deleted"
            case .undeleted: "version \(version) brought back"
            case .aliasSet: "\(alias) \(previous.map { "moved from \($0)" } ?? "set") to \(version)"
            case .aliasRolledBack: "\(alias) rolled back from \(previous ?? "") to \(version)"
            case .aliasDeleted: "\(alias) deleted; it named \(previous ?? "")"
            }
        let time = Units.time(milliseconds: timeMilliseconds)
        let how =
            switch cause {
            case .hubCommit: " in a Hub commit"
            case .import: " in an import"
            case .deletion where self.alias != nil: " in a deletion"
            case .undelete where self.alias != nil: " in an undelete"
            default: ""
            }
        let who = author.map { ", by \($0)\(how)" } ?? ""
        StandardOutput.line("\(time)  \(what)\(who)" + (Screen.isWide ? " (revision \(revision))" : ""))
        guard kind == .published, let model else { return }
        for line in model.message.split(separator: "\n") {
            StandardOutput.line(String(repeating: " ", count: time.count + 4) + line)
        }
    }
}

/// An event of `model log` and `model watch`, and the answer of the verbs that change an alias.
struct ModelEventDocument: Encodable {
    var event: String
    var name: String
    var revision: Revision
    var timeMilliseconds: UInt64
    var version: String?
    var alias: String?
    var previous: String?
    var author: String?
    var cause: String?
    /// These four only for a new version.
    var message: String?
    var labels: [String: String]?
    var bytes: UInt64?
    var newBytes: UInt64?

    init(_ found: ModelEvent) {
        event = found.kind.rawValue
        name = found.name
        revision = found.revision
        timeMilliseconds = found.timeMilliseconds
        version = found.version
        alias = found.alias
        previous = found.previous
        author = found.author
        cause = found.cause?.rawValue
        guard found.kind == .published, let model = found.model else { return }
        message = model.message
        labels = model.labels
        bytes = model.bytes
        newBytes = model.newBytes
    }
}
