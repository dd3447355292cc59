internal import ArgumentParser

/// A verb and the way to it, such as `model`, `alias`, `set`.
struct VerbPath {
    /// The words after `holdfast`.
    var words: [String] = []
    var command: any ParsableCommand.Type = HoldfastCommand.self

    /// The last word.
    var name: String { words.last ?? "" }
    /// As one types it.
    var text: String { (["holdfast"] + words).joined(separator: " ") }
    /// Whether another verb must follow.
    var isGroup: Bool { !command.configuration.subcommands.isEmpty }

    /// The verbs that may follow, as the help lists them.
    var children: [VerbPath] { allChildren.filter { $0.command.configuration.shouldDisplay } }
    /// This verb and all that the help lists below it.
    var tree: [VerbPath] { [self] + children.flatMap(\.tree) }

    private var allChildren: [VerbPath] {
        command.configuration.subcommands.map { VerbPath(words: words + [$0._commandName], command: $0) }
    }

    /// Follows the verbs in `arguments`, past global options. `end` is the place of the first word that is neither.
    static func find(in arguments: [String]) -> (verb: VerbPath, end: Int) {
        var (verb, place) = (VerbPath(), 0)
        while place < arguments.count, verb.isGroup {
            let word = arguments[place]
            if let child = verb.allChildren.first(where: {
                $0.name == word || $0.command.configuration.aliases.contains(word)
            }) {
                verb = child
            } else if GlobalOptions.namesWithValue.contains(word) {
                place += 1
            } else if !GlobalOptions.names.contains(String(word.prefix { $0 != "=" })) {
                break
            }
            place += 1
        }
        return (verb, min(place, arguments.count))
    }
}
