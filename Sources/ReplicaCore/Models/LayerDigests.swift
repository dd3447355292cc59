/// The SHA-256 of image layers, which the leader has computed from the weights.
///
/// The key is a hash of what the layers are made of, so a row is right in every history. Writing one makes no revision,
/// and each site has its own rows.
package struct LayerDigests: Sendable, Hashable {
    /// An image has no more layers.
    package static let countMax = 100

    package var key: Digest
    package var digests: [Digest]

    package init(key: Digest, digests: [Digest]) { (self.key, self.digests) = (key, digests) }

    /// The digests under this key, if the cluster has them.
    package static func read<Rows: RowReader & ~Copyable>(_ key: Digest, rows: borrowing Rows) throws(RowError)
        -> [Digest]?
    {
        try rows.value(LayerDigests.self, at: RowKey.layerDigests(key))?.digests
    }
}

extension LayerDigests: Coded {
    package static var codedName: String { "digests of layers" }

    package func encode(into writer: inout ByteWriter) {
        writer.digest(key)
        digests.encode(into: &writer)
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> LayerDigests {
        let found = LayerDigests(key: try reader.digest(), digests: try .decode(from: &reader))
        guard found.digests.count <= countMax else { throw .invalid(what: codedName) }
        return found
    }
}

extension Applier {
    func keep(_ layers: LayerDigests, _ group: inout ApplyGroup) -> Outcome {
        guard featureVersion >= FeatureVersion.fifth else {
            return .refused(.needsUpgrade("Keeping digests", to: FeatureVersion.fifth))
        }
        group.overlay.put(RowKey.layerDigests(layers.key), layers.encoded())
        return .done(revision: state.revision)
    }
}
