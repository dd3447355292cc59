internal import ArgumentParser
internal import Holdfast

extension OrphansCommand {
    /// `site orphans replay --if-unchanged`.
    struct Replay: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "replay",
            abstract: "Repeat the lost writes at the primary.",
            discussion: """
                Each key gets the last value that it had here, or is deleted. The command skips keys that the primary \
                has changed since the failover.

                Models are pushed to the primary under the same name and version. If that name is taken, save the \
                model with --save-skipped. Aliases get the version that they named here, unless the primary has moved them.

                Revoked tokens are revoked again. Repeat other changes of tokens, roles, policies and quotas yourself.

                The command names everything that it skips, with the reason. You can run it again: it does nothing \
                twice.

                Example:
                  holdfast site orphans replay --if-unchanged
                  holdfast site orphans replay --if-unchanged --save-skipped ./rescued
                """)

        @Flag(
            name: [.customLong("if-unchanged"), .customLong("if-absent")],
            help: "Skip what the primary has changed meanwhile (required).")
        var ifUnchanged = false
        @Option(
            help: ArgumentHelp("Pull the skipped versions into this directory.", valueName: "dir"),
            completion: .directory, transform: TypedPath.argument)
        var saveSkipped: String?
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func validate() throws {
            guard ifUnchanged else {
                throw ValidationError(
                    "Add --if-unchanged. The command skips what the primary has changed meanwhile.")
            }
        }

        func run() async throws {
            // Lines about what is skipped would tear a bar apart.
            let progress = Progress("orphans replay", style: global.json ? .none : .log)
            defer { progress.finish() }
            var (plan, access, freed) = (ReplayPlan(), AccessReplay(), Set<ModelReference>())
            try await global.forEachOrphan {
                plan.add($0)
                access.add($0)
                freed.formUnion($0.freedVersions)
            }
            plan.finish()
            var document = ReplayDocument()
            document.tokensRevoked = try await global.withStore { try await access.run(at: $0) }
            // The newest branch comes first. The older ones then find these keys changed, and leave them as they are.
            for (place, branch) in plan.branches.enumerated().reversed() {
                let later = plan.branches[(place + 1)...]
                document.add(
                    try await global.withStore { store in
                        try await KeyReplay(branch: branch, later: later, store: store).run()
                    })
                document.add(
                    try await global.withStore { store in
                        var models = ModelReplay(
                            branch: branch, store: store, global: global, rescueDirectory: saveSkipped)
                        return try await models.run()
                    })
            }
            document.modelsNotFreed = try await warn(of: freed)
            document.modelsUndecided = Set(document.modelsUndecided).sorted()
            SiteNote.forget()
            show(document)
            let left = [
                ("The replay could not bring over", document.modelsLacking),
                ("The sites may disagree about", document.modelsUndecided),
            ].filter { !$1.isEmpty }.map { "\($0) \($1.joined(separator: ", ")). " }
            guard left.isEmpty else {
                throw Failure(HoldfastError(.notFound, left.joined() + "The reasons are above. The rest is done."))
            }
        }

        private func show(_ document: ReplayDocument) {
            if global.json { return StandardOutput.json(document) }
            StandardOutput.line(
                "Repeated the changes to \(document.keysWritten) of \(document.keys) keys and "
                    + "\(document.modelsPushed) of \(document.models) versions of models.")
            if document.aliases > 0 {
                StandardOutput.line("Repeated the changes to \(document.aliasesMoved) of \(document.aliases) aliases.")
            }
            if document.tokensRevoked > 0 {
                StandardOutput.line("Revoked \(Report.count(document.tokensRevoked, "token")) again.")
            }
            if document.keysUnknown > 0 {
                StandardOutput.line(
                    "Skipped \(Report.count(document.keysUnknown, "key")) that the primary may have "
                        + "deleted meanwhile."
                )
            }
        }
    }
}

/// Repeats the changes to the keys of one branch.
private struct KeyReplay {
    let branch: ReplayPlan.Branch
    /// Newer branches. If one of them changed a key, this one leaves the key alone.
    let later: ArraySlice<ReplayPlan.Branch>
    let store: Store

    func run() async throws(HoldfastError) -> ReplayDocument {
        var document = ReplayDocument()
        let steps = branch.keys.filter { key, _ in !later.contains { $0.decides(key) } }
        for (key, step) in steps.sorted(by: { $0.key.bytes.lexicographicallyPrecedes($1.key.bytes) }) {
            try await replay(key, step, &document)
        }
        for scope in branch.cleared {
            for key in try await keys(in: scope)
            where branch.keys[key] == nil && !later.contains(where: { $0.decides(key) }) {
                try await replay(key, .delete, &document)
            }
        }
        return document
    }

