internal import ChunkReplication
internal import NIOCore
internal import ReplicaCore

/// Asks for a chunk in a smaller form. The answer is a `WireChunk`.
struct PackedGet: Sendable {
    /// What the node is asked to do.
    private enum Effort: UInt8 {
        /// It sends its file as it is.
        case none
        case pack
        /// A base follows.
        case subtract
        /// It chooses a base itself, if it knows one. Only members get that, and release 0.2.0 refuses it.
        case offer
    }

    /// This byte and the chosen base stand before the `WireChunk`. No packed form begins with it.
    static let baseMark: UInt8 = 0xff

    var chunk: ChunkGet
    /// Whether the node should pack a chunk that it has stored raw. With a base, it always does.
    var packs: Bool
    /// A chunk that the asker has, and that may resemble this one.
    var base: ChunkID?
    /// Whether the node may choose the base.
    var takesAnyBase = false

    var encoded: ByteBuffer {
        let effort: Effort = base != nil ? .subtract : packs ? .pack : takesAnyBase ? .offer : .none
        var buffer = ByteBuffer(bytes: [effort.rawValue] + (base?.bytes ?? []))
        buffer.writeImmutableBuffer(chunk.encoded)
        return buffer
    }

    static func decode(_ payload: ByteBuffer) throws(HoldfastError) -> PackedGet {
        var rest = payload
        guard let effort = rest.readInteger(as: UInt8.self).flatMap(Effort.init) else {
            throw HoldfastError(.invalidArgument, "The request does not say in which form. Check the client.")
        }
        let base = effort == .subtract ? rest.readBytes(length: Digest.byteCount).flatMap { ChunkID($0) } : nil
        return PackedGet(
            chunk: try ChunkGet.decode(rest), packs: effort == .pack || effort == .subtract, base: base,
            takesAnyBase: effort == .offer)
    }
}

extension ChunkGate {
    /// The chunk's file as it is stored; nil if a client asks for a chunk that this node must fetch first.
    func file(of id: ChunkID) async throws(HoldfastError) -> OutgoingChunk? {
        do throws(HoldfastError) {
            return try await parts.chunks.chunk(id)
        } catch {
            // A member is told that it is not here, or deleted: if each fetched for the other, two that both lack a
            // chunk would wait for each other.
            if sender.isMember || error.code != .notFound { throw error }
            return nil
        }
    }

    /// The smallest form of a chunk that `allow` has allowed; nil if that is the chunk itself.
    ///
    /// A difference reveals its base. So a base that the sender may not know counts as none, whether it is stored or not.
    func packed(_ get: PackedGet, in model: StoredVersion?, deadline: NIODeadline) async throws(HoldfastError)
        -> ByteBuffer?
    {
        // The signer of a link may know chunks that its holder may not.
        var base = readsOnlyVersions ? nil : get.base
        if let named = base, sender.who != .otherSite {
            if try await known([named]).isEmpty {
                base = nil
            } else {
                try await logProtected([named], action: "model.read")
            }
        }
        let packing = try await parts.chunks.packing(
            of: get.chunk.id, base: base, caches: get.chunk.isOfModel, deadline: deadline)
        if packing.bytes != nil { try serve(packing.rawBytes, of: model) }
        return packing.bytes
    }
}
