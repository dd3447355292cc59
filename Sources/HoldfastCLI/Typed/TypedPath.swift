internal import ArgumentParser
internal import Foundation

/// Reads a path on this machine. Often no shell has seen it: it comes from a configuration file, from a unit of systemd,
/// from a file of variables, or from `--option=~/path`.
///
/// A path that exists as it is written is never refused for its form, so that every store can be opened.
enum TypedPath {
    /// The `transform` of every option and argument that names a file or a directory, and cannot be a stream.
    static func argument(_ text: String) throws -> String {
        if let doubt = doubt(about: text) { throw ValidationError(doubt) }
        return expanded(text)
    }

    /// The path that `text` means. `origin` is the variable or setting that holds it, or says what the file is for.
    static func read(_ text: String, from origin: String) throws(Failure) -> String {
        if let doubt = doubt(about: text) { throw .usage("'\(text)' is no usable path (\(origin)). \(doubt)") }
        return expanded(text)
    }

    /// The path with a home directory in place of `~` or `~USER`.
    static func expanded(_ text: String) -> String { exists(text) ? text : inHome(text) ?? text }

    /// Whether anything has this name, even a link that leads nowhere.
    static func exists(_ path: String) -> Bool {
        var facts = stat()
        return lstat(path, &facts) == 0
    }

    private static func inHome(_ text: String) -> String? {
        guard text.hasPrefix("~") else { return nil }
        let user = text.dropFirst().prefix { $0 != "/" }
        var home = user.isEmpty ? ProcessInfo.processInfo.environment["HOME", default: ""] : ""
        if home.isEmpty, let entry = user.isEmpty ? getpwuid(geteuid()) : getpwnam(String(user)) {
            home = String(cString: entry.pointee.pw_dir)
        }
        return home.isEmpty ? nil : home + text[user.endIndex...]
    }

    /// Why nobody can have meant this path; nil if it is a usual one.
    private static func doubt(about text: String) -> String? {
        guard let first = text.first, let last = text.last else { return "The path is empty." }
        // The system would cut the path off at this byte.
        if text.utf8.contains(0) { return "It has a zero byte. Remove it." }
        if exists(text) {
            guard let other = inHome(text), exists(other) else { return nil }
            return "Both ./\(text) and \(other) exist. Write the one that you mean."
        }
        if text == "-" { return "This cannot be standard input or output. Name a path, or write ./- for that name." }
        if first == "~", inHome(text) == nil {
            return "That home directory is unknown. Write it out, or begin with ./ if this is the name."
        }
        // Only the part that is still to be made can be a mistake.
        let parts = text.split(separator: "/")
        let new = parts.drop { exists(String(text[..<$0.endIndex])) }
        if new.contains(where: { $0.unicodeScalars.contains { Visible.isActive($0) || $0 == "\u{FEFF}" } }) {
            return "It has an invisible character. If it comes from a file, save that file with Unix line ends."
        }
        if first.isWhitespace || last.isWhitespace { return "It begins or ends with a space. Remove the space." }
        if "\"'“‘".contains(first), "\"'”’".contains(last) { return "No shell has removed its quotes. Leave them out." }
        if text.contains("://") || text.hasPrefix("file:/") { return "It is a URL. Write a path on this machine." }
        if text.hasPrefix("\\\\") || first.isLetter && [":\\", ":/"].contains(text.dropFirst().prefix(2)) {
            return "It is a path of Windows. Write a path on this machine."
        }
        if !text.hasPrefix("./"), first == "%" || new.contains(where: { $0.hasPrefix("$") || $0.contains("${") }) {
            return "No shell has replaced the variable in it. Write it out, or begin with ./ if this is the name."
        }
        return nil
    }
}
