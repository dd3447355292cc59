internal import ReplicaCore

extension Store {
    /// The version whose chunks a push pairs with its own, so that other nodes fetch differences: the one that the
    /// caller has named, or else the latest one of the same name. A base that cannot be used fails no push.
    func base(
        _ named: ModelReference?, of name: String, warnings: inout [PushWarning]
    ) async -> (ModelVersion, Manifest)? {
        let wanted = named ?? ModelReference(name: name)
        var reason = "There is no such version that this token may pull."
        do throws(HoldfastError) {
            let question = ModelQuestion(name: wanted.name, version: wanted.version)
            let found = try await router.call(BaseRequests.find, question, deadline: deadline)
            if let model = found.model {
                guard found.isUsed else { return nil }
                return (model, try await VerifiedChunks(chunkSource.source(for: model)).manifest(of: model))
            }
            if named == nil { return nil }
        } catch {
            reason = error.message
        }
        warnings.append(
            PushWarning(.noBase, "\(wanted) cannot be the base, so another site gets whole chunks. \(reason)"))
        return named == nil ? nil : await base(nil, of: name, warnings: &warnings)
    }
}
