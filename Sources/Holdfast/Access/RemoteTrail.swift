internal import Certificates
internal import NIOCore
internal import ReplicaCore

/// The audit trail of a site, as a client or the other site reads it.
struct RemoteTrail: TrailSource {
    let timeout: TimeAmount
    let router: @Sendable () throws(HoldfastError) -> Router

    func page(after: UInt64, through: UInt64, fromEnd: Bool) async throws(Refusal) -> TrailPage {
        try await ask(AuditRequests.records, RecordSpan(after: after, through: through, fromEnd: fromEnd))
    }

    func signatures(after revision: UInt64) async throws(Refusal) -> [TrailSignature] {
        try await ask(AuditRequests.signatures, TrailRevision(revision: revision))
    }

    private func ask<Input, Value: Coded>(
        _ request: Request<Input, TrailBytes>, _ input: Input
    ) async throws(Refusal) -> Value {
        let answer: TrailBytes
        do throws(HoldfastError) {
            answer = try await router().call(request, input, deadline: .now() + timeout)
        } catch {
            throw Refusal(ErrorCode(rawValue: error.code.rawValue) ?? .unavailable, error.message)
        }
        do throws(DecodeError) {
            return try Value(decoding: answer.coded.bytes)
        } catch {
            throw Refusal(.corrupted, "A site has sent an audit trail that cannot be read: \(error)")
        }
    }
}

extension TrailSignature {
    /// Whether the key in it has signed it. That does not say whose key it is.
    var isValid: Bool { PublicKey(der: Array(key))?.verifies(Array(signature), of: message) ?? false }
}

extension TrailWitness<NodeServices> {
    convenience init(_ node: NodeServices) {
        let key = node.keyring.key
        self.init(
            node: node,
            other: { peer in
                RemoteTrail(timeout: .seconds(10)) { () throws(HoldfastError) in try node.connections.router(to: peer) }
            }, sign: { (key.publicKey.der, key.sign($0)) }, isValid: { $0.isValid })
    }
}
