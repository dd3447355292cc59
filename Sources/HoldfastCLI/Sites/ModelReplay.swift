internal import Holdfast

/// Imports the orphaned versions of one model at the primary, and names what else differs.
///
/// It deletes nothing, and it moves no ref unless the model has no `latest`.
struct ModelReplay {
    let model: OrphanedModel
    /// The last revision that both sites have.
    let parted: Revision
    /// The refs and versions that orphans of a later failover have changed. Those decide about them.
    let overruled: Set<String>
    let primary: Store
    /// A second client, because one that has gone to the primary would not find the chunks of orphans.
    let here: Store
    /// Gets the versions that are skipped.
    let rescueDirectory: String?

    func run(_ document: inout ReplayDocument) async throws(HoldfastError) {
        var skipped: Set<String> = []
        for version in model.versions {
            if try await !bring(version, &document) { skipped.insert(version.version) }
        }
        document.models += model.versions.count
        document.aliases += model.refs.count
        var present = try await primary.models(named: model.name, includingDeleted: true)
        if !present.contains(where: \.isLatest),
            let word = model.refs.first(where: { $0.alias == OrphanedModel.latest })?.version, !skipped.contains(word),
            let version = present.first(where: { $0.version == word && !$0.isDeleted })
        {
            if try await primary.adoptLatest(version) {
                document.aliasesMoved += 1
                StandardError.line("\(model.name) had no latest version, so \(word) is now the latest.")
            }
            present = try await primary.models(named: model.name, includingDeleted: true)
        }
        let log = try await primary.log(of: model.name)
        for difference in model.differences(from: present, log: log, parted: parted, skipped: skipped)
        where !overruled.contains(difference.word) {
            report(difference, &document)
        }
    }

    /// Returns whether the version's name has its files at the primary, perhaps as a version that can be undeleted.
    private func bring(_ version: ModelVersion, _ document: inout ReplayDocument) async throws(HoldfastError) -> Bool {
        let reason: String
        do throws(HoldfastError) {
            switch try await primary.importVersion(version, from: here, as: version.reference, revives: false) {
            case .added:
                document.modelsPushed += 1
                return true
            case .present(let there) where !there.isIn(folder: version.folder):
                reason = "The primary has that name for another folder."
            case .present(let there):
                // This site's chunks cannot repair the same files in other chunks.
                if there.root == version.root { return true }
                if try await primary.isWhole(there) { return true }
                reason = "It lacks some bytes at the primary. A push of its files repairs that."
            case .taken(let there) where there.isDeleted && there.root == version.root:
                if there.freedAfterMilliseconds != nil || version.retired { return true }
                reason = "The primary has deleted it for good."
            case .taken: reason = "The primary has that name for other files."
            }
        } catch  where error.code == .notFound {
            document.modelsLacking.append("\(version.reference)")
            StandardError.line("Skipped \(version.reference). \(error.message)")
            return false
        } catch  where error.code == .alreadyExists {
            reason = error.message
        }
        try await rescue(version, because: reason, &document)
        return false
    }

    private func rescue(_ version: ModelVersion, because reason: String, _ document: inout ReplayDocument)
        async throws(HoldfastError)
    {
        let label = "\(version.reference)"
        document.modelsSkipped.append(label)
        guard let rescueDirectory else {
            document.modelsLacking.append(label)
            StandardError.line("Skipped \(label). \(reason) To get its files, type:")
            let command = "holdfast site orphans replay --if-unchanged --save-skipped ./rescued"
            return StandardError.line("  " + Failure.suggestion(command, after: CommandLine.arguments))
        }
        // Orphans of two failovers may have one name.
        let place = "\(rescueDirectory)/\(label)-\(version.root.prefix(12))"
        do throws(HoldfastError) {
            _ = try await here.pull(version, into: place)
            StandardError.line("Skipped \(label). \(reason) Its files are in \(place)")
        } catch  where error.code == .notFound {
            document.modelsLacking.append(label)
            StandardError.line("Skipped \(label). \(reason) \(error.message)")
        }
    }

    private func report(_ difference: OrphanedModel.Difference, _ document: inout ReplayDocument) {
        guard !difference.commands.isEmpty else { return StandardError.line(difference.sentence) }
        let label = "\(model.name)@\(difference.word)"
        if !difference.isDecided { document.modelsUndecided.append(label) }
        if difference.isErasure { document.modelsNotFreed.append(label) }
        let advice =
            difference.isDecided ? "Somebody has changed it since the failover. To overrule that" : "To do the same"
        StandardError.line("\(difference.sentence) \(advice), type:")
        for command in difference.commands.map({ Failure.suggestion($0, after: CommandLine.arguments) }) {
            document.commands.append(command)
            StandardError.line("  " + command)
        }
    }
}
