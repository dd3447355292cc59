internal import Glibc

/// Names of models that an operator has chosen. In each pattern, `*` matches any text.
struct NamePatterns: Sendable {
    private let patterns: [String]

    init(_ patterns: [String]) { self.patterns = patterns }

    var isEmpty: Bool { patterns.isEmpty }
    var matchesAll: Bool { patterns.contains("*") }

    func matches(_ name: String, ignoringCase: Bool = false) -> Bool {
        patterns.contains {
            fnmatch(ignoringCase ? $0.lowercased() : $0, ignoringCase ? name.lowercased() : name, 0) == 0
        }
    }

    /// Those that spell an organisation out, in any letter case.
    func naming(_ organisation: Substring) -> NamePatterns {
        NamePatterns(patterns.filter { $0.lowercased().hasPrefix(organisation.lowercased() + "/") })
    }
}
