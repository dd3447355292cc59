internal import NIOCore
internal import ReplicaCore

/// The keys and credentials of a cluster's repositories and of its bucket. They are not in the log, so no
/// snapshot and no backup has them. Members give them only to each other, and to the other site.
struct BackupSecrets: Sendable {
    private let node: NodeServices
    private let peers: Peers

    init(node: NodeServices, peers: Peers) { (self.node, self.peers) = (node, peers) }

    /// Those that this node has, by the IDs that the settings name.
    func all() async throws(HoldfastError) -> [String: BackupLocation] { try await node.secretsFile.all() }

    /// Changes the file, durably.
    func change(_ body: @escaping @Sendable (inout [String: BackupLocation]) -> Void) async throws(HoldfastError) {
        try await node.secretsFile.change(body)
    }

    /// Asks the other members, and at a standby the primary. Keeps and returns what one of them has.
    func fetch(_ id: Identifier) async throws(HoldfastError) -> BackupLocation? {
        let (state, asked) = (node.state, BackupName(id: id.hex))
        var found = await ask(state.members.everyone, for: id).found
        if found == nil, node.leads, let peer = state.site.peer {
            found = try? await node.connections.router(to: peer).call(
                BackupRequests.secrets, asked, deadline: .now() + .seconds(2)
            ).location
        }
        if let found { try await change { $0[id.hex] = found } }
        return found
    }

    /// Fetches every secret that the settings name. It does without one that no connected member has, as after a restore.
    func gather() async throws(HoldfastError) {
        let repositories = try await node.answering { () throws(Refusal) in
            try await node.read { try BackupCommand.documents(rows: $0) }
        }
        var wanted = node.state.bucket.map { [$0.secrets] } ?? []
        for each in repositories {
            wanted.append(try Vault.decode(RepositorySettings.self, from: ByteBuffer(bytes: each.settings)).secrets)
        }
        for id in wanted where try await all()[id.hex] == nil {
            let connected = Array(node.member.now.reached.keys)
            let (found, haveAllAnswered) = await ask(connected, for: id)
            if let found {
                try await change { $0[id.hex] = found }
            } else if !haveAllAnswered || !node.state.members.isQuorum(connected + [node.commands.node]) {
                throw HoldfastError(.unavailable, "This node lacks a key, and a node that may have it does not answer.")
            }
        }
    }

    private func ask(_ members: [UInt64], for id: Identifier) async -> (found: BackupLocation?, haveAllAnswered: Bool) {
        var haveAllAnswered = true
        for member in members where member != node.commands.node {
            let answer = try? await peers.ask(
                member, BackupRequests.secrets, BackupName(id: id.hex), deadline: .now() + .seconds(1))
            if let found = answer?.location { return (found, haveAllAnswered) }
            if answer == nil { haveAllAnswered = false }
        }
        return (nil, haveAllAnswered)
    }
}
