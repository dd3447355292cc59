internal import Certificates
internal import NIOCore
internal import RaftCore
internal import ReplicaCore
internal import Storage
internal import Transport

/// A member of some cluster has dialled this address, and expects another disk here than the one that is here.
///
/// Members dial each other for ever, so this is how a node learns that its disk was lost or set back. But anybody can
/// send a hello. So a claim stops only a node that holds nothing, and only if this machine has a token of the caller's
/// cluster. Any other claim is a condition. The clients of that cluster refuse this node's certificate in any case.
struct Claim: Sendable {
    /// The ID of the node that the caller expects.
    let node: NodeID
    /// The caller's address, checked so that it may stand in a command.
    let caller: String
    /// The log index of the caller's configuration.
    let configuration: LogIndex
    let heardAt: NIODeadline

    /// Nil unless a member says this hello to another member.
    init?(_ hello: Hello, now: NIODeadline = .now()) {
        guard hello.purpose == .consensus, hello.identity.role == .member, hello.target != 0,
            NodeIdentity.Member.isEndpoint(hello.identity.endpoint)
        else { return nil }
        (node, caller, configuration, heardAt) = (
            hello.target, hello.identity.endpoint, hello.identity.configurationIndex, now
        )
    }

    /// Whether a caller's certificates lead to one of these authorities.
    static func isProven(by certificates: [[UInt8]], to authorities: Set<Digest>) -> Bool {
        guard !authorities.isEmpty, let chain = CertificateChain(certificates.prefix(Trust.chainMax)) else {
            return false
        }
        let authority = chain.others.map(\.key.fingerprint).first(where: authorities.contains)
        return authority.flatMap { chain.path(to: $0) } != nil
    }

    /// How long a node that holds nothing listens for claims before it serves: three pauses between two dials. Across a
    /// network it waits longer, because the kernel repeats a lost SYN only after two seconds.
    static func patience(at address: Endpoint) async -> TimeAmount {
        .milliseconds(Peers.dialPauseMillisecondsMax * (await address.isLoopback ? 3 : 6))
    }

    /// Why the node does not serve a new cluster from this directory.
    func refusal(of directory: String, isFormatted: Bool) -> HoldfastError {
        HoldfastError(
            .incompatible,
            "\(directory) holds no data, but the cluster at \(caller) expects its node \(node) at this address. Is the "
                + "disk mounted? If the disk is lost, \(isFormatted ? "empty the directory, and " : "")add this to the "
                + "command: --join \(caller) --replace \(node) --join-token TOKEN")
    }
}

/// The latest claims that a running node has heard.
struct Claims: Sendable {
    /// From a member of another cluster.
    var foreign: Claim?
    /// From a member of this cluster that knows a newer configuration, although only this node could have made one.
    var ahead: Claim?

    /// Members repeat a hello that was refused, so an older claim is over.
    private static let lifetime = TimeAmount.seconds(30)
    /// A learner may apply a configuration a moment before the leader does.
    private static let lead = TimeAmount.seconds(2)

    /// The claims that count now, at a node that has applied the configuration with this index.
    func current(configuration: LogIndex, now: NIODeadline = .now()) -> Claims {
        Claims(
            foreign: foreign.flatMap { now - $0.heardAt < Self.lifetime ? $0 : nil },
            ahead: ahead.flatMap { $0.configuration > configuration && now - $0.heardAt >= Self.lead ? $0 : nil })
    }
}

extension NodeIdentity {
    /// What stands for the address of a node that made its own directory. The real one comes when it first serves.
    static let noAddress = "localhost:1"

    /// Whether this node made its cluster by itself, on an empty directory.
    var isFounder: Bool { members == [Member(node: node, endpoint: Self.noAddress)] }
}

extension NodeConfiguration {
    /// The authorities by which a node without data can recognise the members of its old cluster.
    var acquaintances: Set<Digest> { Set(tokens.map(\.authority)) }
}
