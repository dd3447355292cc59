import Certificates
import ReplicaCore
import Storage
import Transport

@testable import Holdfast

extension NodeKeys {
    /// A node of a cluster that nobody knows.
    static func stranger(_ node: UInt64 = 1) throws -> NodeKeys {
        try NodeKeys(founding: node, authority: PrivateKey())
    }

    /// A node that this one has signed without telling the cluster.
    func inventing(_ other: UInt64) throws -> NodeKeys {
        let key = PrivateKey()
        let trust = try admitting(other, key.publicKey, in: ReplicatedState(members: Members(voters: [node])))
        return try NodeKeys(node: other, key: key, trust: trust)
    }

    /// What a test listens or dials with to show these keys.
    var settings: TransportSettings {
        get throws {
            let (settings, key) = (TransportSettings(logger: quiet), PrivateKey())
            try settings.identity.replace(chain: try chain(for: key.publicKey, as: .node(node)), key: key.der)
            return settings
        }
    }
}

extension TestCluster {
    /// The keys in a node's directory.
    func keys(_ id: UInt64) throws -> NodeKeys {
        let files = KeyFiles(DataLayout(directory(id)))
        return try NodeKeys(node: id, key: try files.readKey(), trust: try files.readTrust())
    }
}

extension FoundingSecret {
    /// New keys for a first member, as anybody can make them who has the secret.
    func keys(_ id: UInt64 = 1) throws -> NodeKeys { try NodeKeys(founding: id, authority: authority, isShared: true) }
}
