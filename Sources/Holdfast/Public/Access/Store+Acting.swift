internal import NIOCore
internal import ReplicaCore

// A store that works for somebody else, as a server's does for its callers.
extension Store {
    /// This store with the rights of a token, whatever its own are. Quotas, policies and the audit trail count for that
    /// token, as they do for a client that connects with it.
    ///
    /// ```swift
    /// guard let token = Token(presented: bearer) else { return unauthorized }
    /// let models = try await node.store.acting(as: token, from: peer).models()
    /// ```
    ///
    /// The new store shares this one's connections and timeout, so a server can make one for every request. The node
    /// checks the token for each call and each chunk, so a store that is kept stops working when its token ends. In a
    /// client, a watch also needs the client's own right to it.
    ///
    /// - Parameter address: where the caller is, for the audit trail. A node believes only a member or the owner of a
    ///   directory. For a client it records the client's address.
    /// - Throws: `unauthenticated` for a token that is unknown or has ended; `incompatible` from a node of an older release.
    public func acting(as token: Token, from address: String? = nil) async throws(HoldfastError) -> Store {
        try await acting(with: Credential(token, address: address ?? ""))
    }

    /// A store that reads models for whoever has signed an S3 request with keys from `s3Keys()`. It can do nothing else.
    ///
    /// The caller computes the string to sign from the request, and checks the request's time. Anybody who has seen a
    /// signature can repeat it, so it never lets a client read more than the client's own token does. If the signer may
    /// pull all that the client may, and more, the store reads with the client's token.
    ///
    /// - Parameter address: as for `acting(as:from:)`.
    /// - Throws: `unauthenticated` for a wrong signature or a token that has ended; `permissionDenied` if the signer
    ///   and the client each may pull models that the other may not.
    public func acting(signedWith signature: S3Signature, from address: String? = nil) async throws(HoldfastError)
        -> Store
    {
        try await acting(with: try Credential(signature, address: address ?? ""))
    }

    /// The keys with which S3 clients read what this store's token may pull. They end with the token.
    ///
    /// They work at every node of both sites. A cluster that was restored from a backup or a snapshot has other keys.
    ///
    /// - Throws: `invalidArgument` if the store has no token: an owner's, or a member's own.
    public func s3Keys() async throws(HoldfastError) -> S3Keys { try await doorSettings(withKeys: true).keys }

    /// What the node that answers needs from HTTPS clients with this store's token.
    package func doorSettings(withKeys: Bool) async throws(HoldfastError) -> DoorSettings {
        try await router.call(ActingRequests.settings, DoorQuestion(wantsKeys: withKeys), .stale, deadline: deadline)
    }

    /// The address of the node that has answered last, as this store has dialled it.
    package var answeringEndpoint: String? { router.state.withLock { $0.targets.dropFirst($0.preferred).first?.name } }

    private func acting(with credential: Credential) async throws(HoldfastError) -> Store {
        let store = changing(router: Router(router, actingAs: credential), timeout: timeout)
        _ = try await store.router.call(AccessRequests.ping, Nothing(), .stale, deadline: deadline)
        return store
    }
}
