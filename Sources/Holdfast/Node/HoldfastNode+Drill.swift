internal import Logging

// What the drills of sites and of backups do with a copy that is thrown away.
extension HoldfastNode {
    /// Runs a local node on a directory while `body` runs.
    static func tryOut<Value>(
        _ directory: String, _ body: (HoldfastNode) async throws(HoldfastError) -> Value
    ) async throws(HoldfastError) -> Value {
        var configuration = NodeConfiguration(.local(directory: directory))
        configuration.rowCacheBytes = 4 << 20
        configuration.holdsBucket = false
        // The lines of the copy would look like an election of this node. What goes wrong is in the result.
        let node = try HoldfastNode(configuration, logger: Logger(label: "drill") { _ in SwiftLogNoOpLogHandler() })
        try await node.start()
        do throws(HoldfastError) {
            let value = try await body(node)
            await node.stop()
            return value
        } catch {
            await node.stop()
            throw error
        }
    }
}

extension Store {
    /// Loads the smallest tensor of a version, or else its smallest file if that has at most 64 MiB.
    func tryLoading(_ version: ModelVersion) async throws(HoldfastError) {
        let model = try await self.model(version.reference)
        if let tensor = model.tensors.min(by: { $0.bytes < $1.bytes }) {
            _ = try await model.tensor(tensor.name, in: tensor.file)
        } else if let file = model.files.min(by: { $0.bytes < $1.bytes }), file.bytes <= 64 << 20 {
            _ = try await model.data(of: file.path)
        }
    }

    /// Writes a key and reads it again. Returns the revision of the write.
    @discardableResult
    func tryWriting() async throws(HoldfastError) -> Revision {
        let value = Array(String(UInt64.random(in: 0 ... .max)).utf8)
        let written = try await put("holdfast-drill", value)
        guard try await get("holdfast-drill")?.value == value else {
            throw HoldfastError(.corrupted, "The copy lost a write that it had confirmed.")
        }
        return written.revision
    }
}
