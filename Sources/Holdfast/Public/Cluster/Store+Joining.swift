internal import NIOCore
internal import ReplicaCore

extension Store {
    /// Makes a token with which one node can join the cluster. Give it to `NodeConfiguration.joinToken`.
    ///
    /// - Throws: `permissionDenied` unless the caller is an administrator.
    public func createJoinToken(validMilliseconds: UInt64 = 3_600_000) async throws(HoldfastError) -> Token {
        let deadline = deadline
        let cluster = try await router.call(JoinRequests.authority, Nothing(), deadline: deadline)
        let token = Token(.join, authority: cluster.fingerprint)
        guard let id = TokenID(token.id) else { preconditionFailure("a new token has a valid ID") }
        let record = TokenRecord(
            id: id, kind: .join, name: "join", secretHash: token.secretHash,
            expires: cluster.milliseconds + min(validMilliseconds, .max - cluster.milliseconds))
        // A standby grows too, and it opens no client sessions.
        let outcome = try await router.proposeUnnumbered(.access(.create(record)), deadline: deadline)
        if case .refused(let refusal) = outcome { throw HoldfastError(refusal) }
        return token
    }
}
