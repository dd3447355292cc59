internal import Holdfast

/// Carries out the requests of `holdfast pipe` on an open store, and prints one answer for each.
struct PipeSession {
    private static let openedMax = 4
    /// The caller has something better to do than to wait for the addresses of the members.
    private static let membersMilliseconds = 1_000

    let store: Store
    /// The models that were read last, so that a manifest is read only once. The newest stands last.
    var opened: [(model: Model, listsTensors: Bool)] = []

    private struct Entry: Encodable {
        var key: Base64
        var value: Base64
        var revision: Revision
        var createRevision: Revision
        var version: UInt64

        init(_ found: KeyValue) {
            (key, value) = (Base64(found.key.bytes), Base64(found.value))
            (revision, createRevision, version) = (found.revision, found.createRevision, found.version)
        }
    }

    private struct Page: Encodable {
        var entries: [Entry]
        var revision: Revision
        var hasMore: Bool
    }

    /// Prints the answer, or throws. Only `read` may have printed something by then.
    mutating func answer(_ request: PipeRequest) async throws {
        switch request {
        case .get(let key, let revision, let consistency):
            let found = try await store.get(key, at: revision, consistency: consistency)
            StandardOutput.json(["entry": found.map { Entry($0) }])
        case .put(let key, let value, let ifRevision):
            StandardOutput.json(["revision": try await store.put(key, value, ifRevision: ifRevision).revision])
        case .delete(let key, let ifRevision):
            StandardOutput.json(["revision": try await store.delete(key, ifRevision: ifRevision)])
        case .list(let pages, let after, let revision):
            var scope = KeyScope.prefix(pages.prefix)
            if let after {
                guard scope.contains(after) else { throw Failure.usage("The key 'after' must begin with the prefix.") }
                scope = pages.rest(after: after)
            }
            let list = try await store.list(scope, limit: pages.limit, at: revision, consistency: pages.consistency)
            StandardOutput.json(Page(entries: list.keys.map { Entry($0) }, revision: list.revision, hasMore: list.more))
        case .tensor(let source, let name, let file, let rows):
            let tensor = try await open(source, withTensors: true).tensor(name, in: file, rows: rows)
            StandardOutput.json(TensorDocument(tensor.info))
            tensor.withBytes { StandardOutput.raw($0) }
        case .read(let source, let path, let range, let inOneChunk):
            let stream = try await open(source).bytes(of: path).clamped(to: range)
            for try await piece in inOneChunk ? stream.inFirstChunk : stream {
                if StandardOutput.hasNoReader { return }
                StandardOutput.json(["bytes": piece.readableBytes])
                piece.withUnsafeReadableBytes { StandardOutput.raw($0) }
            }
            StandardOutput.json(["bytes": 0])
        case .files(let source):
            StandardOutput.json(["files": try await open(source).files.map { FileDocument($0) }])
        case .resolve(let reference, let consistency):
            StandardOutput.json(VersionDocument(try await store.resolve(reference, consistency: consistency)))
        case .versions(let name, let consistency):
            let versions = try await store.models(named: name, consistency: consistency).inOrderOfPushes
            StandardOutput.json(["models": versions.map { VersionDocument($0) }])
        case .parts(let name):
            StandardOutput.json(["parts": try await store.parts(of: name)])
        case .members:
            let hasty = store.withTimeout(milliseconds: Self.membersMilliseconds)
            StandardOutput.json(["endpoints": try await hasty.memberAddresses()])
        }
    }

    /// A request that names the root of an open model costs no question to a node.
    private mutating func open(_ source: PipeRequest.Source, withTensors: Bool = false) async throws -> Model {
        func take(_ reference: ModelReference, root: String?) -> Model? {
            let place = opened.firstIndex {
                $0.model.version.reference == reference && $0.model.version.root == root
                    && ($0.listsTensors || !withTensors)
            }
            guard let place else { return nil }
            opened.append(opened.remove(at: place))
            return opened.last?.model
        }
        if let model = take(source.reference, root: source.root) { return model }
        let version = try await store.resolve(source.reference, consistency: source.consistency)
        guard source.root ?? version.root == version.root else {
            throw HoldfastError(.preconditionFailed, "\(source.reference) has other files now. Open it again.")
        }
        if let model = take(version.reference, root: version.root) { return model }
        let model = try await withTensors ? store.open(version) : store.openFiles(version)
        opened = opened.suffix(Self.openedMax - 1) + [(model, withTensors)]
        return model
    }

    /// Prints an error as the answer.
    static func refuse(_ error: any Error) {
        StandardOutput.bytes(Array(((Failure(reporting: error) ?? .file("\(error)")).json + "\n").utf8))
    }
}
