internal import ChunkReplication
internal import Primitives
internal import ReplicaCore

/// Requests about the policies of models.
enum PolicyRequests {
    /// One page of the policies that concern models which the caller may use.
    static let list = Request(
        "model.policies", PolicyQuestion.self, answers: PolicyPage.self, for: .clients, isOfPrimary: true)
    /// Checks the signature of a published version against the signers of today, and records who signed it.
    static let check = Request(
        "model.checkSignature", ModelQuestion.self, answers: ModelVersion.self, for: .somewhere(.pull),
        on: { .checkingSignature(of: $0.name) }, at: .leader, isWrite: true, isOfPrimary: true)

    /// The largest policies make a page of 1.6 MB.
    static let pageCount = 16

    static var handlers: [Handler] {
        [
            .read(list) { (asked, view, call) throws(HoldfastError) in
                let own = [Verb.pull, .push, .alias, .policy].flatMap(call.rights.patterns)
                let policies = call.parts.state.access.policies.all.filter { policy in
                    let pattern = policy.pattern
                    return policy.models > asked.after && asked.model.map(policy.covers) != false
                        && own.contains { $0.covers(pattern) || pattern.covers($0) }
                }
                if view.isShared, policies.count > 1 { return nil }
                return PolicyPage(policies: policies.prefix(pageCount).map { Base64($0.encoded()) })
            },
            .task(check) { (asked, call) async throws(HoldfastError) in try await call.checkSignature(asked) },
        ]
    }
}

struct PolicyQuestion: Codable, Sendable {
    /// Nil for the policies of all models.
    var model: String?
    /// The `models` of the last policy of the page before.
    var after = ""
}

struct PolicyPage: Codable, Sendable {
    var policies: [Base64]
}

extension Call {
    /// What the leader finds in the bytes of a publication; nil if its upload is not open.
    func findings(for publication: inout Publication) async throws(HoldfastError) -> (ModelVersion, Inspector.Findings)?
    {
        let (name, id, keeper) = (publication.name, publication.upload, parts.chunks.keeper)
        let upload = try await keeper.readers.run { () throws(HoldfastError) in
            try keeper.rows { rows in try ModelReader.upload(id, rows: rows) }
        }
        guard let upload, upload.number == publication.uploadNumber, upload.name == name, !publication.durableOn.isEmpty
        else {
            // Without receipts, the command publishes nothing, and only tells what became of the upload.
            publication.durableOn = []
            return nil
        }
        let version = publication.version ?? upload.version
        let model = ModelVersion(
            name: name, version: version ?? RefTable.latest, root: publication.root.hex, revision: 0,
            bytes: publication.bytes,
            files: Int(publication.files), chunks: Int(publication.chunks), publishedMilliseconds: 0)
        let found = try await findings(
            of: model, upload.number, open: id, atMilliseconds: WallClock.milliseconds,
            holders: publication.durableOn.map(\.node)
        )
        return (model, found)
    }

    /// Adds those findings to a publication. If they break a policy, the error says more than the refusal at the apply
    /// could.
    ///
    /// - Parameter allowingIncomplete: as `PublishRequest.allowIncomplete`.
    func inspect(_ publication: inout Publication, allowingIncomplete: Bool?) async throws(HoldfastError) {
        guard let (model, found) = try await findings(for: &publication) else { return }
        let (name, keeper) = (publication.name, parts.chunks.keeper)
        if let allowingIncomplete {
            var wholeness = found.wholeness
            if !found.hasWeights, let configuration = found.configuration,
                try await followsWeights(model, publication)
            {
                wholeness.noteLostWeights(beside: configuration)
            }
            if !allowingIncomplete, let refusal = wholeness.refusal { throw refusal }
            // The client may know more than the files show, such as what a commit has deleted.
            let stated = allowingIncomplete ? publication.notes.labels[VersionNotes.incompleteLabel] : nil
            publication.notes.labels[VersionNotes.incompleteLabel] = stated ?? wholeness.label
            guard publication.notes.labels.count <= Limits.labelsMax else {
                throw HoldfastError(
                    .invalidArgument,
                    "An incomplete version needs one of its \(Limits.labelsMax) labels. Leave one out.")
            }
        }
        publication.marks = found.marks
        if case .success(let signed) = found.signature { publication.signed = signed }
        guard let breach = parts.state.access.policies.breach(name, as: model.version, found.marks, publication.signed)
        else { return }
        keeper.counters.count { $0.refusedByPolicy += 1 }
        var error = HoldfastError(breach.refusal(name, nil))
        if case .unsigned(let models) = breach, case .failure(let fault) = found.signature {
            error = fault.refusal(byPolicyFor: models)
        } else if breach == .code, let (mark, path) = found.examples.max(by: { $0.key.rawValue < $1.key.rawValue }) {
            error.message =
                "A policy for \(name) refuses files that may run code, such as '\(path)' (\(FileContent(mark))). "
                + (FileContent(mark).doubt(about: path)
                    ?? (mark == .pickle ? "Remove the file, or convert it to safetensors." : "Remove the file."))
        }
        error.details[Store.policyDetail] = name
        parts.accessLog.refused("model.publish", name, by: sender, reason: error.message)
        throw error
    }

