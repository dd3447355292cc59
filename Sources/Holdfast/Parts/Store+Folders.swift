internal import ReplicaCore

// A reader of a folder gets its newest version. These warnings tell a writer which version that is.
extension Store {
    /// Warns if a push made no new version, and readers of its folder will not get the existing one.
    func warningsIfNotNewest(_ result: PushResult, in folder: String?) async -> [PushWarning] {
        guard let folder, result.isUnchanged else { return [] }
        let model = result.model
        func warnings(_ place: String) -> [PushWarning] {
            let text = "\(model.reference) is not \(place) the folder '\(folder)'. For that, name a new version."
            return [PushWarning(.notInFolder, text)]
        }
        guard model.isIn(folder: folder) else { return warnings("in") }
        do throws(HoldfastError) {
            let newest = try await models(named: model.name).inOrder(in: folder).last
            return newest?.version == model.version ? [] : warnings("the newest version of")
        } catch {
            return [PushWarning(.notChecked, "The folder '\(folder)' may have a newer version. \(error.message)")]
        }
    }

    /// Warns if this copy has changed the files of a folder.
    func warningsIfFolderMoved(by copy: PushResult) async -> [PushWarning] {
        let model = copy.model
        guard let folder = model.folder, !copy.isUnchanged else { return [] }
        do throws(HoldfastError) {
            let before = try await models(named: model.name).inOrder(in: folder).prefix { $0.version != model.version }
            guard let old = before.last, old.root != model.root else { return [] }
            let text = "Readers of the folder '\(folder)' now get \(model.reference) instead of \(old.reference)."
            return [PushWarning(.folderMoved, text)]
        } catch {
            return [
                PushWarning(
                    .notChecked, "The copy is now the newest version of the folder '\(folder)'. \(error.message)")
            ]
        }
    }
}

extension ModelVersion {
    /// The folder of checkpoints that it belongs to.
    package var folder: String? { labels[Part.label] }

    /// Whether it belongs to this folder of checkpoints, if one is given. Equal files do not stand in for another folder.
    package func isIn(folder: String?) -> Bool { Part.isIn(folder: folder, labels: labels) }
}

extension [ModelVersion] {
    /// Those in a folder, the oldest first. Its readers get the last one.
    func inOrder(in folder: String) -> [ModelVersion] { inOrderOfPushes.filter { $0.isIn(folder: folder) } }
}
