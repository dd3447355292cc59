internal import ArgumentParser

/// Answers a command line that cannot be parsed with one sentence and one suggestion.
enum Misspelling {
    /// The only verbs that are ever suggested: a wrong guess must destroy nothing. Of equally close ones, the first wins.
    private static let harmless = [
        "get", "list", "show", "status", "log", "history", "diff", "watch", "read", "members", "metrics", "inspect",
        "verify", "version", "completion", "pull", "push", "put", "copy", "import", "save", "serve",
    ]
    /// Options with which even a harmless verb destroys something.
    private static let harmfulOptions = ["--force", "--keep", "--repair"]
    /// What other programs call our verbs.
    private static let synonyms = [
        "ls": "list", "cat": "get", "set": "put", "cp": "copy", "info": "show", "describe": "show", "health": "status",
        "download": "pull", "upload": "push", "backup": "save", "start": "serve", "run": "serve", "tag": "alias",
        "kv": "key", "rm": "delete", "del": "delete", "remove": "delete", "txn": "transaction",
    ]

    /// The failure for a word that stands where a verb must, and is none; nil if all verbs are right.
    static func unknownVerb(in arguments: [String]) -> Failure? {
        let arguments = arguments.first == "help" ? arguments.dropFirst() + ["--help"] : arguments
        guard let (group, place) = wrongWord(in: arguments) else { return nil }
        let fact = "There is no verb '\((group.words + [arguments[place]]).joined(separator: " "))'."
        var line = arguments
        while let (group, place) = wrongWord(in: line), let meant = guess(line[place], below: group) {
            line.replaceSubrange(place...place, with: meant.words.dropFirst(group.words.count))
        }
        let verb = VerbPath.find(in: line).verb
        guard !verb.isGroup, harmless.contains(verb.name) else {
            let group = verb.isGroup ? verb : VerbPath.find(in: verb.words.dropLast()).verb
            return .usage("\(fact) See the verbs with: \(group.text) --help")
        }
        let isHarmful = line.contains { word in harmfulOptions.contains { word.hasPrefix($0) } }
        guard !isHarmful, case .success = Result(catching: { try HoldfastCommand.parseAsRoot(line) }) else {
            return .usage("\(fact) You may mean '\(verb.words.joined(separator: " "))'. See: \(verb.text) --help")
        }
        return .usage("\(fact) You may mean: holdfast \(line.map(Shell.word).joined(separator: " "))")
    }

    /// The failure for what the parser says about the options and arguments of a verb.
    static func wrongArguments(_ message: String, in arguments: [String]) -> Failure {
        if let (number, line) = withNegativeNumberLast(arguments) {
            let command = "holdfast " + line.map(Shell.word).joined(separator: " ")
            return .usage("'\(number)' looks like an option. Put -- before it: \(command)")
        }
        // The parser suggests only the options that a verb's help lists.
        for word in arguments.map({ String($0.prefix { $0 != "=" }) })
        where message.hasPrefix("Unknown option '\(word)'") {
            if word == "--token" {
                return .usage("Other users could see a token among the arguments. Use --token-file or HOLDFAST_TOKEN.")
            }
            guard let meant = GlobalOptions.names.first(where: { distance(word, $0) <= ($0.count > 7 ? 2 : 1) }) else {
                break
            }
            return .usage("Unknown option '\(word)'. Did you mean '\(meant)'?")
        }
        var sentence = message.split(separator: "\n").joined(separator: " ")
        // The parser guesses boldly: it takes --yes for --now, which deletes for good.
        for guess in (harmfulOptions + ["--now"]).map({ " Did you mean '\($0)'?" }) where sentence.hasSuffix(guess) {
            sentence.removeLast(guess.count)
        }
        if sentence.hasSuffix("?") || sentence.contains("holdfast ") { return .usage(sentence) }
        return .usage(
            "\(sentence)\(sentence.hasSuffix(".") ? "" : ".") See: \(VerbPath.find(in: arguments).verb.text) --help")
    }

    /// The same `key put` with its value behind `--`, if the value is a negative number and nothing else is wrong.
    private static func withNegativeNumberLast(_ arguments: [String]) -> (String, [String])? {
        guard let place = arguments.lastIndex(where: { $0.hasPrefix("-") && Double($0) != nil }),
            case .success(let before as KeyPut) = Result(catching: {
                try HoldfastCommand.parseAsRoot(Array(arguments[..<place]))
            }),
            before.value == nil
        else { return nil }
        var line = arguments
        let number = line.remove(at: place)
        line += ["--", number]
        guard case .success = Result(catching: { try HoldfastCommand.parseAsRoot(line) }) else { return nil }
        return (number, line)
    }

    private static func wrongWord(in arguments: [String]) -> (VerbPath, Int)? {
        let (verb, place) = VerbPath.find(in: arguments)
        // `login NAME --endpoint HOST` is short for `login add`.
        let isShortForm = verb.words == ["login"] && arguments.contains { $0.hasPrefix("--endpoint") }
        guard verb.isGroup, !isShortForm, place < arguments.count,
            !arguments[place].hasPrefix("-")
        else { return nil }
        return (verb, place)
    }

    /// The closest verb below `group`, harmless or not: whoever mistypes `delete` does not mean another verb.
    private static func guess(_ word: String, below group: VerbPath) -> VerbPath? {
        let verbs = group.tree.dropFirst()
        var word = word.lowercased()
        if let synonym = synonyms[word], verbs.contains(where: { $0.name == synonym }) { word = synonym }
        func rank(_ verb: VerbPath) -> (Int, Int, Int) {
            let isBegun = word.count >= 3 && verb.name.hasPrefix(word) && verb.name != word
            return (
                isBegun ? 1 : distance(word, verb.name), verb.words.count, harmless.firstIndex(of: verb.name) ?? .max
            )
        }
        guard word.count <= 32, let best = verbs.min(by: { rank($0) < rank($1) }) else { return nil }
        return rank(best).0 <= (word.count > 5 ? 2 : 1) ? best : nil
    }

    /// How many letters must be added, removed, replaced or swapped with their neighbour.
    private static func distance(_ first: String, _ second: String) -> Int {
        let (first, second) = (Array(first), Array(second))
        var costs = (0...first.count).map { row in (0...second.count).map { max(row, $0) } }
        for row in first.indices {
            for column in second.indices {
                let replaced = costs[row][column] + (first[row] == second[column] ? 0 : 1)
                var cost = min(replaced, costs[row][column + 1] + 1, costs[row + 1][column] + 1)
                if row > 0, column > 0, first[row] == second[column - 1], first[row - 1] == second[column] {
                    cost = min(cost, costs[row - 1][column - 1] + 1)
                }
                costs[row + 1][column + 1] = cost
            }
        }
        return costs[first.count][second.count]
    }
}
