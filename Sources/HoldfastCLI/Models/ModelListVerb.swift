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
    @Flag(help: "List the single files and listings that were fetched from an upstream.")
    var partial = false
    @OptionGroup
    var read: ReadOptions
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func validate() throws {
        if version != nil, model == nil { throw ValidationError("--version needs the name of a model.") }
    }

    func run() async throws {
        let reference = try model.map { try ModelArgument.reference($0, version: version) }
        let labels = try NoteOptions.labels(label)
        let (all, models, own, unfinished, doubts) = try await global.withStore { store in
            var stored = try await store.storedVersions(of: reference?.name, consistency: read.consistency)
            if let name = reference?.name, stored.allSatisfy({ $0.fetched?.sameAs != nil }), !partial,
                let home = try await store.home(of: name, consistency: read.consistency).fallback, home != name
            {
                stored = try await store.storedVersions(of: home, consistency: read.consistency)
            }
            var all = stored.filter { $0.isPartial == partial }
            if let word = reference?.version {
                let wanted = word == "latest" && !all.contains { $0.version == word } ? stored.latest?.version : word
                all = all.filter { $0.version == wanted || $0.aliases.contains(word) || $0.fetchedCommit == word }
            }
            let models = all.filter { model in
                model.isDeleted == deleted && fnmatch(match ?? "*", model.name, 0) == 0
                    && labels.allSatisfy { model.labels[$0] == $1 }
            }
            let own = try await store.ownBytes(of: models, consistency: read.consistency)
            let noted = partial || deleted || global.json ? [] : stored
            return (all, models, own, Self.unfinished(in: noted), noted.doubtfulNames.map(\.text))
        }
        for doubt in doubts { StandardError.line("Note: \(doubt)") }
        if !unfinished.isEmpty {
            let more = unfinished.count > 1 ? " and \(Report.count(unfinished.count - 1, "other model"))" : ""
            StandardError.line(
                "Note: Only some files of \(unfinished[0])\(more) were fetched. List them with: holdfast model list --partial"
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
                all.isEmpty && !partial ? Self.emptyStore : "No version fits. List all with: holdfast model list")
        }
        var table = Table(
            [
                ("MODEL", .left), ("VERSION", .left), ("ALIASES", .left), ("SIZE", .right), ("OWN", .right),
                ("FILES", .right),
                ("REVISION", .right), (deleted ? "FREED AFTER" : "PUBLISHED", .right), ("LABELS", .left),
                ("MESSAGE", .left),
            ],
            wideOnly: Set(["FILES", "REVISION", "LABELS"] + (partial ? ["VERSION", "ALIASES", "OWN"] : ["MESSAGE"])))
        for (model, own) in zip(models, own) {
            let marks = (model.retired ? " (retired)" : "") + (model.incomplete == nil ? "" : " (incomplete)")
            table.add([
                model.name, model.version + marks, model.aliases.joined(separator: ","),
                Units.bytes(model.bytes), own.map(Units.bytes) ?? "?",
                "\(model.files)", "\(model.revision)",
                Units.time(milliseconds: model.freedAfterMilliseconds ?? model.publishedMilliseconds),
                model.labelWords.joined(separator: ","), model.message,
            ])
        }
        table.print()
    }

    /// The models of which some commit was fetched only in part.
    private static func unfinished(in versions: [ModelVersion]) -> [String] {
        func commits(where fits: (ModelVersion) -> Bool) -> Set<ModelReference> {
            Set(
                versions.filter { !$0.isDeleted && fits($0) && $0.fetched?.sameAs == nil }.map {
                    ModelReference(name: $0.name, version: $0.fetchedCommit)
                })
        }
        return Set(commits(where: \.isPartial).subtracting(commits(where: \.isFetched)).map(\.name)).sorted()
    }
}

extension Failure {
    /// The store has no model of this name.
    static func noModel(_ name: String) -> Failure {
        Failure(HoldfastError(.notFound, "There is no model \(name). List the models with: holdfast model list"))
    }
}
