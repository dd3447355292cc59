internal import ArgumentParser
internal import Holdfast
internal import Primitives

/// What the verbs that govern the mirror share.
struct CacheOptions: ParsableArguments {
    @Argument(help: ArgumentHelp("The mirrored model, or one of its commits.", valueName: "name[@commit]"))
    var model: String
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    /// Runs a call that returns what it has changed, and says so.
    func run(_ done: String, _ call: @escaping @Sendable (Store, ModelReference) async throws -> ModelReference)
        async throws
    {
        let reference = try ModelArgument.reference(model, version: nil)
        let changed = try await global.withStore { store in try await call(store, reference) }
        guard global.json else { return StandardOutput.line("\(done) \(changed)") }
        StandardOutput.json(["name": changed.name, "commit": changed.version, "state": done].compactMapValues(\.self))
    }
}

/// `model pin NAME[@COMMIT]`.
struct ModelPin: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "pin", abstract: "Keep a quota from evicting a mirrored model's files.",
        discussion: "Example:\n  holdfast model pin distilbert/distilgpt2")

    @OptionGroup
    var options: CacheOptions

    func run() async throws { try await options.run("pinned") { try await $0.pinCached($1) } }
}

/// `model unpin NAME[@COMMIT]`.
struct ModelUnpin: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "unpin", abstract: "Let a quota evict a mirrored model's files again.",
        discussion: "Example:\n  holdfast model unpin distilbert/distilgpt2")

    @OptionGroup
    var options: CacheOptions

    func run() async throws { try await options.run("unpinned") { try await $0.unpinCached($1) } }
}

/// `model block NAME[@COMMIT]`.
struct ModelBlock: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "block", abstract: "Keep a model or a commit of the upstream out.",
        discussion: """
            Its files leave the cache, and nobody can fetch or import it. Versions that were imported before stay.

            Example:
              holdfast model block distilbert/distilgpt2@2290a62
            """)

    @OptionGroup
    var options: CacheOptions

    func run() async throws {
        try await options.run("blocked") { store, reference in
            let blocked = try await store.block(reference)
            for version in try await store.withListings(of: blocked.name, .linearizable)
            where version.isFetched && !version.isDeleted && [nil, version.fetchedCommit].contains(blocked.version) {
                StandardError.line("Note: An import stays. Delete it with: holdfast model delete \(version.reference)")
            }
            if try await store.home(of: blocked.name).wasPushed {
                StandardError.line("Note: Pushed versions stay. See them with: holdfast model list \(blocked.name)")
            }
            if let commit = blocked.version {
                for version in try await store.models()
                where !version.isFetched && version.labels["hf-commit"] == commit {
                    StandardError.line("Note: A copy stays. Delete it with: holdfast model delete \(version.reference)")
                }
                StandardError.line(
                    "Note: Later commits pass, even with the same files. To hold main at a good commit, put its 40 "
                        + "digits for GOOD: holdfast model import hf://\(blocked.name)@GOOD && "
                        + "holdfast model alias set \(blocked.name) latest GOOD"
                )
            }
            return blocked
        }
    }
}

/// `model unblock NAME[@COMMIT]`.
struct ModelUnblock: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "unblock", abstract: "Allow a blocked model or commit again.",
        discussion: "Example:\n  holdfast model unblock distilbert/distilgpt2")

    @OptionGroup
    var options: CacheOptions

    func run() async throws { try await options.run("unblocked") { try await $0.unblock($1) } }
}

/// `model evict NAME[@COMMIT]`.
struct ModelEvict: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "evict", abstract: "Drop a mirrored model's files from the cache.",
        discussion: """
            The next read fetches them again. To keep them out, use 'holdfast model block'.

            Example:
              holdfast model evict distilbert/distilgpt2
            """)

    @OptionGroup
    var options: CacheOptions

    func run() async throws {
        try await options.run("evicted") { store, reference in
            guard try await store.dropCached(reference) else { throw Store.notCached(reference) }
            return reference
        }
    }
}
