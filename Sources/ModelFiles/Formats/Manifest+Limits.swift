package import HoldfastBase
internal import ReplicaCore

/// How large a version may be (Docs/Operations/Capacity.md, "The largest version").
extension Manifest {
    /// Its tensors, their dimensions and its notes together.
    package var items: Int {
        tensors.reduce(tensors.count) { $0 + $1.shape.count } + files.reduce(0) { $0 + $1.notes.count }
    }

    /// Whether a manifest of this size needs the second format, which release 0.2.0 cannot read.
    package static func isLarge(bytes: UInt64, items: Int = 0) -> Bool {
        bytes > ModelLimits.firstManifestBytesMax || items > ModelLimits.firstManifestItemsMax
    }

    /// The bytes of a manifest that is to be published. Throws `invalidArgument` if the version is past a limit.
    package func encodedWithinLimits() throws(HoldfastError) -> [UInt8] {
        try Self.check(files.count, "files", atMost: ModelLimits.filesMax)
        try Self.check(chunks.count, "chunks", atMost: ModelLimits.modelChunksMax)
        try Self.check(items, "tensors, dimensions and metadata entries", atMost: ModelLimits.manifestItemsMax)
        let bytes = encoded()
        try Self.check(bytes.count, "bytes in its list of files and tensors", atMost: ModelLimits.manifestBytesMax)
        return bytes
    }

    /// Throws `invalidArgument` if a version has more of something than it may.
    static func check<Count: BinaryInteger>(_ count: Count, _ what: String, atMost limit: Count) throws(HoldfastError) {
        guard count > limit else { return }
        throw HoldfastError(
            .invalidArgument,
            "The model is too large: it has at least \(count) \(what), and the limit is \(limit). Split it into "
                + "several models.")
    }
}