    /// In one transaction, the primary checks whether it has changed the key since the sites parted, and writes.
    private func replay(
        _ key: Key, _ step: ReplayPlan.KeyStep, _ document: inout ReplayDocument
    ) async throws(HoldfastError) {
        let write: Transaction.Operation =
            switch step {
            case .put(let value): .put(key, value)
            case .delete: .delete(.key(key))
            }
        do throws(HoldfastError) {
            // The standby names the primary, and the client then asks that one.
            let result = try await store.transaction(
                Transaction(
                    compare: [.init(key, .less, .lastChange(branch.parted &+ 1))], then: [write],
                    otherwise: [.get(.key(key), limit: 1)]))
            // The key was written and deleted here, and the primary never had it.
            if result.answers == [.deleted(0)] { return }
            document.keys += 1
            if result.succeeded {
                document.keysWritten += 1
            } else if case .keys(let found)? = result.answers.first, found.keys.first?.value == step.value {
                StandardError.line("Skipped key \(key). It has this state already.")
            } else {
                StandardError.line("Skipped key \(key). The primary has changed it meanwhile.")
            }
        } catch {
            guard error.code == .compacted else { throw error }
            // The key does not exist, and the primary has compacted its history.
            document.keys += 1
            if step == .delete { return StandardError.line("Skipped key \(key). It has this state already.") }
            document.keysUnknown += 1
            StandardError.line("Skipped key \(key). The primary may have deleted it meanwhile.")
        }
    }

    /// The keys in scope that the primary has had since before the two sites parted.
    private func keys(in scope: KeyScope) async throws(HoldfastError) -> [Key] {
        var found: [Key] = []
        var scope = scope
        while true {
            let page = try await store.list(scope)
            found += page.keys.filter { $0.createRevision <= branch.parted }.map(\.key)
            guard page.more, let last = page.keys.last else { return found }
            scope = scope.rest(after: last.key)
        }
    }
}

extension KeyScope {
    /// The part of the scope behind a key.
    fileprivate func rest(after key: Key) -> KeyScope {
        // No key can lie between this key and the same key with a zero byte behind it.
        let next = Key(key.bytes + [0])
        return switch self {
        case .key: .range(from: next, below: next)
        case .prefix(let prefix): .range(from: next, below: KeyPages.end(of: prefix))
        case .range(_, let below): .range(from: next, below: below)
        case .from: .from(next)
        }
    }
}

extension ReplayPlan.KeyStep {
    /// The value that the key has after this step.
    fileprivate var value: [UInt8]? {
        if case .put(let value) = self { value } else { nil }
    }
}

extension OrphansCommand.Replay {
    /// A replay does nothing that cannot be undone. Returns those of these versions whose bytes the primary still keeps.
    fileprivate func warn(of freed: Set<ModelReference>) async throws -> [String] {
        var kept: [String] = []
        for (name, references) in Dictionary(grouping: freed, by: \.name) {
            let known = try await global.withStore { store in try await store.storedVersions(of: name) }
            kept += known.filter { references.contains($0.reference) }.map { "\($0.reference)" }
        }
        kept.sort()
        for label in kept {
            StandardError.line(
                "WARNING: \(label) was deleted for good here, but it is NOT erased at the primary. If that is the same "
                    + "model, type: holdfast model delete \(label) --now")
        }
        return kept
    }
}

/// The document of `site orphans replay --json`.
struct ReplayDocument: Encodable {
    /// Keys that only this site had changed.
    var keys = 0
    var keysWritten = 0
    /// Keys of which the primary no longer knows whether it has deleted them.
    var keysUnknown = 0
    var models = 0
    var modelsPushed = 0
    /// Versions that could not be copied, or whose files must still be saved.
    var modelsLacking: [String] = []
    /// Versions that the replay has left out.
    var modelsSkipped: [String] = []
    /// Versions that were freed here, and whose bytes the primary keeps.
    var modelsNotFreed: [String] = []
    /// Versions, aliases and models about which a person must decide.
    var modelsUndecided: [String] = []
    var aliases = 0
    var aliasesMoved = 0
    var tokensRevoked = 0

    mutating func add(_ other: ReplayDocument) {
        keys += other.keys
        keysWritten += other.keysWritten
        keysUnknown += other.keysUnknown
        models += other.models
        modelsPushed += other.modelsPushed
        modelsLacking += other.modelsLacking
        modelsSkipped += other.modelsSkipped
        modelsUndecided += other.modelsUndecided
        aliases += other.aliases
        aliasesMoved += other.aliasesMoved
    }
}
