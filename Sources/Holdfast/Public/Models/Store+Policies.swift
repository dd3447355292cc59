internal import ChunkReplication
internal import NIOCore
internal import ReplicaCore
internal import Storage

extension Store {
    /// The policies that concern models which the caller may use, or only those that cover one model.
    public func policies(of model: String? = nil) async throws(HoldfastError) -> [ModelPolicy] {
        try await policyTable(of: model).all.map(ModelPolicy.init)
    }

    /// Makes or changes the policy of one model, or of a prefix such as `team-a/*`. Versions and aliases that exist stay.
    ///
    /// - Throws: `preconditionFailed` if somebody else changed the policy at the same time.
    @discardableResult
    public func updatePolicy(
        for models: String, _ change: (inout ModelPolicy) throws(HoldfastError) -> Void
    ) async throws(HoldfastError) -> ModelPolicy {
        let old = try await policyTable(of: nil)[models] ?? ReplicaCore.ModelPolicy(models: models)
        var policy = ModelPolicy(old)
        try change(&policy)
        let new = try policy.stored()
        _ = try await router.command(.policy(.replace(old, with: new)), deadline: deadline)
        return ModelPolicy(new)
    }

    /// Deletes a policy. Throws `notFound` if there is none for exactly these models.
    public func deletePolicy(for models: String) async throws(HoldfastError) {
        let none = ModelPolicy(ReplicaCore.ModelPolicy(models: models))
        try await updatePolicy(for: models) { (policy) throws(HoldfastError) in
            guard policy != none else {
                throw HoldfastError(
                    .notFound, "There is no policy for '\(models)'. List the policies with: holdfast model policy list")
            }
            policy = none
        }
    }

    /// Has the leader check the signature of a version that was published before a policy named its signer.
    ///
    /// - Throws: `preconditionFailed` unless a signer of the model's policies has signed exactly its files.
    @discardableResult
    public func checkSignature(of reference: ModelReference) async throws(HoldfastError) -> ModelVersion {
        try await Inspector.patiently { () async throws(HoldfastError) in
            try await router.call(
                PolicyRequests.check, ModelQuestion(name: reference.name, version: reference.version),
                deadline: deadline,
                attempt: 3 * InspectionLimits.wait)
        }
    }

    /// Reads every byte of a version, and checks an OpenSSF signature in this process. With `signers`, this believes no node.
    ///
    /// - Parameters:
    ///   - signature: nil for the file `model.sig` of the version.
    ///   - signers: empty for those of the model's policies.
    ///   - ignoring: files and directories that need not be signed.
    /// - Throws: `preconditionFailed` unless one of the signers has signed exactly these files, with a key that no
    ///   policy has withdrawn.
    public func verifySignature(
        of reference: ModelReference, signature: [UInt8]? = nil, signers: [ModelSigner] = [], ignoring: [String] = [],
        progress: (@Sendable (TransferProgress) -> Void)? = nil
    ) async throws(HoldfastError) -> PullResult {
        let model = try await model(reference)
        let policies = try await policyTable(of: reference.name)
        let trusted = signers.isEmpty ? policies.signers(of: reference.name) : signers.map(\.stored)
        guard !trusted.isEmpty else {
            throw HoldfastError(
                .invalidArgument,
                "No policy names a signer for \(reference.name). Give a key or a certificate with --signer.")
        }
        var result = try await Puller.verify(model.version, from: storedChunks, progress: progress)
        // Only a signature in the version is known to be as old as the version.
        let isOwn = signature.map { model.manifest.files.map(\.sha256).contains(SHA256.digest(of: $0)) } ?? true
        let question = SignatureQuestion(
            signers: trusted, time: isOwn ? model.version.publishedMilliseconds : WallClock.milliseconds,
            signature: signature, ignored: ignoring, hasHashedFiles: true)
        let signed = try await Inspection.run(model.manifest, from: model.chunks) {
            (inspection) throws(HoldfastError) in
            try inspection.endorsement(question, marks: try inspection.marks()).mapError { $0.error(of: model.version) }
                .get()
        }
        let known = try policies.names(in: signed, of: model.version)
        result.model.signers =
            signers.isEmpty ? known : signers.filter { signed.signers.contains($0.stored.id) }.map(\.name)
        return result
    }

    /// The detail of an error with which a policy refuses a publish.
    static let policyDetail = "policyOf"

    /// Refuses a push that has no signature and needs one, before any byte is sent.
    func checkPolicies(of name: String, for plan: PushPlan) async throws(HoldfastError) {
        try await checkPolicies(of: name, for: plan.files.map(\.path))
    }

    /// The same for the paths of any files.
    func checkPolicies(of name: String, for paths: [String]) async throws(HoldfastError) {
        guard !paths.contains(SignatureBundle.path),
            let policy = try await policyTable(of: name).all.first(where: \.requiresSignature)
        else { return }
        throw SignatureFault.missing.refusal(byPolicyFor: policy.models)
    }

    private func policyTable(of model: String?) async throws(HoldfastError) -> PolicyTable {
        var table = PolicyTable()
        for _ in 0..<(ReplicaCore.ModelPolicy.countMax / PolicyRequests.pageCount) {
            let asked = PolicyQuestion(model: model, after: table.all.last?.models ?? "")
            let page = try await router.call(PolicyRequests.list, asked, deadline: deadline).policies
            for coded in page {
                do throws(DecodeError) {
                    let policy = try ReplicaCore.ModelPolicy(decoding: coded.bytes)
                    table[policy.models] = policy
                } catch {
                    throw HoldfastError(error, "policy")
                }
            }
            if page.count < PolicyRequests.pageCount { break }
        }
        return table
    }
}
