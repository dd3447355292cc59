internal import ArgumentParser
internal import Holdfast
internal import Synchronization

/// `model pull NAME[@VERSION] [DIR]`.
struct ModelPull: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "pull",
        abstract: "Update a directory to a version of a model.",
        discussion: """
            Files of earlier pulls are replaced or removed, and your own files stay. If you have edited a pulled file, \
            or if a loader could take one of your files for the weights, the pull names it and changes nothing. To \
            resume after an interruption, run the command again. A pull waits for another pull into the same directory.

            Example:
              holdfast model pull all-minilm
              holdfast model pull all-minilm@1 ./model
              holdfast model pull all-minilm --file config.json
            """)

    @OptionGroup
    var model: ModelArgument
    @Argument(help: "Where the files go (default: ./NAME).", completion: .directory, transform: TypedPath.argument)
    var directory: String?
    @Option(help: ArgumentHelp("Pull only this file or folder. Repeat it for more.", valueName: "path"))
    var file: [String] = []
    @Flag(help: "Also replace or remove files that you have edited, or for an incomplete version.")
    var force = false
    @Flag(help: "Leave the files in the page cache, so that they load faster afterwards.")
    var cached = false
    @OptionGroup
    var read: ReadOptions
    @Flag(help: "Like --stale, but only if an up-to-date read times out.")
    var orStale = false
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func validate() throws {
        if orStale, read.consistency != .linearizable {
            throw ValidationError("Give only one of --or-stale, --stale and --min-revision.")
        }
    }

    func run() async throws {
        let reference = try model.reference()
        // With ORG/NAME in full, the models of two organisations never replace each other.
        let directory = directory ?? "./\(reference.name)"
        let (result, fetched) = try await Progress.showing("pull \(reference.name)", json: global.json) { progress in
            try await Interrupt.guarding {
                try await global.withStore { store in try await pull(reference, from: store, into: directory, progress)
                }
            } onInterrupt: {
                progress.finish()
                StandardError.text(
                    "The pull was interrupted. What has arrived is kept in \(directory)/.holdfast-partial. Go on with:\n  "
                        + Shell.command(Shell.typed))
                return ExitStatus.interrupted
            }
        }
        if global.json {
            return StandardOutput.json(PulledDocument(result, directory: directory, fetchedBytes: fetched))
        }
        for path in result.removed { StandardOutput.line("removed \(path)") }
        let size = Units.files(result.files.count, bytes: result.files.reduce(0) { $0 + $1.bytes })
        let kept = result.files.count - result.written.count
        let written = Set(result.written)
        let isReusing = fetched < result.files.reduce(0) { $0 + (written.contains($1.path) ? $1.bytes : 0) }
        StandardOutput.line(
            "pulled \(result.model.reference) into \(directory): \(size)" + (kept > 0 ? ", \(kept) already there" : "")
                + (isReusing ? ", \(Units.bytes(fetched)) fetched" : "")
                + Units.saving(wireBytes: result.wireBytes, of: fetched))
        if let finding = result.model.incomplete {
            StandardError.text("Warning: \(result.model.reference) is incomplete, and may not load. \(finding)")
        }
        FileTable.warn(of: result.files, in: result.model)
    }

    private func pull(
        _ reference: ModelReference, from store: Store, into directory: String, _ progress: Progress
    ) async throws(HoldfastError) -> (PullResult, fetchedBytes: UInt64) {
        var consistency = read.consistency
        do throws(HoldfastError) {
            if orStale { _ = try await store.resolve(reference) }
        } catch {
            guard ExitStatus.of(error.code) == ExitStatus.unavailable else { throw error }
            StandardError.line("Warning: no fresh answer came, so this pull may get an older version.")
            consistency = .stale
        }
        let fetched = Atomic<UInt64>(0)
        var store = store
        store.pullsPastCache = !cached
        let result = try await store.pull(
            reference, into: directory, files: file, force: force, consistency: consistency
        ) {
            if $0.phase == .moving { fetched.store($0.doneBytes - $0.presentBytes, ordering: .relaxed) }
            if $0.isWaiting {
                StandardError.line("Another pull is writing into \(directory). This one waits for it.")
                progress.note("waiting for another pull")
            } else {
                progress.update($0)
            }
        }
        return (result, fetched.load(ordering: .relaxed))
    }
}
