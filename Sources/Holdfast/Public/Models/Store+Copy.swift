internal import Primitives
internal import ReplicaCore

extension Store {
    /// Publishes the content of a version under another name. No bytes are sent, and none are stored twice. Either
    /// version can be deleted without harm to the other one.
    ///
    /// The copy becomes `latest` only if its model has none. Otherwise the result's `warnings` say how to move that.
    ///
    /// - Parameters:
    ///   - target: the model, and the version to make. Without a version, the copy gets the next number, unless `latest`
    ///     or the model's newest version has these files.
    ///   - message: nil says where the copy came from.
    ///   - labels: added to those of the source. A copy within one model does not inherit the label `folder`.
    /// - Throws: `notFound` for the source, `alreadyExists` if the target is an alias or has other content.
    public func copy(
        _ source: ModelReference, to target: ModelReference, message: String? = nil, labels: [String: String] = [:]
    ) async throws(HoldfastError) -> PushResult {
        var model = try await resolve(source)
        // A copy must not become the newest checkpoint of the source's own folder.
        let inherited = model.labels.filter { $0.key != Part.label || target.name != model.name }
        (model.message, model.labels) = (message ?? "Copy of \(model.reference)", inherited.merging(labels) { $1 })
        if let refusal = VersionNotes(message: model.message, labels: model.labels).refusal {
            throw HoldfastError(refusal)
        }
        var incoming = IncomingVersion(model, from: chunkSource)
        (incoming.placement, incoming.repairs, incoming.isStored) = (Placement(movesLatest: false), true, true)
        let earlier = target.version == nil ? try await newest(of: target.name, ifLike: model) : nil
        var result: PushResult
        switch try await importVersion(incoming, as: earlier?.reference ?? target) {
        case .added(let copy), .present(let copy):
            result = PushResult(model: copy, newBytes: 0, upload: incoming.upload.hex)
        case .taken(let other): throw other.refusal(as: earlier?.reference ?? target)
        }
        result.warnings += try await warningsUnlessAdopted(result.model)
        result.warnings += await warningsIfFolderMoved(by: result)
        result.warnings += await warningsIfNotNewest(result, in: model.folder)
        return result
    }

    /// The newest version of a model, if it can stand for a copy. So a repeated copy makes no further version.
    private func newest(of name: String, ifLike model: ModelVersion) async throws(HoldfastError) -> ModelVersion? {
        let all: [ModelVersion]
        do throws(HoldfastError) {
            all = try await models(named: name)
        } catch  where error.code == .permissionDenied {
            // A token may be allowed to push, and not to pull.
            return nil
        }
        guard let last = all.max(by: { $0.revision < $1.revision }), last.origin.kind == .push,
            last.isIn(folder: model.folder)
        else { return nil }
        if last.root == model.root { return last }
        guard await isTwin(last, of: model, from: chunkSource) else { return nil }
        return try await isWhole(last) ? last : nil
    }

    /// Gives a model without `latest` this one. Says so if `latest` names another version.
    private func warningsUnlessAdopted(_ copy: ModelVersion) async throws(HoldfastError) -> [PushWarning] {
        let advice = "To change that, type: holdfast model alias set \(copy.name) latest \(copy.version)"
        do throws(HoldfastError) {
            if try await adoptLatest(copy) { return [] }
            guard let latest = try await version(RefTable.latest, of: copy.name), latest.version != copy.version
            else { return [] }
            return [PushWarning(.notLatest, "\(latest.reference) stays the latest version. \(advice)")]
        } catch  where error.code == .permissionDenied {
            return [PushWarning(.notLatest, "This token may not make \(copy.reference) the latest version. \(advice)")]
        }
    }
}
