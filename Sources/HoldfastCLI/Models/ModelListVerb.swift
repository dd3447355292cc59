internal import Primitives
internal import ArgumentParser
internal import Foundation
internal import Holdfast

/// `model list [NAME[@VERSION]]`.
struct ModelListVerb: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List the models and their versions.",
        discussion: """
            OWN is the space that a version takes on each node after deduplication: the bytes that it shares with no \
            other version.

            Example:
              holdfast model list all-minilm
              holdfast model list --label stage=prod --match 'llama*'
            """)

    /// What a list says instead of an empty table.
    static let emptyStore = "You have no models yet. Push one with: holdfast model push NAME DIR"

    @Argument(help: "Only this model, as NAME or NAME@VERSION.")
    var model: String?
    @Option(help: "The same as NAME@VERSION.")
    var version: String?
    @Option(help: ArgumentHelp("Only versions with this label. Repeat it for more.", valueName: "key=value"))
    var label: [String] = []
    @Option(help: ArgumentHelp("Only models whose name matches, such as 'llama*'.", valueName: "pattern"))
    var match: String?
    @Flag(help: "List the deleted versions that you can still undelete.")
    var deleted = false
    @Flag(help: "List the models in the mirror's cache, and the blocked ones.")
    var partial = false
    @OptionGroup
    var read: ReadOptions
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func validate() throws {
        if version != nil, model == nil { throw ValidationError("--version needs the name of a model.") }
        if partial, deleted || !label.isEmpty {
            throw ValidationError("--partial lists the cache, so it cannot be used with --label or --deleted.")
        }
    }

    func run() async throws {
        let reference = try model.map { try ModelArgument.reference($0, version: version) }
        if partial { return try await listMirrored(reference) }
        let labels = try NoteOptions.labels(label)
        let (all, models, own, cached, doubts) = try await global.withStore { store in
            var stored = try await store.withListings(of: reference?.name, read.consistency)
            if let name = reference?.name, stored.isEmpty,
                let home = try await store.home(of: name, consistency: read.consistency).fallback, home != name
            {
                stored = try await store.withListings(of: home, read.consistency)
            }
            var all = stored.filter { !$0.isPartial }
            if let word = reference?.version {
                let named = all.filter {
                    $0.version == word || ($0.aliases + $0.tags).contains(word) || $0.fetchedCommit == word
                }
                all = named.isEmpty && ["latest", "main"].contains(word) ? all.filter(\.isLatest) : named
            }
            let models = all.filter { model in
                model.isDeleted == deleted && fnmatch(match ?? "*", model.name, 0) == 0
                    && labels.allSatisfy { model.labels[$0] == $1 }
            }
            let own = try await store.ownBytes(of: models, consistency: read.consistency)
            let noted = deleted || global.json ? [] : stored
            let kept = Dictionary(grouping: noted.filter { !$0.isDeleted }, by: \.name)
            let cached = kept.filter { $0.value.allSatisfy(\.isPartial) }.keys.sorted()
            return (all, models, own, cached, noted.doubtfulNames.map(\.text))
        }
        for doubt in doubts { StandardError.line("Note: \(doubt)") }
        if !cached.isEmpty {
            let more = cached.count > 1 ? " and \(Report.count(cached.count - 1, "other model"))" : ""
            StandardError.line(
                "Note: The mirror's cache has files of \(cached[0])\(more). List them with: holdfast model list --partial"
            )
            if all.isEmpty, reference == nil { return }
        }
        if let reference, !all.contains(where: { deleted || !$0.isDeleted }) { throw Failure.noModel("\(reference)") }
        if global.json { return StandardOutput.json(["models": zip(models, own).map(VersionDocument.init)]) }
        if deleted, models.isEmpty { return StandardError.line("There is no version to undelete.") }
        if !deleted, !all.isEmpty, all.allSatisfy(\.isDeleted) {
            return StandardError.line("All models are deleted. List them with: holdfast model list --deleted")
        }
        guard !models.isEmpty else {
            return StandardError.line(
                all.isEmpty ? Self.emptyStore : "No version fits. List all with: holdfast model list")
        }
        var table = Table(
            [
                ("MODEL", .left), ("VERSION", .left), ("REFS", .left), ("SIZE", .right), ("OWN", .right),
                ("FILES", .right),
                ("REVISION", .right), (deleted ? "FREED AFTER" : "PUBLISHED", .right), ("LABELS", .left),
                ("MESSAGE", .left),
            ],
            wideOnly: ["FILES", "REVISION", "LABELS", "MESSAGE"])
        for (model, own) in zip(models, own) {
            let marks = (model.retired ? " (retired)" : "") + (model.incomplete == nil ? "" : " (incomplete)")
            table.add([
                model.name, model.version + marks,
                (model.aliases + model.tags + (model.isLatest ? ["latest"] : [])).joined(separator: ","),
                Units.bytes(model.bytes), own.map(Units.bytes) ?? "?",
                "\(model.files)", "\(model.revision)",
                Units.time(milliseconds: model.freedAfterMilliseconds ?? model.publishedMilliseconds),
                model.labelWords.joined(separator: ","), model.message,
            ])
        }
        table.print()
    }

    private func listMirrored(_ reference: ModelReference?) async throws {
        let models = try await global.withStore { store in
            var names = reference.map { [$0.name.lowercased()] }
            if let reference, let home = try await store.home(of: reference.name, consistency: read.consistency).fetched
            {
                names?.append(home.lowercased())
            }
            return try await store.mirroredModels(consistency: read.consistency).filter { model in
                let commits = model.commits + model.blockedCommits
                return names?.contains(model.name.lowercased()) != false && fnmatch(match ?? "*", model.name, 0) == 0
                    && reference?.version.map { word in commits.contains { $0.hasPrefix(word) } } != false
            }
        }
        if let reference, models.isEmpty { throw Store.notCached(reference) }
        if global.json { return StandardOutput.json(["models": models]) }
        guard !models.isEmpty else { return StandardError.line("The mirror's cache has no such model.") }
        func shown(_ isWhole: Bool, _ commits: [String]) -> String {
            isWhole ? "yes" : commits.isEmpty ? "no" : commits.map { $0.prefix(7) }.joined(separator: ",")
        }
        var table = Table(
            [
                ("MODEL", .left), ("SIZE", .right), ("FILES", .right), ("LAST USED", .right), ("PUBLIC", .left),
                ("PINNED", .left), ("BLOCKED", .left), ("COMMITS", .left),
            ], wideOnly: ["COMMITS"])
        for model in models {
            table.add([
                model.name, Units.bytes(model.bytes), "\(model.files)",
                model.lastUsedMilliseconds.map { Units.time(milliseconds: $0) } ?? "-", shown(model.isPublic, []),
                shown(model.isPinned, model.pinnedCommits), shown(model.isBlocked, model.blockedCommits),
                model.commits.joined(separator: ","),
            ])
        }
        table.print()
    }
}

extension Failure {
    /// The store has no model of this name.
    static func noModel(_ name: String) -> Failure {
        Failure(HoldfastError(.notFound, "There is no model \(name). List the models with: holdfast model list"))
    }
}
