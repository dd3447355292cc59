internal import ArgumentParser
internal import Foundation
internal import Holdfast

/// Finds the words that can stand at the end of a command that somebody is typing.
struct Completion {
    /// What the parser knows about an argument or an option of a verb.
    struct Parameter: Decodable {
        struct Name: Decodable { var name: String }
        /// `positional`, `option` or `flag`.
        var kind: String
        var shouldDisplay: Bool
        var preferredName: Name?
        var valueName: String?
        var allValues: [String]?

        /// The option as one types it.
        var option: String? { preferredName.map { "--" + $0.name } }

        /// The parameters of a verb that is no group.
        static func all(of verb: VerbPath) throws -> [Parameter] {
            struct Command: Decodable { var arguments: [Parameter]? }
            struct Description: Decodable { var command: Command }
            return try JSONDecoder().decode(Description.self, from: Data(verb.command._dumpHelp().utf8)).command
                .arguments ?? []
        }
    }

    /// The finished words after `holdfast`.
    let typed: [String]
    /// The word under the cursor; it may be empty.
    let begun: String
    /// Whether a quote is still open.
    let isInQuotes: Bool

    /// Splits `line` at the spaces that are not quoted. It runs nothing that the line contains.
    init(_ line: String) {
        var words: [String] = []
        var word: String?
        var quote: Character?
        var rest = line.replacing("\\\n", with: "")[...]
        while let next = rest.popFirst() {
            if next == "\\", quote != "'" {
                word = (word ?? "") + (rest.popFirst().map(String.init) ?? "")
            } else if next == quote || (quote == nil && "'\"".contains(next)) {
                quote = quote == nil ? next : nil
                word = word ?? ""
            } else if next.isWhitespace, quote == nil {
                if let word { words.append(word) }
                word = nil
            } else {
                word = (word ?? "") + String(next)
            }
        }
        (typed, begun, isInQuotes) = (Array(words.dropFirst()), word ?? "", quote != nil)
    }

    /// The words that begin with `begun`, in order; nil if a path belongs here.
    func words() async throws -> [String]? {
        try await candidates().map { Set($0.filter { $0.hasPrefix(begun) }).sorted() }
    }

    private func candidates() async throws -> [String]? {
        if typed.last == "--local" || typed.last == "--token-file" { return nil }
        if typed.last == "--login" { return try Logins.read().all.map(\.name) }
        if typed.last == "--log-level" { return ["trace", "debug", "info", "notice", "warning", "error", "critical"] }
        if GlobalOptions.namesWithValue.contains(typed.last ?? "") { return [] }
        let (verb, end) = VerbPath.find(in: typed)
        let parameters = verb.isGroup ? [] : try Parameter.all(of: verb)
        if begun.hasPrefix("-") {
            return parameters.filter(\.shouldDisplay).compactMap(\.option) + GlobalOptions.names + ["--help"]
        }
        if verb.isGroup { return end == typed.count ? verb.children.map(\.name) : [] }
        var arguments: [String] = []
        var version: String?
        var option: Parameter?
        for word in typed[end...] {
            if option?.option == "--version" { version = word }
            if option == nil, !word.hasPrefix("-") { arguments.append(word) }
            option = parameters.first { $0.kind == "option" && $0.option == word }
        }
        guard let wanted = option ?? parameters.filter({ $0.kind == "positional" }).dropFirst(arguments.count).first
        else { return [] }
        if let values = wanted.allValues, !values.isEmpty { return values }
        let name = wanted.valueName ?? ""
        switch verb.words.first {
        case "model", "tensor":
            return try await names(for: name, of: (arguments.first ?? "") + (version.map { "@" + $0 } ?? ""))
        case "login": return try Logins.read().all.map(\.name)
        case "access" where name == "token":
            return try await ask { try await $0.tokens(consistency: .stale).map(\.name) }
        case "access" where name == "role": return try await ask { try await $0.roles(consistency: .stale).map(\.name) }
        case "access" where name == "verb":
            return AccessRole.Grant.modelVerbs + AccessRole.Grant.keyVerbs + AccessRole.Grant.clusterVerbs
        case "cluster" where ["node", "old"].contains(name):
            return try await ask { try await $0.status().nodes.map { String($0.id) } }
        default: return Self.isPath(name) ? nil : []
        }
    }

    /// The values for the parameter `name` of a verb about models. `model` is the one that the command has named.
    private func names(for name: String, of model: String) async throws -> [String]? {
        switch name {
        case "model", "other-model", "name", "target":
            guard let mark = begun.firstIndex(where: "@:".contains) else {
                return try await ask { try await $0.models(consistency: .stale).map(\.name) }
            }
            return try await versions(of: String(begun[..<mark])).map { begun[...mark] + $0 }
        case "version": return try await versions(of: ModelReference(parsing: model).name)
        case "alias": return try await ask { try await $0.models(named: model, consistency: .stale).flatMap(\.aliases) }
        case "tensor": return try await ask { try await $0.model(ModelReference(parsing: model)).tensors.map(\.name) }
        default: return Self.isPath(name) ? nil : []
        }
    }

    private static func isPath(_ name: String) -> Bool { ["path", "file", "dir", "directory"].contains(name) }

    private func versions(of model: String) async throws -> [String] {
        try await ask {
            try await $0.models(named: model, consistency: .stale).flatMap {
                [$0.version, "latest"] + $0.aliases + $0.tags
            }
        }
    }

    /// Asks the store that the line or the environment names. The shell has not replaced `~` and `$NAME` yet.
    private func ask(_ question: (Store) async throws -> [String]) async throws -> [String] {
        let place = GlobalOptions.placeWords(in: typed).map { word in
            let head = word.prefix { $0 != "/" }
            let variable = head == "~" ? "HOME" : head.hasPrefix("$") ? String(head.dropFirst()) : ""
            return ProcessInfo.processInfo.environment[variable].map { $0 + word[head.endIndex...] } ?? word
        }
        return try await GlobalOptions.parse(place).withStore(question)
    }
}
