internal import ArgumentParser
internal import Holdfast

/// `model copy NAME[@VERSION] NAME[@VERSION]`.
struct ModelCopy: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "copy",
        abstract: "Copy a version to another name. It takes no space.",
        discussion: """
            The copy has the files and the labels of the original, and deduplication stores the files only once. The \
            copy stays when the original is deleted. It becomes 'latest' only in a model that has none.

            Example:
              holdfast model copy all-minilm@1 acme/search
            """)

    @OptionGroup
    var model: ModelArgument
    @Argument(help: "The copy, as NAME or NAME@VERSION.")
    var target: String
    @OptionGroup
    var notes: NoteOptions
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        let (source, target) = (try model.reference(), try ModelReference(parsing: target))
        let labels = try notes.labels()
        let result = try await global.withStore { store in
            try await store.copy(source, to: target, message: notes.message, labels: labels)
        }
        PushReport(result: result).print(
            "copied \(source) to \(result.model.reference): \(Units.bytes(result.model.bytes)), 0 B new",
            json: global.json, notes: notes)
    }
}
