internal import ArgumentParser
internal import Foundation
internal import Holdfast

/// `model commit NAME --folder F --parts N`.
struct ModelCommit: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "commit",
        abstract: "Publish the parts that several writers have pushed.",
        discussion: """
            Each writer pushes its files with --folder and --part. The commit joins them into one new version with \
            the label 'folder', and sends no weights. It publishes nothing if a part is missing or left over, if the \
            parts are from two attempts, or if their files do not make a whole model.

            Example:
              holdfast model push team/run ./shard --folder step-100 --part 0 --attempt j7
              holdfast model commit team/run --folder step-100 --parts 1 --attempt j7
            """)

    @OptionGroup
    var model: ModelArgument
    @Option(help: ArgumentHelp("The folder that the parts were pushed to.", valueName: "name"))
    var folder: String
    @Option(help: ArgumentHelp("How many parts there are. They count from 0.", valueName: "n"))
    var parts: Int?
    @Option(help: ArgumentHelp("Refuse parts of any other attempt.", valueName: "id"))
    var attempt: String?
    /// For the Python package: standard input has the paths and lengths of files that are parts of their own.
    @Flag(help: .hidden)
    var files = false
    @OptionGroup
    var older: KeepOptions
    @OptionGroup
    var incomplete: IncompleteOption
    @OptionGroup
    var notes: NoteOptions
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func validate() throws {
        if files == (parts != nil) { throw ValidationError("Say how many parts there are, with --parts N.") }
        if files, attempt != nil { throw ValidationError("--attempt goes with --parts.") }
    }

    func run() async throws {
        let (target, message, labels) = (try model.reference(), notes.message ?? "", try notes.labels())
        let lengths = files ? try Self.lengths() : [:]
        let result = try await global.withStore { store in
            guard let parts else {
                return try await store.commit(target, folder: folder, files: lengths, message: message, labels: labels)
            }
            return try await store.commit(
                target, folder: folder, parts: parts, attempt: attempt, message: message, labels: labels,
                allowIncomplete: incomplete.isAllowed)
        }
        let model = result.model
        try await older.apply(after: result, global: global).print(
            "published \(model.reference): \(Units.files(model.files, bytes: model.bytes))", json: global.json)
    }

    private static func lengths() throws -> [String: UInt64] {
        let line = try Input.standard(limit: 8 << 20, what: "the list of files")
        guard let files = try? JSONDecoder().decode([String: [String: UInt64]].self, from: Data(line))["files"] else {
            throw Failure.usage("The input must be JSON with the lengths of the files.")
        }
        return files
    }
}

/// The options that make a push a part.
struct PartOptions: ParsableArguments {
    @Option(help: ArgumentHelp("Push a part into this folder. 'model commit' publishes the parts.", valueName: "name"))
    var folder: String?
    @Option(help: ArgumentHelp("The number of this part, from 0.", valueName: "n"))
    var part: Int?
    @Option(help: ArgumentHelp("The run of the job, such as its ID. Every part needs it.", valueName: "id"))
    var attempt: String?

    func validate() throws {
        if folder == nil, part != nil { throw ValidationError("--part needs --folder, such as --folder step-100.") }
        if part == nil, attempt != nil { throw ValidationError("--attempt goes with --folder and --part.") }
    }

    /// Makes the push a part, if a folder is given. A single streamed file needs no number.
    func apply(to options: inout PushOptions, streams: [FileSource]?) throws {
        guard let folder else { return }
        if let part { return try options.makePart(part, in: folder, attempt: attempt) }
        guard let file = streams?.first, streams?.count == 1 else {
            throw Failure.usage("--folder needs the number of this part, such as --part 0.")
        }
        options.makePart(ofFile: file.path, in: folder)
    }
}
