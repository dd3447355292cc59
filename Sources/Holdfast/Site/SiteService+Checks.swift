internal import NIOCore
internal import ReplicaCore

// Whether the standby could take over: looks at revisions and chunks, and drills.
extension SiteService {
    /// What the standby lacks of what the primary had when this was asked; nil if it has everything. Waits a little for
    /// what is on its way.
    ///
    /// - Throws: if the other site does not state its position.
    private func lack() async throws(HoldfastError) -> String? {
        let asked = try await view()
        guard let peer = asked.record.peer else {
            throw HoldfastError(
                .preconditionFailed,
                "This cluster has no second site. To check its own data, type: holdfast cluster scrub")
        }
        let isStandby = asked.record.role == .standby
        let end = NIODeadline.now() + Self.levelTime
        let first = try await poll(peer, as: asked)
        guard first.epoch == asked.record.epoch, first.role == (isStandby ? .primary : .standby),
            isStandby || asked.record.role == .primary
        else {
            return
                "Neither site follows the other. This site is \(asked.record.role.words) (epoch "
                + "\(asked.record.epoch)), and the other is \(first.role.words) (epoch \(first.epoch))."
        }
        let wanted = isStandby ? first.position : asked.position
        var there = first
        while true {
            let here = try await view()
            let has = isStandby ? here.position.revision : there.position.revision
            if has >= wanted.revision { break }
            guard NIODeadline.now() < end, !Task.isCancelled else {
                let why = here.seed == nil ? "" : " The standby is still being filled."
                return "The standby has only revision \(has); the primary was at revision "
                    + "\(wanted.revision).\(why)"
            }
            await pause()
            if !isStandby { there = try await poll(peer, as: here) }
        }
        let missing = try await missingVersions()
        return missing.isEmpty ? nil : "This site may lack parts of \(Self.list(missing))."
    }

    /// Reads this node's rows and chunks, and checks them.
    var verifier: SiteVerifier { SiteVerifier(chunks: node.chunks) }

    /// Where this site stands, and what the other one says of that revision.
    func compare() async throws(HoldfastError) -> SiteVerifier.Comparison {
        let view = try await view()
        guard let peer = view.record.peer else {
            throw HoldfastError(
                .preconditionFailed,
                "This cluster has no second site. To check its own data, type: holdfast cluster scrub")
        }
        // The standing is read after the wait, so that it includes what was on its way.
        let waited = await Result.of { () async throws(HoldfastError) in try await lack() }
        var standing = try await verifier.standing()
        do throws(HoldfastError) {
            standing.lack = try waited.get() ?? ""
        } catch {
            standing.silence = error.message
            return standing
        }
        // What one of the two does not have yet cannot be compared.
        if let there = leader.snapshot.report?.position.revision, there < standing.revision {
            standing.revision = there
            standing.hash = try await verifier.hash(after: there)
        }
        do throws(HoldfastError) {
            let revision = standing.revision
            let hashes = try await node.answering { () throws(Refusal) in
                try await node.hashes(after: [revision], at: peer)
            }
            standing.otherHash = hashes.first ?? .zero
            if standing.otherHash == .zero, standing.revision > 0 {
                standing.silence = "The other site does not have revision \(standing.revision) in its history."
            }
        } catch {
            standing.silence = error.message
        }
        return standing
    }

    /// Tries out a fork of this node, and keeps what came of it.
    func drill(chunks sample: UInt64) async throws(HoldfastError) -> SiteDrill {
        let record = node.state.site
        guard record.role == .standby else {
            throw HoldfastError(.preconditionFailed, "This site is \(record.role.words). Run the drill at a standby.")
        }
        guard
            isDrilling.withLock({ drilling in
                defer { drilling = true }
                return !drilling
            })
        else { throw HoldfastError(.alreadyExists, "Another drill is running. Wait until it ends.") }
        defer { isDrilling.withLock { $0 = false } }
        var result = SiteDrill(
            begun: WallClock.milliseconds, milliseconds: 0, node: node.commands.node,
            revision: node.state.applied.revision, failure: "", chunks: 0)
        do throws(HoldfastError) {
            // The fork can only test what this site has.
            result.failure = try await lack() ?? ""
        } catch {
            result.failure =
                "The primary does not answer, so nobody knows what this site lacks: \(error.message)"
            // This says nothing about the standby, so the last drill goes on counting.
            return result
        }
        if result.failure.isEmpty, try await verifier.standing().isEmpty {
            result.failure = "There is nothing to check here yet. Write a key or push a model at the primary first."
        }
        if result.failure.isEmpty {
            result = await fork.run(chunks: sample) { [verifier] revision throws(HoldfastError) in
                try await verifier.hash(after: revision)
            }
        }
        if result.failure.isEmpty {
            // The fork reads only a sample. A drill must not pass where a switchover would be refused.
            let missing = try await missingVersions(afterLooking: .now() + ChunkLimits.listingTime)
            if !missing.isEmpty { result.failure = "This site may lack parts of \(Self.list(missing))." }
        }
        if result.failure.isEmpty {
            logger.notice("A drill passed.", metadata: ["milliseconds": "\(result.milliseconds)"])
        } else {
            logger.error("A drill failed.", metadata: ["error": "\(result.failure)"])
        }
        try await propose(.drilled(result))
        return result
    }
}
