internal import CoreMetrics

/// Everything that a node can be asked for. Dispatch, permission checks and metrics read this table.
///
/// A new request stands in the file of its noun, with its handler; nothing here changes. `Docs/Contributing.md` shows an example.
struct RequestTable: Sendable {
    struct Entry: Sendable {
        let handler: Handler
        /// Counts these requests.
        let count: Counter
    }

    /// Entries of requests with frames of their own, by kind.
    private let kinds: [Entry?]
    private let names: [String: Entry]

    /// The table of one node. Each node has its own, because some handlers share their answers.
    init(figures: NodeFigures) {
        var kinds = [Entry?](repeating: nil, count: Int(UInt8.max) + 1)
        var names: [String: Entry] = [:]
        for handler in Self.handlers {
            // A packed chunk counts like a raw one, whose entry comes before it.
            let raw = [FrameKind.putPacked: FrameKind.putChunk, .getPacked: .getChunk][handler.kind]
            let count = raw.flatMap { kinds[Int($0.rawValue)]?.count } ?? figures.requests(handler.name)
            let entry = Entry(handler: handler, count: count)
            if handler.kind == .call { names[handler.name] = entry } else { kinds[Int(handler.kind.rawValue)] = entry }
        }
        self.kinds = kinds
        self.names = names
    }

    static var handlers: [Handler] {
        KeyRequests.handlers + ModelRequests.handlers + ClusterRequests.handlers + JoinRequests.handlers
            + OverviewRequests.handlers + BaseRequests.handlers + CopiesRequests.handlers
            + NodeRequests.handlers + PolicyRequests.handlers + VitalsRequests.handlers
            + SiteRequests.handlers + LinkRequests.handlers + ModelLogRequests.handlers + SpaceRequests.handlers
            + AuditRequests.handlers + AccessRequests.handlers + BackupRequests.handlers + ActingRequests.handlers
            + RolloutRequests.handlers + ServingRequests.handlers + EventRequests.handlers + AutomationRequests.handlers
            + BucketRequests.handlers
            + NameRequests.handlers + LayerRequests.handlers + PartRequests.handlers + MirrorRequests.handlers
    }

    /// The request with frames of this kind.
    subscript(kind: FrameKind) -> Entry? { kinds[Int(kind.rawValue)] }
    /// The request with this name, which comes in `call` frames.
    subscript(name: String) -> Entry? { names[name] }
}
