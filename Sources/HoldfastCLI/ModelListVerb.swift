internal import ArgumentParser
internal import Foundation
internal import Holdfast

/// `model list [NAME]`.
struct ModelListVerb: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List the models and their versions.",
        discussion: """
            Example:
              holdfast model list all-minilm
              holdfast model list --label stage=prod --match 'llama*'
            """)

    /// What a list says instead of an empty table.
    static let emptyStore = "There are no models yet. Push one with: holdfast model push NAME DIR"

    @Argument(help: "Only the versions of this model.")
    var name: String?
    @Option(help: ArgumentHelp("Only versions with this label. Repeat it for more.", valueName: "key=value"))
    var label: [String] = []
    @Option(help: ArgumentHelp("Only models whose name fits, such as 'llama*'.", valueName: "pattern"))
    var match: String?
    @OptionGroup
    var read: ReadOptions
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        let labels = try NoteOptions.labels(label)
        let all = try await global.withStore { try await $0.models(named: name, consistency: read.consistency) }
        if all.isEmpty, let name { throw Failure.noModel(name) }
        let models = all.filter { model in
            fnmatch(match ?? "*", model.name, 0) == 0 && labels.allSatisfy { model.labels[$0] == $1 }
        }
        if global.json { return StandardOutput.json(["models": models.map { VersionDocument($0) }]) }
        guard !models.isEmpty else {
            return StandardError.line(
                all.isEmpty ? Self.emptyStore : "No version fits. List all with: holdfast model list")
        }
        var table = Table(
            [
                ("MODEL", .left), ("VERSION", .left), ("ALIASES", .left), ("SIZE", .right), ("FILES", .right),
                ("REVISION", .right), ("PUBLISHED", .right), ("LABELS", .left), ("MESSAGE", .left),
            ], wideOnly: ["FILES", "REVISION", "LABELS", "MESSAGE"])
        for model in models {
            table.add([
                model.name, model.version, model.retired ? "(retired)" : model.aliases.joined(separator: ","),
                Units.bytes(model.bytes),
                "\(model.files)", "\(model.revision)", Units.time(milliseconds: model.publishedMilliseconds),
                model.labelWords.joined(separator: ","), model.message,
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
