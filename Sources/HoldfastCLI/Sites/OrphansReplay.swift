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

                Versions arrive at the primary under their own names. If a name is taken, save the files with \
                --save-skipped. A model without a latest version gets the one that it had here.

                The command moves no other alias or tag, and deletes no version. It prints the commands for that, and \
                ends with status 3 until you have typed them, unless the primary has changed the same name since.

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
            var (plan, access) = (ReplayPlan(), AccessReplay())
            try await global.forEachOrphan {
                plan.add($0)
                access.add($0)
            }
            plan.finish()
            var document = ReplayDocument()
            document.tokensRevoked = try await global.withStore { try await access.run(at: $0) }
            // The newest branch comes first. The older ones then find these keys changed, and leave them as they are.
            var overruled: [String: Set<String>] = [:]
            for (place, branch) in plan.branches.enumerated().reversed() {
                try await global.withStore { primary in
                    try await KeyReplay(branch: branch, later: plan.branches[(place + 1)...], store: primary)
                        .run(&document)
                    try await global.withStore { here in
                        for (name, model) in branch.models.sorted(by: { $0.key < $1.key }) {
                            try await ModelReplay(
                                model: model, parted: branch.parted, overruled: overruled[name] ?? [],
                                primary: primary, here: here, rescueDirectory: saveSkipped
                            ).run(&document)
                            overruled[name, default: []].formUnion(model.words)
                        }
                    }
                }
            }
            SiteNote.forget()
            show(document)
            let left = [
                ("The replay could not bring over", document.modelsLacking),
                ("You must decide about", document.modelsUndecided),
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

    func run(_ document: inout ReplayDocument) async throws(HoldfastError) {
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
    /// Versions and refs about which a person must decide.
    var modelsUndecided: [String] = []
    /// How many refs this site has changed. `latest` counts as a ref.
    var aliases = 0
    /// Models that had no `latest`, and have got this site's.
    var aliasesMoved = 0
    var tokensRevoked = 0
    /// What would give the primary this site's refs and deletions, in order.
    var commands: [String] = []
}
