internal import NIOCore
internal import ReplicaCore
internal import Storage
internal import Synchronization

/// The keys and credentials of a cluster's repositories and of its bucket, in one file of mode 0600. They are not in the log, so no
/// snapshot and no backup has them. Members give them only to each other, and to the other site.
final class BackupSecrets: Sendable {
    private let node: NodeServices
    private let peers: Peers
    /// What the file should have. The lock is held while the file is read or written, so only `BackupThreads` take it.
    private let known = Mutex<[String: BackupLocation]>([:])
    private var path: String { node.directory.layout.backupSecrets }

    init(node: NodeServices, peers: Peers) { (self.node, self.peers) = (node, peers) }

    /// Those that this node has, by the IDs that the settings name.
    func all() async throws(HoldfastError) -> [String: BackupLocation] {
        try await BackupThreads.normal.run { [self] in
            try known.withLock { known in
                known.merge(try Self.read(path)) { own, _ in own }
                return known
            }
        }
    }

    /// Writes the file again if it is lost or damaged. A restart would otherwise lose keys that the node still uses.
    func repair() async throws(HoldfastError) {
        let isSound = try await BackupThreads.normal.run { [self] in
            try known.withLock { known in
                let stored = known.isEmpty ? [:] : try Self.read(path)
                return known.allSatisfy { stored[$0]?.url == $1.url && stored[$0]?.key == $1.key }
            }
        }
        guard !isSound else { return }
        try await change { _ in }
        node.log(.warning, "This node has repaired its file of keys.", ["path": path])
    }

    /// Changes the file, durably.
    func change(_ body: @escaping @Sendable (inout [String: BackupLocation]) -> Void) async throws(HoldfastError) {
        try await BackupThreads.normal.run { [self] in
            try known.withLock { known in
                var all = known
                try PrivateFile.replace(path) {
                    all.merge(try Self.read(path)) { own, _ in own }
                    body(&all)
                    return Array(buffer: try JSONForm.encode(all))
                }
                known = all
            }
        }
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

    /// A damaged file counts as empty: the other members have the same. Blocks.
    static func read(_ path: String) throws -> [String: BackupLocation] {
        guard let bytes = try PrivateFile.read(path) else { return [:] }
        return (try? JSONForm.decode([String: BackupLocation].self, from: ByteBuffer(bytes: bytes))) ?? [:]
    }
}
