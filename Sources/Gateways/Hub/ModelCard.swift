internal import Holdfast
internal import NIOCore

/// What a model is for. `pipeline(model:)` of transformers needs both the task and the library.
struct ModelCard: Sendable, Equatable {
    var task: String?
    var library: String?
    var tags: [String] = []

    /// The tags stand in so many labels, with commas between them.
    private static let tagLabels = (1...8).map { "hf-tags-\($0)" }
    /// The fields of the front matter that become tags, each with its prefix.
    private static let tagFields: KeyValuePairs = [
        "tags": "", "language": "", "datasets": "dataset:", "base_model": "base_model:", "license": "license:",
    ]
}

extension ModelCard {
    /// Reads what `labels` has written.
    init(labels: [String: String]) {
        let tags = Self.tagLabels.compactMap { labels[$0] }.flatMap { $0.split(separator: ",") }
        self.init(task: labels["hf-task"], library: labels["hf-library"], tags: tags.map(String.init))
    }

    /// The card as `MirrorRecord.card` keeps it. Values that do not fit a label are left out.
    var labels: [String: String] {
        func fits(_ text: String) -> Bool {
            text.utf8.count <= Limits.labelBytesMax && text.utf8.allSatisfy { $0 >= 32 }
        }
        var lines: [String] = []
        for tag in tags.prefix(1_000) where fits(tag) && !tag.contains(",") {
            if let last = lines.last, fits("\(last),\(tag)") {
                lines[lines.count - 1] += ",\(tag)"
            } else {
                lines.append(tag)
            }
        }
        var labels = Dictionary(uniqueKeysWithValues: zip(Self.tagLabels, lines))
        (labels["hf-task"], labels["hf-library"]) = (task, library)
        return labels.filter { fits($1) }
    }

    /// The labels of an imported version, which its copies keep. The tags would leave too few labels for users.
    func labels(importing commit: String) -> [String: String] {
        ModelCard(task: task, library: library).labels.merging(["hf-commit": commit]) { $1 }
    }

    /// The card of a snapshot: the upstream's word, or else the front matter of `README.md`, or else `config.json`.
    init(of snapshot: HubSnapshot) async throws {
        self = snapshot.card
        guard task == nil || library == nil || tags.isEmpty else { return }
        let text = try await snapshot.peek(at: "README.md") ?? ByteBuffer()
        let (fields, isCut) = try await offThePool { Self.fields(of: text) }
        let isUnread = text.readableBytes == 0 && snapshot.files.file(at: "README.md")?.bytes ?? 0 > 0
        let stated = fields?["pipeline_tag"]?.first
        if stated?.allSatisfy({ $0.isLetter || $0.isNumber || "-_".contains($0) }) == true { task = task ?? stated }
        library = library ?? fields?["library_name"]?.first
        // A file of this name may be anything.
        if task == nil || library == nil, let json = try await snapshot.peek(at: "config.json"),
            let found = try await offThePool({ ModelConfiguration.read(json) })
        {
            // Guess only if the card is known to state no task.
            if let fields, stated == nil, !isCut, !isUnread {
                task = task ?? found.task(tags: tags + (fields["tags"] ?? []))
            }
            library = library ?? "transformers"
        }
        guard tags.isEmpty else { return }
        var seen: Set<String> = []
        let named = Self.tagFields.flatMap { field, prefix in (fields?[field] ?? []).map { prefix + $0 } }
        tags = ([library, task].compactMap(\.self) + named).filter {
            seen.insert($0).inserted
        }
    }

    /// The fields that count here, or nil if the YAML is bad. `isCut` if the front matter goes on after `text`.
    private static func fields(of text: ByteBuffer) -> (fields: [String: [String]]?, isCut: Bool) {
        guard let matter = FrontMatter(Array(buffer: text)),
            matter.isClosed || text.readableBytes == Limits.cardBytesMax
        else { return ([:], false) }
        // A push takes any card, and the model must stay readable. `/api/validate-yaml` tells the reason.
        guard let document = try? matter.fields() else { return (nil, !matter.isClosed) }
        let names = ["pipeline_tag", "library_name"] + tagFields.map(\.key)
        return (Dictionary(uniqueKeysWithValues: names.map { ($0, document.texts(of: $0)) }), !matter.isClosed)
    }
}
