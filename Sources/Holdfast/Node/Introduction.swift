internal import RaftCore
internal import Storage
internal import Transport

/// How this node introduces itself to the members that it dials.
struct Introduction: Sendable {
    let rules: AdmissionRules
    /// The address that this node gives to others.
    let endpoint: String

    /// The address that this node had before this start; nil if it does not know one.
    var formerEndpoint: String? {
        rules.directory.address ?? rules.state.now.endpoint(of: rules.directory.identity.node)
    }

    func hello(_ purpose: Purpose, to node: NodeID) -> Hello {
        Hello(purpose: purpose, target: node, identity: rules.identity(endpoint: endpoint))
    }

    /// The hello for the other end, if its certificates prove that it is this member. With 0, any member will do.
    func greet(_ node: NodeID, _ purpose: Purpose, _ chain: [[UInt8]]) -> Result<Hello, TransportError> {
        guard let found = rules.proof(in: chain).node else { return .failure(.untrusted(AdmissionRules.unproven)) }
        guard node == 0 || node == found else {
            return .failure(.untrusted(AdmissionRules.sentence(found: found, expected: node)))
        }
        return .success(hello(purpose, to: node))
    }
}
