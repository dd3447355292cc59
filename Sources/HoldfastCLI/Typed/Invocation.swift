internal import Foundation

/// The arguments and variables with which the program was started.
enum Invocation {
    /// The variables of Holdfast, and those of other programs that it reads.
    private static let prefixes = ["HOLDFAST_", "AWS_", "HF_", "HUGGINGFACE_", "XDG_", "TMPDIR"]
    private static let pathEndings = ["_FILE", "_HOME", "_CACHE", "_BUNDLE", "TMPDIR"]

    /// Refuses bytes that are not UTF-8. Swift turns them all into one character, so two names would become one.
    static func requireUTF8() throws(Failure) {
        for place in 1..<max(1, Int(CommandLine.argc)) {
            guard let word = CommandLine.unsafeArgv[place], String(validatingCString: word) == nil else { continue }
            let bytes = Array(UnsafeRawBufferPointer(start: word, count: strlen(word)))
            throw .usage(
                "The argument '\(Visible.text(bytes))' is not UTF-8. Set your terminal to UTF-8, or rename the file. "
                    + "A value of any bytes can come from standard input.")
        }
        for name in ProcessInfo.processInfo.environment.keys.sorted() where name.hasPrefix("HOLDFAST_") {
            guard let value = getenv(name), String(validatingCString: value) == nil else { continue }
            throw .usage("\(name) is not UTF-8. Set it again.")
        }
    }

    /// Does for the variables what a file of variables leaves undone: it drops line ends, and expands `~` in paths.
    /// Call it before anything reads the environment.
    static func tidyVariables() {
        for (name, value) in ProcessInfo.processInfo.environment
        where prefixes.contains(where: name.hasPrefix) || name.uppercased().hasSuffix("_PROXY") {
            var text = value
            while text.last?.isNewline == true { text.removeLast() }
            // A store may have been made under the name with the line end.
            if text != value, TypedPath.exists(value) { continue }
            if pathEndings.contains(where: name.hasSuffix) { text = TypedPath.expanded(text) }
            if text != value { setenv(name, text, 1) }
        }
    }
}
