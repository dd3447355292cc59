/// The authority of a cluster, and the public keys of its members. Nothing in it is secret. Keys and certificates are
/// DER, which this target never reads.
///
/// Invariants:
/// 1. Each change raises `version`. So of two changes that began from the same value, only the first counts.
/// 2. A member's key never changes, and no two nodes have the same key.
package struct Trust: Sendable, Hashable {
    /// A node's key, and the certificate that lets it sign.
    package struct Deputy: Sendable, Hashable {
        package var node: UInt64
        package var key: [UInt8]
        package var certificate: [UInt8]
        /// The node that signed the certificate; 0 for the authority.
        package var signer: UInt64
        /// The key was recorded before the node was a member. A node that joins by itself may still get this ID.
        package var cameEarly = false

        package init(node: UInt64, key: [UInt8], certificate: [UInt8], signer: UInt64) {
            (self.node, self.key, self.certificate, self.signer) = (node, key, certificate, signer)
        }
    }

    package var version: UInt64 = 0
    /// The certificate that the authority has signed for itself.
    package var root: [UInt8]
    /// The certificates that lead from the authority to the earlier ones, the newest first.
    package var ancestry: [[UInt8]]
    /// The authority trusts no node that was removed through this log index.
    package var madeAt: UInt64 = 0
    /// Whether the authority's key comes from the secret that the first members shared.
    package var isShared: Bool
    /// Members, and nodes that wait to be added; the oldest first.
    package var deputies: [Deputy]

    /// The most certificates of its own site that a node shows: one for TLS, its line of deputies, and the ancestry.
    package static let chainMax = 64
    package static let ancestryMax = chainMax - 1 - (depthMax + 3)
    /// The longest line of deputies that signed each other. A new authority signs them all itself.
    static let depthMax = 8

    /// What a node begins with when it founds a cluster.
    package init(root: [UInt8], isShared: Bool, founder: Deputy) {
        self.init(root: root, isShared: isShared, deputies: [founder])
    }

    private init(root: [UInt8], isShared: Bool, deputies: [Deputy]) {
        (self.root, ancestry, self.isShared, self.deputies) = (root, [root], isShared, deputies)
    }

    package subscript(node: UInt64) -> Deputy? { deputies.first { $0.node == node } }

    /// The certificates from a node's key to the oldest authority.
    package func chain(of node: UInt64) -> [[UInt8]] { line(of: node).map(\.certificate) + ancestry }

    private func line(of node: UInt64) -> [Deputy] {
        guard let deputy = self[node] else { return [] }
        return Array(sequence(first: deputy) { self[$0.signer] }.prefix(Self.depthMax + 3))
    }

    // MARK: New authorities

    /// Whether somebody could sign in the cluster's name who should not, so that the leader must make a new authority.
    package func needsNewAuthority(in state: ReplicatedState) -> Bool {
        // A first member that nobody has met yet has only the secret to prove itself.
        if isShared { return unknownFounders(in: state).isEmpty }
        return state.roster.records.contains { $0.removed > madeAt } || state.site.trust.withdrawnIndex > madeAt
            || deputies.contains { line(of: $0.node).count > Self.depthMax }
    }

    /// The first members whose keys are not recorded yet.
    package func unknownFounders(in state: ReplicatedState) -> [UInt64] {
        state.members.everyone.filter { self[$0] == nil && state.roster[$0]?.joined ?? 0 == 0 }
    }

    // MARK: New nodes

    /// Records a node's key. Keeps (2).
    package mutating func admit(_ deputy: Deputy, in state: ReplicatedState) throws(Refusal) {
        let node = deputy.node
        if state.roster[node]?.isRemoved == true { throw state.roster.refusal(ofUsed: node, beside: state.members) }
        if self[node]?.key == deputy.key { return }
        let isMember = state.members.contains(node)
        let isFree = self[node].map { !isMember || ($0.cameEarly && state.roster[node]?.wish != nil) } ?? true
        guard isFree, !deputies.contains(where: { $0.key == deputy.key })
        else { throw state.roster.refusal(ofUsed: node, beside: state.members) }
        deputies.removeAll { $0.node == node }
        let waiting = deputies.filter { !state.members.contains($0.node) && state.roster[$0.node] == nil }
        if waiting.count >= Limits.membersMax { deputies.removeAll { $0 == waiting[0] } }
        deputies.append(deputy)
        deputies[deputies.count - 1].cameEarly = !isMember
    }

    /// Whether a node may come in on the word of the deputies that stand between it and the present authority.
    package func believes(_ signers: [UInt64], about node: UInt64, _ roster: Roster) -> Bool {
        self[node] == nil && !signers.contains { roster[$0]?.isRemoved == true }
    }

    // MARK: A node's own copy

    /// What a node keeps after it has applied `applied`. It never goes back, although it may apply old entries again,
    /// and it never loses its own certificate.
    package func updated(by applied: Trust?, at node: UInt64) -> Trust {
        guard var applied, applied.version >= version, let own = self[node] else { return self }
        if applied[node] == nil, applied.isShared, isShared { applied.deputies.append(own) }
        return applied[node]?.key == own.key ? applied : self
    }
}

extension Applier {
    /// Keeps (1) of `Trust`.
    mutating func change(_ new: Trust, _ group: inout ApplyGroup) -> Outcome {
        guard new.version > trust?.version ?? 0 else {
            return .refused(Refusal(.preconditionFailed, "The keys of the members have just changed. Try again."))
        }
        trust = new
        group.overlay.putUnread(RowKey.trust, new.encoded())
        return .done(revision: state.revision)
    }
}

extension Trust: Coded {
    package static var codedName: String { "keys of the members" }

    package func encode(into writer: inout ByteWriter) {
        writer.string(root[...])
        writer.bool(isShared)
        writer.varint(version)
        writer.varint(madeAt)
        writer.certificateList(ancestry)
        writer.varint(deputies.count)
        for deputy in deputies {
            writer.varint(deputy.node)
            writer.string(deputy.key[...])
            writer.string(deputy.certificate[...])
            writer.varint(deputy.signer)
            writer.bool(deputy.cameEarly)
        }
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> Trust {
        var trust = Trust(root: Array(try reader.string()), isShared: try reader.bool(), deputies: [])
        trust.version = try reader.varint()
        trust.madeAt = try reader.varint()
        trust.ancestry = try reader.certificateList()
        for _ in 0..<(try reader.count(itemBytes: 4)) {
            trust.deputies.append(
                Deputy(
                    node: try reader.varint(), key: Array(try reader.string()), certificate: Array(try reader.string()),
                    signer: try reader.varint()))
            trust.deputies[trust.deputies.count - 1].cameEarly = try reader.bool()
        }
        guard trust.version < Limits.countsEnd, trust.ancestry.count <= ancestryMax,
            trust.deputies.count <= 4 * Limits.membersMax
        else { throw .invalid(what: codedName) }
        return trust
    }
}
