internal import Primitives
internal import ArgumentParser
internal import Holdfast
internal import Synchronization

/// `model push NAME PATH`.
struct ModelPush: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "push",
        abstract: "Publish a directory or a file as a version of a model.",
        discussion: """
            The push uses deduplication: it sends only the bytes that the cluster lacks. When the command ends, a \
            majority of the nodes has every byte on disk. Without a version, the next number is used. A new \
            version becomes 'latest', whatever it is called. An interrupted push prints the command that resumes \
            it.

            The push refuses tokens, private keys, and links that leave the directory. It leaves out .git, .env, \
            .cache/huggingface, what operating systems add, and the directories of Holdfast. To push one of them too, \
            spell its name out: --include '*' --include .git

            Example:
              holdfast model push all-minilm ./all-minilm
              holdfast model push acme/llm@2026-01 ./llm --message 'More data'
              holdfast model push all-minilm ./all-minilm --exclude '*.bin'
            """)

    @OptionGroup
    var model: ModelArgument
    @Argument(
        help: "A directory or one file.", completion: .directory,
        transform: { $0 == "-" ? $0 : try TypedPath.argument($0) })
    var path: String
    @Option(
        help: ArgumentHelp(
            "The model that this one was made from. Other nodes then fetch only the deltas.",
            valueName: "name[@version]"))
    var base: String?
    @Option(help: ArgumentHelp("Resume this interrupted push.", valueName: "id"))
    var upload: String?
    @Option(
        help: ArgumentHelp("Limit the upload throughput per second, such as 50MB.", valueName: "size"),
        transform: Units.rateArgument)
    var rateLimit: UInt64?
    @Flag(help: "Leave 'latest' where it is, as for a fix to an old line.")
    var noLatest = false
    @OptionGroup
    var older: KeepOptions
    @OptionGroup
    var share: PartOptions
    /// For the Python package: the files come as `FramedFiles`.
    @Flag(help: .hidden)
    var stream = false
    @OptionGroup
    var selection: SelectionOptions
    @OptionGroup
    var incomplete: IncompleteOption
    @OptionGroup
    var notes: NoteOptions
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func validate() throws {
        if path == "-", !stream { _ = try TypedPath.argument(path) }
        if rateLimit == 0 { throw ValidationError("--rate-limit must be 1 or more. Leave it out for no limit.") }
        if share.folder != nil, noLatest { throw ValidationError("A part is no version. Leave out --no-latest.") }
        if share.folder != nil, older.keep != nil {
            throw ValidationError("A part deletes nothing. Give --keep to the commit.")
        }
    }

    func run() async throws {
        let reference = try model.reference()
        let name = reference.name
        var options = PushOptions(
            version: reference.version, upload: upload, rateLimitBytesPerSecond: rateLimit,
            message: notes.message ?? "",
            labels: try notes.labels())
        selection.apply(to: &options)
        (options.allowIncomplete, options.movesLatest) = (incomplete.isAllowed, !noLatest)
        options.base = try base.map(ModelReference.init(parsing:))
        let streams = stream ? try FramedFiles.sources() : nil
        try share.apply(to: &options, streams: streams)
        options.readsOnce = stream
        let progress = Progress("push \(name)", style: Progress.style(json: global.json, hasLines: true))
        defer { progress.finish() }
        let begun = BegunUpload(typed: Shell.typed, isResumed: upload != nil)
        let result = try await Interrupt.guarding { [options] in
            try await global.withStore(creating: true) { store in
                if let streams {
                    return try await store.push(streams, as: name, options: options) { progress.update($0) }
                }
                do throws(HoldfastError) {
                    let result = try await store.push(
                        path, as: name, options: options,
                        progress: {
                            begun.note($0)
                            progress.update($0)
                        },
                        began: { begun.set($0) })
                    progress.finish()
                    return result
                } catch {
                    progress.finish()
                    // To go on with the upload of a part that has ended would replace a newer part.
                    guard share.folder != nil, error.code == .outcomeUnknown else { throw begun.explained(error) }
                    throw HoldfastError(
                        error.code,
                        "It is not known whether the part was stored. It may also have been committed or replaced "
                            + "since. Look for it with: holdfast model uploads list",
                        details: error.details)
                }
            }
        } onInterrupt: {
            progress.finish()
            let advice = stream ? "" : " What was sent is kept. Go on with:\n  \(begun.command)"
            StandardError.text("The push was interrupted." + advice)
            return ExitStatus.interrupted
        }
        progress.finish()
        if let part = options.part(from: result) { return part.print(json: global.json) }
        let model = result.model
        try await older.apply(after: result, global: global).print(
            "published \(model.reference): \(Units.files(model.files, bytes: model.bytes)), "
                + "\(Units.bytes(result.newBytes)) new"
                + Units.saving(wireBytes: result.wireBytes, of: result.newBytes), json: global.json, notes: notes)
    }
}

/// What a running push must know to tell its user how to go on.
final class BegunUpload: Sendable {
    private let state = Mutex<(id: String?, hasSent: Bool)>((nil, false))
    private let typed: [String]
    private let isResumed: Bool

    /// - Parameter isResumed: whether the arguments in `typed` name the upload.
    init(typed: [String], isResumed: Bool) {
        self.typed = typed
        self.isResumed = isResumed
    }

    /// Notes the upload's ID.
    func set(_ id: String) { state.withLock { $0.id = id } }

    /// Notes whether the cluster has some of the bytes.
    func note(_ progress: TransferProgress) {
        if progress.phase != .comparing, progress.doneBytes > 0 { state.withLock { $0.hasSent = true } }
    }

    /// The command that resumes the push.
    var command: String {
        guard !isResumed, let id = state.withLock({ $0.id }) else { return Shell.command(typed) }
        var words = typed
        words.insert(contentsOf: ["--upload", id], at: words.firstIndex(of: "--") ?? words.count)
        return Shell.command(words)
    }

    /// `error` with the command that resumes the push, if there is something to resume and that can help.
    func explained(_ error: HoldfastError) -> HoldfastError {
        let mayPass = ExitStatus.of(error.code) == ExitStatus.unavailable || error.code == .resourceExhausted
        guard error.code == .outcomeUnknown || mayPass && state.withLock({ $0.hasSent }) else { return error }
        var cause = error.message
        // A message suggests only one command.
        if let lead = Suggestion(in: cause)?.lead, let end = lead.ranges(of: ". ").last {
            cause = String(lead[...end.lowerBound])
        }
        if !cause.hasSuffix(".") { cause += "." }
        return HoldfastError(
            error.code, "\(cause) What was sent is kept, and it is safe to go on with: \(command)",
            details: error.details)
    }
}

/// Words for a command that a person copies into a shell.
enum Shell {
    /// The arguments of this run of the program.
    static var typed: [String] { Array(CommandLine.arguments.dropFirst()) }

    /// The command that runs this program with `arguments`.
    static func command(_ arguments: [String]) -> String { (["holdfast"] + arguments.map(word)).joined(separator: " ") }

    /// `text`, quoted where the shell would read it otherwise.
    static func word(_ text: String) -> String {
        let isPlain =
            !text.isEmpty && text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "./_-@:=+,%".contains($0)) }
        return isPlain
            ? text : "'" + text.split(separator: "'", omittingEmptySubsequences: false).joined(separator: "'\\''") + "'"
    }
}
