internal import Holdfast
internal import NIOCore
internal import NIOHTTP1
internal import Primitives
internal import Synchronization

/// The data of a model's page in the console. Long lists come in pages, from the row that `from` names.
struct ConsoleModel {
    /// The last versions whose tensors were listed. It only saves time: each request resolves its version as its caller.
    final class Opened: Sendable {
        fileprivate let models = Mutex<[Model]>([])
    }

    private struct Page<Item: Encodable>: Encodable {
        var items: [Item]
        var from, count: Int
        var note: String?
    }

    private struct VersionRow: Encodable {
        var version: ModelVersion
        var publisher: String?
    }

    private struct TensorRow: Encodable {
        var name, dtype, file: String
        var shape: [UInt64]
        var bytes: UInt64

        init(_ info: TensorInfo) {
            (name, dtype, file, shape, bytes) = (info.name, info.dtype, info.file, info.shape, info.bytes)
        }
    }

    private struct Change: Encodable {
        var kind, name: String
        var before, after: String?
    }

    private struct Card: Encodable {
        var text: String?
        var isCut = false
    }

    private static let rowsMax = 100
    private static let cardBytesMax: UInt64 = 200_000

    let name: String
    let query: Query
    let catalog: Catalog
    let opened: Opened
    let caller: Store

    func answer(_ part: String) async throws -> WebResponse {
        guard !name.isEmpty else { throw Refusal(.badRequest, "The address names no model. Add ?model=NAME.") }
        if part == "history" {
            let all = try await fresh { try await $0.models(named: name, includingDeleted: true, consistency: $1) }
            let found = page(all.sorted { $0.revision > $1.revision }.filter { matches($0.version) })
            let (rows, note) = try await withPublishers(found.items)
            return try .json(Page(items: rows, from: found.from, count: found.count, note: note))
        }
        if part == "moves" {
            let found = page(try await fresh { try await $0.log(of: name, consistency: $1) }.filter { $0.alias != nil })
            return try .json(Page(items: found.items, from: found.from, count: found.count))
        }
        let version = try await resolve(query["version"])
        switch part {
        case "version": return try .json(try await withPublishers([version]).rows[0])
        case "card": return try .json(try await card(of: try await catalog.open(version, as: caller)))
        case "tensors":
            let model = try await open(version)
            let found = page(model.tensors.filter { matches($0.name) })
            let note = model.unlistedFiles.first.map { "'\($0.path)' has no tensor table, because \($0.reason)." }
            return try .json(
                Page(items: found.items.map(TensorRow.init), from: found.from, count: found.count, note: note))
        default:
            let (old, new) = (try await open(try await resolve(query["other"])), try await open(version))
            return try .json(try await comparison(old, new))
        }
    }

    /// Without a quorum, and at a standby, it takes what one node knows.
    private func fresh<Value>(_ read: (Store, ReadConsistency) async throws -> Value) async throws -> Value {
        do {
            return try await read(caller.withTimeout(milliseconds: ConsoleDoor.quorumMilliseconds), .linearizable)
        } catch let error as HoldfastError where [503, 504].contains(Refusal(error).status.code) {
            return try await read(caller, .stale)
        }
    }

    private func resolve(_ word: String?) async throws -> ModelVersion {
        try await fresh { try await $0.resolve(ModelReference(name: name, version: word), consistency: $1) }
    }

    private func open(_ version: ModelVersion) async throws -> Model {
        let known = opened.models.withLock {
            $0.first { ($0.version.name, $0.version.root) == (version.name, version.root) }
        }
        if let known { return known }
        let model = try await caller.model(version.reference, consistency: .atLeast(version.revision))
        opened.models.withLock { $0 = [model] + $0.prefix(1) }
        return model
    }

    private func matches(_ text: String) -> Bool {
        guard let wanted = query["find"], !wanted.isEmpty else { return true }
        return text.utf8.firstRange(of: wanted.utf8) != nil
    }

    private func page<Item>(_ all: [Item]) -> (items: [Item], from: Int, count: Int) {
        let from = min(max(query["from"].flatMap { Int($0) } ?? 0, 0), all.count)
        return (Array(all[from...].prefix(Self.rowsMax)), from, all.count)
    }

    /// For a version of an earlier release, only the audit trail knows the publisher. Only some tokens may read that.
    private func withPublishers(_ versions: [ModelVersion]) async throws -> (rows: [VersionRow], note: String?) {
        var (names, note) = ([Revision: String](), String?.none)
        var rows: [VersionRow] { versions.map { VersionRow(version: $0, publisher: $0.author ?? names[$0.revision]) } }
        if versions.allSatisfy({ $0.author != nil }) { return (rows, nil) }
        // A refusal would count against the token.
        let token = try await caller.ownToken()
        if try await caller.checkAccess(of: token?.id ?? "", to: "audit", consistency: .stale).isAllowed {
            do throws(HoldfastError) {
                names = try await caller.publishers(of: versions)
            } catch {
                note = "The publishers are not known now. \(error.message)"
            }
        } else {
            note = "A token with the permission audit also sees who has published the older versions."
        }
        return (rows, note)
    }

    private func card(of model: Model) async throws -> Card {
        guard let file = model.files.first(where: { $0.path.lowercased() == "readme.md" }) else { return Card() }
        var bytes: [UInt8] = []
        for try await piece in try model.bytes(of: file.path, in: 0..<min(file.bytes, Self.cardBytesMax)) {
            bytes += piece.readableBytesView
        }
        var text = String(decoding: bytes, as: UTF8.self)
        // Windows' tools also save UTF-16, with a mark that gives the order of the bytes.
        if bytes.starts(with: [0xFF, 0xFE]) || bytes.starts(with: [0xFE, 0xFF]) {
            let low = bytes[0] == 0xFF ? 0 : 1
            let units = (0..<bytes.count / 2).map { UInt16(bytes[2 * $0 + low]) | UInt16(bytes[2 * $0 + 1 - low]) << 8 }
            text = String(decoding: units, as: UTF16.self)
        }
        return Card(text: text, isCut: file.bytes > Self.cardBytesMax)
    }

    /// It reads no weights, so it knows of a tensor only its type, its shape, and whether its file has changed.
    private func comparison(_ old: Model, _ new: Model) async throws -> Page<Change> {
        let difference = try await old.difference(to: new, comparingTensors: false)
        func words(_ file: ModelFile) -> String { "\(ByteSize.text(file.bytes)), \(file.sha256.prefix(12))" }
        func forms(_ model: Model) -> [String: String] {
            Dictionary(model.tensors.map { ($0.name, "\($0.dtype) \($0.shape)") }) { "\($0); \($1)" }
        }
        var changes = difference.files.map {
            Change(kind: "file", name: $0.path, before: $0.before.map(words), after: $0.after.map(words))
        }
        let (before, after) = (forms(old), forms(new))
        changes += Set(before.keys).union(after.keys).filter { before[$0] != after[$0] }.sorted().map {
            Change(kind: "tensor", name: $0, before: before[$0], after: after[$0])
        }
        let found = page(changes)
        return Page(
            items: found.items, from: found.from, count: found.count,
            note: "\(ByteSize.text(difference.newBytes)) of \(ByteSize.text(new.version.bytes)) are new.")
    }
}
