internal import NIOCore

/// What a model is for. `pipeline(model:)` of transformers needs both the task and the library.
struct ModelCard: Sendable, Equatable {
    var task: String?
    var library: String?
    var tags: [String] = []

    /// The tags of a listing stand in so many labels, with commas between them.
    private static let tagLabels = (1...8).map { "hf-tags-\($0)" }
}

extension ModelCard {
    /// Reads what `labels` has written.
    init(labels: [String: String]) {
        let tags = Self.tagLabels.compactMap { labels[$0] }.flatMap { $0.split(separator: ",") }
        self.init(task: labels["hf-task"], library: labels["hf-library"], tags: tags.map(String.init))
    }

    /// The labels of a listing. Values that do not fit a label are left out.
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

    /// The card of a snapshot: the upstream's word, or else the front matter of `README.md`, or else `config.json`.
    init(of snapshot: HubSnapshot) async throws {
        self = snapshot.card
        guard task == nil || library == nil else { return }
        let fields =
            try await snapshot.peek(at: "README.md").flatMap { Self.frontMatter(of: String(buffer: $0)) } ?? [:]
        (task, library) = (task ?? fields["pipeline_tag"]?.first, library ?? fields["library_name"]?.first)
        // A file of this name may be anything.
        if task == nil || library == nil, let json = try await snapshot.peek(at: "config.json"),
            let found = ModelConfiguration.read(json)
        {
            task = task ?? found.task(tags: tags + (fields["tags"] ?? []))
            library = library ?? "transformers"
        }
        guard tags.isEmpty else { return }
        var seen: Set<String> = []
        let licenses = (fields["license"] ?? []).map { "license:\($0)" }
        tags = ([library, task].compactMap(\.self) + (fields["tags"] ?? []) + licenses).filter {
            seen.insert($0).inserted
        }
    }

    /// The top-level fields of the YAML between the first two lines of `---`, each as its text or as the items of its
    /// list. Nil if there is no such block.
    static func frontMatter(of card: String) -> [String: [String]]? {
        func trimmed(_ text: Substring) -> Substring {
            text.drop(while: \.isWhitespace).dropLast(text.reversed().prefix(while: \.isWhitespace).count)
        }
        func value(_ text: Substring) -> String? {
            let text = trimmed(text)
            if let quote = text.first, "\"'".contains(quote) { return String(text.dropFirst().prefix { $0 != quote }) }
            return ["", "null", "~"].contains(text) ? nil : String(text)
        }
        let lines = card.trimmingPrefix("\u{FEFF}").split(whereSeparator: \.isNewline).drop {
            $0.allSatisfy(\.isWhitespace)
        }
        guard lines.first.map(trimmed) == "---", let end = lines.dropFirst().firstIndex(where: { $0.hasPrefix("---") })
        else { return nil }
        var (fields, key) = ([String: [String]](), "")
        for whole in lines[..<end].dropFirst() where trimmed(whole).first != "#" {
            let line = whole.split(separator: " #", maxSplits: 1, omittingEmptySubsequences: false)[0]
            if trimmed(line).hasPrefix("- ") {
                fields[key, default: []] += value(trimmed(line).dropFirst()).map { [$0] } ?? []
            } else if line.first?.isWhitespace == false, let colon = line.firstIndex(of: ":") {
                key = value(line[..<colon]) ?? ""
                let rest = trimmed(line[colon...].dropFirst())
                fields[key] = (rest.first == "[" ? rest.dropFirst().prefix { $0 != "]" }.split(separator: ",") : [rest])
                    .compactMap(value)
            }
        }
        return fields
    }
}
