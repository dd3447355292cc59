/// How a node keeps the bytes of models on its disk. Members of one cluster may differ.
public struct ChunkForm: Sendable, Hashable, CustomStringConvertible {
    /// As they are, so that tensors can be mapped from the node's files.
    public static let raw = ChunkForm(description: "raw")
    /// Compressed without loss: BF16 weights take two thirds of their size. Tensors are copied, and not mapped.
    public static let packed = ChunkForm(description: "packed")

    /// Its name in settings.
    public let description: String
}

extension ChunkForm {
    /// The form with this name; nil if there is none.
    public init?(_ name: String) {
        guard let form = [Self.raw, .packed].first(where: { $0.description == name }) else { return nil }
        self = form
    }
}
