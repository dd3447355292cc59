internal import ArgumentParser
internal import Holdfast

/// `model import [NAME…]`.
struct ModelImport: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "import",
        abstract: "Push models from your Hugging Face cache.",
        discussion: """
            Without a name, it lists the models in the cache. A model keeps its name. Nothing is downloaded, and the \
            cache stays as it is.

            Example:
              holdfast model import
              holdfast model import --all
            """)

    @Argument(help: ArgumentHelp("The models to import, as the list names them.", valueName: "hub-name"))
    var names: [String] = []
    @Flag(help: "Import every model in the cache.")
    var all = false
    @Option(
        help: ArgumentHelp(
            "The cache (default: HF_HUB_CACHE, HF_HOME/hub or ~/.cache/huggingface/hub).", valueName: "dir"),
        completion: .directory)
    var cache: String?
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func validate() throws {
        if all, !names.isEmpty { throw ValidationError("Give names or --all, but not both.") }
    }

    func run() async throws {
        let hub = HubCache(cache)
        let models = try hub.models(named: names)
        if let unknown = names.first(where: { name in !models.contains { $0.name == name } }) {
            let list = Shell.command(["model", "import"] + (cache.map { ["--cache", $0] } ?? []))
            throw HoldfastError(
                .notFound, "The cache '\(hub.path)' has no model \(unknown). List its models with: \(list)")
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
        if model.unfinished, !global.json {
            StandardError.line("A download of \(model.name) is unfinished, so files may be missing.")
        }
        let options = PushOptions(message: "Imported from Hugging Face", labels: ["hf-commit": model.commit])
        let result = try await Progress.showing("import \(model.name)", json: global.json) { progress in
            try await store.push(model.path, as: model.name, options: options, progress: { progress.update($0) })
        }
        let version = result.model
        if global.json {
            StandardOutput.json(PublishedDocument(result))
        } else if result.isUnchanged {
            StandardOutput.line("nothing changed since \(version.reference)")
        } else {
            StandardOutput.line("imported \(version.reference): \(Units.files(version.files, bytes: version.bytes))")
        }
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