    /// Whether a push follows a latest version that has weights, or has lost them. A fetch may be of one file, and a
    /// Hub client's commit is held against its own branch.
    private func followsWeights(_ model: ModelVersion, _ publication: Publication) async throws(HoldfastError) -> Bool {
        let labels = publication.notes.labels
        guard publication.placement?.isCommit != true, labels[Resolver.parentLabel] == nil,
            FetchedVersion(name: model.name, version: model.version, labels: labels) == nil
        else { return false }
        let keeper = parts.chunks.keeper
        let stored = try await keeper.readers.run { () throws(HoldfastError) in
            try keeper.rows { rows in try ModelReader.resolve(name: model.name, version: nil, rows: rows) }
        }
        guard let stored, stored.record.state != .freed else { return false }
        let latest = ModelVersion(stored)
        if latest.incomplete == Wholeness.lostWeights { return true }
        do throws(HoldfastError) {
            return try await parts.chunks.inspector.findings(
                of: Inspector.Subject(uploadNumber: stored.record.uploadNumber, model: latest, signers: []),
                atMilliseconds: stored.record.time,
                holders: parts.state.now.members.voters.filter { $0 != parts.identity.node }, for: sender.who,
                deadline: deadline
            ).hasWeights
        } catch {
            if error == Inspector.notYet { throw error }
            return false  // A version that cannot be read must not keep the next one out.
        }
    }

    fileprivate func checkSignature(_ asked: ModelQuestion) async throws(HoldfastError) -> ModelVersion {
        let (keeper, publisher) = (parts.chunks.keeper, parts.chunks.publisher)
        try publisher.collector.requireLeader()
        try await parts.replica.barrier(deadline: deadline)
        let stored = try await keeper.readers.run { () throws(HoldfastError) in
            try keeper.rows { rows in
                try ModelReader.resolve(name: asked.name, version: asked.version, rows: rows)
            }
        }
        guard let stored, stored.record.state != .freed else {
            throw HoldfastError(Refusal.noVersion(asked.name, asked.version))
        }
        var model = ModelVersion(stored)
        let found = try await findings(
            of: model, stored.record.uploadNumber, atMilliseconds: stored.record.time,
            holders: parts.state.now.members.voters)
        let signed = try found.signature.mapError { $0.error(of: model) }.get()
        model.signers = try parts.state.access.policies.names(in: signed, of: model)
        let command = PolicyCommand.endorse(name: model.name, version: model.version, root: stored.record.root, signed)
        if case .refused(let refusal) = try await publisher.commands.propose(.policy(command), deadline: deadline) {
            throw HoldfastError(refusal)
        }
        return model
    }

    private func findings(
        of model: ModelVersion, _ number: UInt64, open: UploadID? = nil, atMilliseconds time: UInt64, holders: [UInt64]
    ) async throws(HoldfastError) -> Inspector.Findings {
        let signers = parts.state.access.policies.signers(of: model.name)
        return try await parts.chunks.inspector.findings(
            of: Inspector.Subject(uploadNumber: number, openUpload: open, model: model, signers: signers),
            atMilliseconds: time,
            holders: holders.filter { $0 != parts.identity.node }, for: sender.who, deadline: deadline)
    }
}

extension ReadView {
    /// The version with what the policies of today say about it.
    func judged(_ model: ModelVersion, by policies: PolicyTable) throws(HoldfastError) -> ModelVersion {
        var judged = model
        if policies.codeRule(of: model.name) == .allow { judged.allowsCode = true }
        guard !policies.signers(of: model.name).isEmpty else { return judged }
        let signed = try RequestService.rows { () throws(RowError) in
            try ModelReader.endorsement(model.name, model.version, at: point.revision, rows: rows)
        }
        judged.signers = policies.names(in: signed, for: model.name)
        return judged
    }
}

extension SignatureFault {
    private static let advice =
        "Sign the directory with model_signing, keep the signature in it as \(SignatureBundle.path), and push it."

    private static let adviceOnExpiry =
        "A certificate must be valid when the version is published. To accept its signatures anyway, give its bare "
        + "public key to --signer: openssl x509 -in CERTIFICATE -pubkey -noout"

    /// The error for a version that a policy does not let in.
    func refusal(byPolicyFor models: String) -> HoldfastError {
        HoldfastError(
            .preconditionFailed,
            "The policy for '\(models)' needs this version to be signed, but \(reason). "
                + (self == .missing
                    ? Self.advice
                    : isExpiry
                        ? Self.adviceOnExpiry
                        : "Sign these files again, with a key that is in: holdfast model policy list"))
    }

    /// The error for a published version.
    func error(of model: ModelVersion) -> HoldfastError {
        HoldfastError(
            .preconditionFailed,
            "\(model.reference) has no valid signature: \(reason). "
                + (self == .missing ? Self.advice : "Ask its author before you use it."))
    }
}

extension PolicyTable {
    /// Who has signed a version; throws if the key was withdrawn.
    func names(in signed: Endorsement, of model: ModelVersion) throws(HoldfastError) -> [String] {
        if isWithdrawn(signed, for: model.name) {
            throw HoldfastError(Breach.withdrawn.refusal(model.name, model.version))
        }
        return names(in: signed, for: model.name)
    }
}
