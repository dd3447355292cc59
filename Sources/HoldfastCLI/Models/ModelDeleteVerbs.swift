internal import ArgumentParser
internal import Holdfast
internal import Primitives
internal import Synchronization

/// `model delete NAME@VERSION | NAME --all`.
struct ModelDelete: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "delete",
        abstract: "Delete a version, or all versions of a model.",
        discussion: """
            The version is hidden at once. Garbage collection frees its bytes after a day, or earlier if a disk fills \
            up. Until then you can undelete it. Bytes that another version shares stay.

            Example:
              holdfast model delete all-minilm@1
              holdfast model delete all-minilm --all --now
            """)

    @OptionGroup
    var model: ModelArgument
    @Flag(help: "Delete all versions of the model, and what gateways have cached of it.")
    var all = false
    @Flag(help: "Free the bytes at once. An undelete then needs another copy, such as a backup.")
    var now = false
    @Flag(help: "Also delete the aliases and tags that name the version.")
    var force = false
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        let reference = try model.reference()
        let (deletion, moves) = try await global.withStore { store in
            let deletion = try await store.deleteModel(reference, all: all, now: now, force: force)
            guard deletion.hasMovedLatest, !global.json else { return (deletion, [ModelEvent]()) }
            return (deletion, await store.moves(by: .deletion, of: deletion.versions, in: deletion.name))
        }
        if global.json { return StandardOutput.json(DeletionDocument(deletion)) }
        deletion.print(latest: moves.first { $0.alias == "latest" })
    }
}

/// `model undelete NAME[@VERSION]`.
struct ModelUndelete: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "undelete",
        abstract: "Bring a deleted version back.",
        discussion: """
            It gets its name back, and the aliases, tags and 'latest' that nobody has moved since. Once its bytes are \
            freed, they come from the other site, the bucket or a backup.

            A name without a version means all that are not freed yet, or else those of the last deletion.

            Example:
              holdfast model list --deleted
              holdfast model undelete all-minilm@1
            """)

    private struct Document: Encodable {
        var name: String
        var versions: [String]
        var unavailable: [String]?
        /// Where the bytes of freed versions came from, by version.
        var sources: [String: String]?
    }

    @OptionGroup
    var model: ModelArgument
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        let reference = try model.reference()
        var sources: [String: UndeleteSource] = [:]
        let (versions, moves, lost) = try await global.withStore { store in
            let versions = try await store.undeleteModel(reference) { sources[$0] = $1 }
            let moves = global.json ? [] : await store.moves(by: .undelete, of: versions, in: reference.name)
            return (versions, moves, await Self.unavailable(among: versions, of: reference.name, in: store))
        }
        if global.json {
            StandardOutput.json(
                Document(
                    name: reference.name, versions: versions, unavailable: lost,
                    sources: sources.isEmpty ? nil : sources.mapValues(Self.word)))
        } else {
            StandardOutput.line("Undeleted \(words(for: versions, of: reference.name)).")
            for move in moves { StandardOutput.line(move.sentence) }
            for version in versions {
                guard let source = sources[version] else { continue }
                StandardOutput.line("The bytes of \(reference.name)@\(version) came from \(source).")
            }
        }
        guard let lost, !lost.isEmpty else { return }
        StandardError.text(
            "WARNING: \(words(for: lost, of: reference.name)) cannot be pulled now. See: holdfast status")
    }

    private static func word(for source: UndeleteSource) -> String {
        switch source {
        case .nodes: "nodes"
        case .otherSite: "site"
        case .bucket: "bucket"
        case .backup: "backup"
        }
    }

    /// The versions that no node can give. Nil if the cluster does not tell, which does not undo the undelete.
    private static func unavailable(among versions: [String], of name: String, in store: Store) async -> [String]? {
        let lost = Mutex<Set<String>>([])
        let store = store.withTimeout(milliseconds: 5_000)
        do {
            try await forEach(versions, window: 16) { version in
                let found = try await store.resolve(ModelReference(parsing: "\(name)@\(version)"))
                if try await !store.copies(of: found).isAvailable { lost.withLock { _ = $0.insert(version) } }
            }
        } catch {
            StandardError.text("WARNING: Nobody has checked that the bytes are still there. \(error)")
            return nil
        }
        return lost.withLock { versions.filter($0.contains) }
    }
}

/// `model retire NAME@VERSION`.
struct ModelRetire: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "retire",
        abstract: "Keep a version, but never take it for the latest.",
        discussion: """
            The version stays listed, and you can pull it by its name. To free its bytes, use 'holdfast model delete'.
            """, shouldDisplay: false)

    @OptionGroup
    var model: ModelArgument
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        let reference = try model.reference()
        guard let version = reference.version else {
            throw Failure.usage(
                "Name the version to retire: \(reference.name)@VERSION. To free bytes, use 'holdfast model delete'.")
        }
        try await global.withStore { try await $0.retire(reference) }
        if global.json { return StandardOutput.json(["name": reference.name, "version": version, "state": "retired"]) }
        StandardOutput.line("Retired \(reference). It keeps its bytes until you delete it.")
    }
}

