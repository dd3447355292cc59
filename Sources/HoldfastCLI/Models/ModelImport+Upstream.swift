internal import Primitives
internal import Foundation
internal import Gateways
internal import Holdfast

/// `model import hf://ORG/NAME[@REVISION]`.
extension ModelImport {
    static let scheme = "hf://"

    /// Fetches the named models from the Hub.
    func fetch() async throws {
        let environment = ProcessInfo.processInfo.environment
        // After `holdfast env`, the variable names this cluster.
        let isOwn = environment["HF_TOKEN"].flatMap { Token(presented: $0) } != nil
        let mirror = environment["HF_ENDPOINT"].flatMap { isOwn || $0.isEmpty ? nil : $0 }
        var hub = try Upstream(
            url: upstream ?? mirror ?? "https://huggingface.co", isPublic: upstreamPublic, for: global)
        // Only loopback may use http://, and `holdfast gateway` listens there.
        if upstream == nil, let mirror, mirror.hasPrefix("http://") {
            StandardError.line(
                "Warning: This import asks HF_ENDPOINT. If that is a gateway of this cluster, it may answer with an old "
                    + "commit that the cluster has. To ask the Hub, add: --upstream https://huggingface.co")
        }
        let cache = environment["XDG_CACHE_HOME"].flatMap { $0.hasPrefix("/") ? $0 : nil }
        hub.spoolDirectory = (cache ?? (environment["HOME"] ?? NSHomeDirectory()) + "/.cache") + "/holdfast/fetches"
        let patterns = try FileSelection(include: selection.include, exclude: selection.exclude)
        let reference = try target.map(ModelReference.init(parsing:))
        try await global.withStore(creating: true) { [hub] store in
            for address in names {
                let parts = address.dropFirst(Self.scheme.count).split(
                    separator: "@", maxSplits: 1, omittingEmptySubsequences: false)
                let typed = parts.dropFirst().first.map { $0.replacing("%2F", with: "/") }
                let (name, revision) = (
                    String(parts[0].dropLast(parts[0].hasSuffix("/") ? 1 : 0)),
                    typed.map(String.init) ?? revision ?? "main"
                )
                var unmatched = try selection.include.map { ($0, try FileSelection(include: [$0], exclude: [])) }
                func wants(_ path: String) -> Bool {
                    unmatched.removeAll { $1.wants(path) }
                    return patterns.wants(path)
                }
                func admit() throws {
                    var wholeness = Wholeness()
                    wholeness.note(unusedIncludes: unmatched.map(\.0))
                    if !incomplete.isAllowed, let refusal = wholeness.refusal { throw refusal }
                }
                if let reference {
                    let found = try await hub.labelledFiles(of: name, at: revision, cachedIn: store, where: wants)
                    try admit()
                    var options = PushOptions(
                        version: reference.version, message: Upstream.message, labels: found.labels)
                    options.allowsCredentials = true  // The upstream has published these files already.
                    options.allowIncomplete = incomplete.isAllowed
                    report(
                        try await Progress.showing("import \(name)", json: global.json) { [options] progress in
                            try await store.push(
                                found.files, as: reference.name, options: options, progress: { progress.update($0) })
                        })
                } else {
                    if upstreamPublic == nil, !hub.isPublic { try await refusePublic(name, in: store) }
                    let fetched = try await Progress.showing("import \(name)", json: global.json) { progress in
                        try await hub.fetch(
                            name, at: revision, into: store, allowIncomplete: incomplete.isAllowed, where: wants,
                            admit: admit,
                            progress: { progress.update($0) })
                    }
                    report(fetched, at: revision)
                }
                for (pattern, _) in unmatched {
                    StandardError.line("Warning: No file of \(name) matches --include '\(pattern)'.")
                }
            }
        }
    }

    /// An import from a hub that is not public would take the model from all tokens without a role for it.
    private func refusePublic(_ name: String, in store: Store) async throws(HoldfastError) {
        do throws(HoldfastError) {
            guard Names.isModel(name), let kept = try await store.home(of: name).fetched,
                try await store.mirror(of: kept).record.isPublic
            else { return }
        } catch {
            // Every token may pull a public model.
            guard error.code == .permissionDenied else { throw error }
            return
        }
        throw HoldfastError(
            .invalidArgument,
            "Every token may read \(name), and this upstream is not known to be public. If it is, add --upstream-public. "
                + "To leave the model to the roles, add --no-upstream-public.")
    }

    private func report(_ fetched: Upstream.Fetched, at revision: String) {
        let version = fetched.result.model
        report(fetched.result, hasMoved: fetched.movedRef != nil)
        if let ref = fetched.movedRef, !global.json {
            StandardOutput.line("\(version.name)@\(ref) names this version now, also for Hub clients")
        }
        if let refusal = fetched.refusal {
            let ref = HubRevision.word(of: revision)
            StandardError.line(
                "Note: \(version.name)@\(ref) does not name this version. \(refusal.message) To move an alias, type: "
                    + Shell.command(["model", "alias", "set", version.name, ref, version.version]))
        }
    }
}
