internal import NIOCore
internal import ReplicaCore

/// Stands in for the cluster to find out whether files are the content of a version that exists. Nothing is sent.
private struct TakenVersion: UploadPlane {
    let model: ModelVersion
    /// The answer to other content.
    let refusal: HoldfastError

    func begin(_ upload: UploadID, name: String, version: String?, bytes: UInt64) -> UploadOpening { .published }
    func abort(_ upload: UploadID) {}
    func add(_ upload: UploadID, firstOrdinal: Int, ids: [ChunkID]) {}
    func have(_ upload: UploadID, firstOrdinal: Int, count: Int, checksFiles: Bool) -> [Bool] {
        Array(repeating: true, count: count)
    }
    func newChunks(_ upload: UploadID, count: Int) -> [Int] { [] }
    func send(_ upload: UploadID, ordinal: Int, id: ChunkID, bytes: ByteBuffer) {}

    func publish(
        _ upload: UploadID, name: String, version: String?, root: ChunkID, totals: UploadTotals
    ) throws(HoldfastError) -> ModelVersion {
        guard root.hex == model.root else { throw refusal }
        return model
    }
}

extension Store {
    /// The version that has this name already, if the caller may see it. Throws if no push can have that name.
    func takenVersion(_ version: String, of name: String) async throws(HoldfastError) -> ModelVersion? {
        try NameRules.check(name)
        try NameRules.check(version: version)
        let isAlias = HoldfastError(Refusal.isAlias(name, version))
        guard version != RefTable.latest else { throw isAlias }
        let question = ModelLogQuestion(name: name, isNewestFirst: false, resolving: version)
        let found: ModelVersion?
        do throws(HoldfastError) {
            found = try await router.call(ModelLogRequests.log, question, deadline: deadline).resolved
        } catch {
            // A token may be allowed to push, and not to pull.
            guard error.code == .permissionDenied else { throw error }
            return nil
        }
        guard let model = found else { return nil }
        guard model.version == version else { throw isAlias }
        guard !model.isDeleted else { throw HoldfastError(Refusal.wasDeleted(name, version)) }
        return model
    }

    /// Throws before a push begins if the cluster would refuse the name of the version at the end. Returns whether the
    /// version exists with these files.
    func checkVersion(
        _ version: String, of name: String, for path: String, _ selection: FileSelection, cuts: ArchiveCuts.Finder
    ) async throws(HoldfastError) -> Bool {
        guard let model = try await takenVersion(version, of: name) else { return false }
        let plan = try await WorkThreads.models.run { () throws(HoldfastError) in
            try PushPlan(path: path, selection: selection)
        }
        // An earlier release may have pushed the same directory with what is left out now.
        let taken = TakenVersion(
            model: model,
            refusal: HoldfastError(Refusal.hasOtherContent(name, version)).explained(by: plan.warnings, of: .leftOut))
        guard plan.totalBytes == model.bytes, plan.files.count == model.files else { throw taken.refusal }
        do throws(HoldfastError) {
            _ = try await Pusher.push(path, as: name, version: version, selection: selection, plane: taken, cuts: cuts)
            return true
        } catch {
            // The cluster has no upload that could be resumed.
            throw HoldfastError(error.code, error.message, details: error.details.filter { $0.key != "upload" })
        }
    }
}

extension HoldfastError {
    /// This error behind those warnings of a push that may be its cause.
    func explained(by warnings: [PushWarning], of kind: PushWarning.Kind) -> HoldfastError {
        let causes = warnings.filter { $0.kind == kind }.map(\.message)
        return HoldfastError(code, (causes + [message]).joined(separator: " "), details: details)
    }
}
