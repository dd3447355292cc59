internal import Glibc
package import HoldfastBase

/// Which files of a directory the caller wants in the version.
package struct FileSelection: Sendable {
    /// A pattern as `hf upload` takes it: `*` also matches slashes. As in `.gitignore`, a pattern without a slash matches
    /// at any depth, and one that matches a directory matches all that is in it.
    struct Pattern: Sendable {
        /// What the caller wrote.
        let text: String
        private let globs: [String]
        private let needsDirectory: Bool

        init(_ text: String) throws(HoldfastError) {
            var parts = ModelPath.parts(of: text)
            let isAnchored = parts.first == "" || parts.first == "."
            needsDirectory = parts.last == ""
            parts.removeAll { $0.isEmpty || $0 == "." }
            guard !parts.isEmpty, !parts.contains("..") else {
                throw HoldfastError(
                    .invalidArgument,
                    "'\(text)' is not a pattern. Name files below the model's directory, such as '*.bin' or 'onnx/'.")
            }
            // `**` may also stand for no directory at all.
            let short = (parts.dropLast().filter { $0 != "**" } + parts.suffix(1)).joined(separator: "/")
            let anyDepth = parts.count == 1 && !isAnchored ? ["*/" + short] : []
            globs = [parts.joined(separator: "/"), short] + anyDepth
            self.text = text
        }

        /// Whether it matches this path, or a directory above it.
        func covers(_ path: String, isDirectory: Bool) -> Bool {
            var parts = ModelPath.parts(of: path)
            if needsDirectory, !isDirectory { parts.removeLast() }
            return parts.indices.contains { last in
                let above = parts[...last].joined(separator: "/")
                return globs.contains { fnmatch($0, above, 0) == 0 }
            }
        }

        /// Whether it spells this name out, without wildcards.
        func spells(_ name: String) -> Bool { ModelPath.parts(of: text).contains(name) }
    }

    /// If there are any, only files that match one of them are taken.
    private(set) var include: [Pattern] = []
    /// What matches one of them is not taken, whatever `include` says.
    private(set) var exclude: [Pattern] = []
    /// Whether a link may lead to a file outside of the directory.
    package var followsLinks = false
    /// Whether a file may hold what looks like a token or a private key.
    package var allowsCredentials = false

    /// Selects the whole model.
    package init() {}

    /// Throws `invalidArgument` for a pattern that can match nothing.
    package init(include: [String], exclude: [String]) throws(HoldfastError) {
        for text in include { self.include.append(try Pattern(text)) }
        for text in exclude { self.exclude.append(try Pattern(text)) }
    }

    /// Whether the patterns let a file of this path pass.
    package func wants(_ path: String) -> Bool {
        !exclude.contains { $0.covers(path, isDirectory: false) }
            && (include.isEmpty || include.contains { $0.covers(path, isDirectory: false) })
    }
}