/// The document of `model delete --json`.
struct DeletionDocument: Encodable {
    var name: String
    var versions: [String]
    var aliases: [String]
    var bytes: UInt64?
    var freedAfterMilliseconds: UInt64?
    var secondSite: Bool
    /// Absent without a bucket.
    var bucket: Bool?
    /// Absent unless cached files were freed.
    var droppedCache: Bool?

    init(_ deletion: ModelDeletion) {
        name = deletion.name
        versions = deletion.versions
        aliases = deletion.aliases
        bytes = deletion.bytes
        freedAfterMilliseconds = deletion.freedAfterMilliseconds
        secondSite = deletion.hasSecondSite
        bucket = deletion.hasBucket ? true : nil
        droppedCache = deletion.hasDroppedCache ? true : nil
    }
}

extension Store {
    /// The moves of refs that the deletion or the undelete of these versions has just made, the newest first.
    fileprivate func moves(by cause: ModelEvent.Cause, of versions: [String], in name: String) async -> [ModelEvent] {
        do {
            let events = try await withTimeout(milliseconds: 5_000).log(of: name, limit: versions.count + 256)
            return events.prefix { $0.cause == cause }.filter {
                $0.alias != nil && versions.contains((cause == .undelete ? $0.version : $0.previous) ?? "")
            }
        } catch {
            StandardError.text("WARNING: Refs may have moved. See 'holdfast model log'. \(error)")
            return []
        }
    }
}

extension ModelEvent {
    /// What a ref names after this move.
    fileprivate var sentence: String {
        let ref = "\(name)@\(alias ?? "")"
        return version.map { "\(ref) names version \($0) now." } ?? "\(ref) names no version now."
    }
}

extension ModelDeletion {
    /// Says what is deleted, how many bytes go and when, and where copies remain.
    ///
    /// - Parameter latest: the move of `latest` that the deletion has made.
    func print(latest: ModelEvent? = nil) {
        if hasDroppedCache {
            StandardOutput.line("Freed the cached files of \(name). The next read fetches them again.")
        }
        guard !versions.isEmpty else { return }
        StandardOutput.line(
            "Deleted \(words(for: versions, of: name))\(freedAfterMilliseconds == nil ? " for good" : "").")
        for ref in aliases {
            StandardOutput.line("Deleted the \(tags.contains(ref) ? "tag" : "alias") \(name)@\(ref).")
        }
        if let latest {
            StandardOutput.line(latest.sentence)
        } else if let servedAsLatest {
            StandardOutput.line(
                "Followers of 'latest' were serving version \(servedAsLatest). They switch to the previous push, if there is one."
            )
        }
        let when =
            freedAfterMilliseconds.map { "after \(Units.time(milliseconds: $0)), or when a disk runs full" }
            ?? (hasSecondSite ? "as soon as the second site has the deletion" : "now")
        StandardOutput.line(
            bytes == 0
                ? "This frees no space: other versions have the same bytes."
                : "Each node frees \(bytes.map(Units.bytes) ?? "the bytes") \(when).")
        if hasSecondSite { StandardOutput.line("The second site deletes its copy too, once it has caught up.") }
        StandardOutput.line(
            "Copies remain in backups that have the bytes, saved snapshots, former buckets and pulled directories.")
        if hasBucket {
            let step =
                (["holdfast bucket purge --erased"]
                    + GlobalOptions.placeWords(in: CommandLine.arguments).map(Shell.word))
            let advice =
                freedAfterMilliseconds == nil
                ? " Its owner can erase them now with: \(step.joined(separator: " "))" : ""
            StandardOutput.line("The bucket keeps freed bytes for its grace period." + advice)
        }
        if hasSecondSite, freedAfterMilliseconds == nil {
            StandardOutput.line(
                "If the second site has a bucket, run 'holdfast bucket purge --erased' there to erase its copy.")
        }
        guard freedAfterMilliseconds != nil else { return }
        let target = versions.count == 1 ? "\(name)@\(versions[0])" : name
        if versions.count > 1 {
            StandardOutput.line("An undelete without a version also brings back what was deleted earlier.")
        }
        let rest = [target] + GlobalOptions.placeWords(in: CommandLine.arguments)
        StandardOutput.line("Undo it with: holdfast model undelete \(rest.map(Shell.word).joined(separator: " "))")
    }
}

/// `llama@7`, or `3 versions of llama (5, 6, 7)`.
private func words(for versions: [String], of name: String) -> String {
    guard versions.count != 1 else { return "\(name)@\(versions[0])" }
    let shown = versions.count > 8 ? Array(versions.prefix(3)) + ["…"] + versions.suffix(1) : versions
    return "\(versions.count) versions of \(name) (\(shown.joined(separator: ", ")))"
}
