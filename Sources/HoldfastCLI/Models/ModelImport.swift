internal import Primitives
internal import ArgumentParser
internal import Gateways
internal import Holdfast

/// `model import [NAME…]`.
struct ModelImport: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "import",
        abstract: "Import models from Hugging Face, or from its cache.",
        discussion: """
            Without a name, it lists the models in the cache. A model keeps its name, unless --as gives another. The \
            cache stays as it is.

            Only hf://ORG/NAME[@REVISION] is downloaded, with the token in HOLDFAST_UPSTREAM_TOKEN. It becomes a \
            version, and an import of main sets latest. Hub clients then get that version until the next import. \
            It waits for a busy or silent Hub for --timeout, or else a minute. After a failure, the next import \
            goes on where this one has stopped.

            Example:
              holdfast model import
              holdfast model import --all
              holdfast model import hf://openai-community/gpt2
            """)

    @Argument(help: ArgumentHelp("The models to import, as the list names them.", valueName: "hub-name"))
    var names: [String] = []
    @Flag(help: "Import every model in the cache.")
    var all = false
    @Option(
        help: ArgumentHelp(
            "The cache (default: HF_HUB_CACHE, HF_HOME/hub or ~/.cache/huggingface/hub).", valueName: "dir"),
        completion: .directory, transform: TypedPath.argument)
    var cache: String?
    @Option(help: ArgumentHelp("Take this branch, tag or commit (default: main).", valueName: "revision"))
    var revision: String?
    @Option(
        help: ArgumentHelp(
            "The Hub for hf:// (default: HF_ENDPOINT unless HF_TOKEN is a Holdfast token, or https://huggingface.co).",
            valueName: "url"))
    var upstream: String?
    @Flag(inversion: .prefixedNo, help: Upstream.publicHelp)
    var upstreamPublic: Bool?
    @Option(name: .customLong("as"), help: ArgumentHelp("Publish it as NAME or NAME@VERSION.", valueName: "model"))
    var target: String?
    @OptionGroup
    var selection: SelectionOptions
    @OptionGroup
    var incomplete: IncompleteOption
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func validate() throws {
        if all, !names.isEmpty { throw ValidationError("Give names or --all, but not both.") }
        if names.count != 1, revision != nil || target != nil {
            throw ValidationError("--revision and --as are for one model. Give exactly one name.")
        }
        let remote = names.filter { $0.hasPrefix(Self.scheme) }
        if remote.isEmpty, upstream != nil || upstreamPublic != nil {
            throw ValidationError("--upstream is for names like hf://ORG/NAME.")
        }
        if !remote.isEmpty, remote.count < names.count || cache != nil {
            throw ValidationError(
                "Import from hf:// or from the cache, but not from both. Each pattern needs its own --include or --exclude."
            )
        }
        if revision != nil, remote.contains(where: { $0.contains("@") }) {
            throw ValidationError("Give @REVISION or --revision, but not both.")
        }
    }

    func run() async throws {
        if names.first?.hasPrefix(Self.scheme) == true { return try await fetch() }
        let hub = HubCache(cache)
        let models = try hub.models(named: names, revision: revision)
        if let unknown = names.first(where: { name in !models.contains { $0.name == name } }) {
            let list = Shell.command(["model", "import"] + (cache.map { ["--cache", $0] } ?? []))
            throw HoldfastError(
                .notFound,
                "The cache '\(hub.path)' has no model \(unknown). To download one, write hf://ORG/NAME. List the cache's models with: \(list)"
            )
        }
        guard !models.isEmpty else {
            throw HoldfastError(.notFound, "There are no models in '\(hub.path)'. Name another cache with --cache DIR.")
        }
        guard all || !names.isEmpty else { return list(models) }
        try await global.withStore(creating: true) { store in
            var refusals: [String] = []
            for model in models {
                do {
                    try await push(model, to: store)
                } catch let error as HoldfastError where error.code == .invalidArgument {
                    // One damaged model does not keep the others out.
                    refusals.append("\(model.name) was not imported. \(error.message)")
                }
            }
            if !refusals.isEmpty { throw HoldfastError(.invalidArgument, refusals.joined(separator: " ")) }
        }
    }

    private func push(_ model: HubCache.Entry, to store: Store) async throws {
        let reference = try target.map(ModelReference.init(parsing:)) ?? ModelReference(name: model.name)
        let before = target == nil && Names.isModel(model.name) ? try await replaced(model.name, in: store) : nil
        var options = PushOptions(
            version: reference.version, message: Upstream.message, labels: ["hf-commit": model.commit])
        selection.apply(to: &options)
        options.allowIncomplete = incomplete.isAllowed
        if revision == nil { try HubCache.requireMain(model, allowIncomplete: incomplete.isAllowed) }
        let fuller = try HubCache.fullerSnapshot(than: model)
        let changed = try HubCache.changedFiles(
            of: model, where: try FileSelection(include: selection.include, exclude: selection.exclude).wants)
        var result: PushResult
        do {
            result = try await Progress.showing("import \(model.name)", json: global.json) { progress in
                try await store.push(
                    model.path, as: reference.name, options: options, progress: { progress.update($0) })
            }
        } catch var error as HoldfastError
            where target == nil && error.code == .invalidArgument && !Names.isModel(model.name)
        {
            error.message += " Give it another name with --as."
            throw error
        }
        // If the cache lists the files of this commit and has them all, the Hub has removed the others.
        if let fuller, !fuller.isListed || result.warnings.contains(where: { $0.kind == .missingFiles }) {
            let others = fuller.paths.count > 1 ? " and \(Report.count(fuller.paths.count - 1, "other file"))" : ""
            let text =
                "This version lacks '\(fuller.paths[0])'\(others), which another commit in the cache has. To import "
                + "that one, add --revision \(fuller.commit)"
            result.warnings.append(PushWarning(.missingFiles, text, paths: fuller.paths))
        }
        // People edit these files on purpose, so this is no refusal.
        if let warning = PushWarning(
            .unfinishedDownload, "These files are damaged or were edited in the cache", changed,
            advice: "For the Hub's files, use 'hf download --force-download' and import again.")
        {
            result.warnings.append(warning)
        }
        if let before, before.files > result.model.files {
            let text =
                "This version has fewer files than \(before.reference). The cache may have only a part of the model."
            result.warnings.append(PushWarning(.missingFiles, text))
        }
        report(result)
    }

    /// The version that readers of this name get now. Throws for a fetched model, which a push would end for everybody.
    private func replaced(_ name: String, in store: Store) async throws -> ModelVersion? {
        do throws(HoldfastError) {
            let home = try await store.home(of: name)
            if home.wasPushed || home.fetched == nil { return try await store.resolve(ModelReference(name: name)) }
        } catch {
            // A token may be allowed to push, and not to pull.
            guard error.code == .permissionDenied || error.code == .notFound else { throw error }
            return nil
        }
        throw HoldfastError(
            .invalidArgument,
            "The cluster fetches it from an upstream, and a push would end that. Import hf://\(name) instead, or "
                + "replace it on purpose with --as \(name).")
    }

    /// Says which version holds the model.
    func report(_ result: PushResult, hasMoved: Bool = false) {
        let version = result.model
        PushReport(result: result, hasMoved: hasMoved).print(
            "imported \(version.reference): \(Units.files(version.files, bytes: version.bytes))", json: global.json)
    }

    private func list(_ models: [HubCache.Entry]) {
        if global.json { return StandardOutput.json(["models": models]) }
        var table = Table(
            [("MODEL", .left), ("SIZE", .right), ("FILES", .right), ("COMMIT", .left)], wideOnly: ["COMMIT"])
        for model in models { table.add([model.name, Units.bytes(model.bytes), "\(model.files)", model.commit]) }
        table.print()
        StandardError.text(
            "\nNothing was imported yet. Add --all, or the names that you want:\n  "
                + Shell.command(Shell.typed + [models[0].name]))
    }
}
