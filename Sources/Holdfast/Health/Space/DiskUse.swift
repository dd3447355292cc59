internal import Logging
internal import Storage
internal import Synchronization

/// How many bytes the data directory takes. A look at every file is slow, so it is done now and then. Chunks that come
/// and go in between are added and subtracted.
final class DiskUse: Sendable {
    private let node: NodeServices
    /// The bytes at the last look, less `growth` at that time.
    private let base = Mutex<Int64?>(nil)

    init(_ node: NodeServices) { self.node = node }

    /// Nil before the first look.
    var bytes: UInt64? { base.withLock { $0 }.map { UInt64(clamping: $0 + growth) } }

    /// Looks until the task is cancelled, for a hundredth of the time at most.
    func run() async {
        // A short command is over before the first look.
        var pause = Duration.milliseconds(500)
        while await node.sleeps(pause) {
            pause = max(.seconds(10), await ContinuousClock().measure { await look() } * 100)
        }
    }

    /// Adds up all files, one directory at a time, so that reads go on in between.
    func look() async {
        let layout = node.directory.layout
        var (sum, left) = (UInt64(0), [layout.root])
        while let directory = left.popLast() {
            if Task.isCancelled { return }
            do {
                let found = try await node.chunks.keeper.readers.run { Result { try layout.use(of: directory) } }.get()
                sum += found.bytes
                left += found.directories
            } catch {
                return node.logger.debug("The used space is unknown.", metadata: ["error": "\(error)"])
            }
        }
        base.withLock { $0 = Int64(clamping: sum) - growth }
    }

    private var growth: Int64 { node.chunks.figures.growth }
}
