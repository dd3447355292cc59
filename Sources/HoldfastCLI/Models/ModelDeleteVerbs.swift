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
    @Flag(help: "Delete all versions of the model.")
    var all = false
    @Flag(help: "Free the bytes at once. This cannot be undone.")
    var now = false
    @Flag(help: "Also delete the aliases that name the version.")
    var force = false
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        let reference = try model.reference()
        let deletion = try await global.withStore {
            try await $0.deleteModel(reference, all: all, now: now, force: force)
        }
        if global.json { StandardOutput.json(DeletionDocument(deletion)) } else { deletion.print() }
        guard deletion.leavesFiles else { return }
        StandardError.text(
            "WARNING: Single files of \(deletion.name) stay. To erase them, delete their commit by its ID with --now "
                + "once no other commit is partly fetched. See: holdfast model list --partial")
    }
}

/// `model undelete NAME[@VERSION]`.
struct ModelUndelete: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "undelete",
        abstract: "Bring a deleted version back.",
        discussion: """
            This works until the bytes are freed, usually for a day. A name without a version means all its deleted \
            versions. Deleted aliases do not come back.

            Example:
              holdfast model list --deleted
              holdfast model undelete all-minilm@1
            """)

    private struct Document: Encodable {
        var name: String
        var versions: [String]
        var unavailable: [String]?
        var stillDeleted: [String]?
    }

    @OptionGroup
    var model: ModelArgument
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        let reference = try model.reference()
        let (versions, left, lost) = try await global.withStore { store in
            let versions = try await store.undeleteModel(reference)
            let left = try await store.deletions(ofCommitIn: reference)
            return (versions, left, await Self.unavailable(among: versions, of: reference.name, in: store))
        }
        if global.json {
            StandardOutput.json(
                Document(
                    name: reference.name, versions: versions, unavailable: lost, stillDeleted: left.isEmpty ? nil : left
                ))
        } else {
            StandardOutput.line("Undeleted \(words(for: versions, of: reference.name)).")
        }
        for word in left {
            let rest = ["\(reference.name)@\(word)"] + GlobalOptions.placeWords(in: CommandLine.arguments)
            StandardError.text(
                "WARNING: Another fetch of this commit stays deleted, with its branches. To undelete it too: "
                    + "holdfast model undelete \(rest.map(Shell.word).joined(separator: " "))")
        }
        guard let lost, !lost.isEmpty else { return }
        StandardError.text(
            "WARNING: \(words(for: lost, of: reference.name)) cannot be pulled now. See: holdfast status")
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

    init(_ deletion: ModelDeletion) {
        name = deletion.name
        versions = deletion.versions
        aliases = deletion.aliases
        bytes = deletion.bytes
        freedAfterMilliseconds = deletion.freedAfterMilliseconds
        secondSite = deletion.hasSecondSite
        bucket = deletion.hasBucket ? true : nil
    }
}

extension ModelDeletion {
    /// Says what is deleted, how many bytes go and when, and where copies remain.
    func print() {
        StandardOutput.line(
            "Deleted \(words(for: versions, of: name))\(freedAfterMilliseconds == nil ? " for good" : "").")
        for alias in aliases { StandardOutput.line("Deleted the alias \(name)@\(alias).") }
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
        let target = undoWord.map { "\(name)@\($0)" } ?? name
        if undoWord == nil {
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
