internal import ArgumentParser
internal import Holdfast

/// The message and the labels of a new version.
struct NoteOptions: ParsableArguments {
    @Option(name: .shortAndLong, help: ArgumentHelp("Say what is new in this version.", valueName: "text"))
    var message: String?
    @Option(help: ArgumentHelp("Label the version. Repeat it for more labels.", valueName: "key=value"))
    var label: [String] = []

    /// The labels by their keys.
    func labels() throws(Failure) -> [String: String] { try Self.labels(label) }

    /// Reads words of the form `KEY=VALUE`.
    static func labels(_ words: [String]) throws(Failure) -> [String: String] {
        var labels: [String: String] = [:]
        for word in words {
            let parts = word.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
            guard parts.count == 2 else { throw .usage("'\(word)' is not a label. Write it as KEY=VALUE.") }
            guard labels.updateValue(parts[1], forKey: parts[0]) == nil else {
                throw .usage("The label '\(parts[0])' is given twice. Leave one out.")
            }
        }
        return labels
    }

    /// No version was made, because this one has the same content. Says so if it has another message or other labels.
    func warnIfUnsaved(in model: ModelVersion) {
        if message ?? model.message != model.message || !label.allSatisfy(model.labelWords.contains) {
            StandardError.line(
                "The message and labels were not saved. To save them, name a new version as NAME@VERSION.")
        }
    }
}

extension ModelVersion {
    /// The labels as `KEY=VALUE`, sorted.
    var labelWords: [String] { labels.map { "\($0)=\($1)" }.sorted() }
}
