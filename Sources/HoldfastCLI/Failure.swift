internal import Primitives
internal import Holdfast

/// An error as the command line reports it: the error itself and the status to exit with.
struct Failure: Error, Equatable, CustomStringConvertible {
    /// What failed, on what, and what to do.
    var error: HoldfastError
    /// The exit status.
    var status: Int32

    var description: String { error.message }

    /// A failure with the status that its code means, or another where the verb knows better.
    init(_ error: HoldfastError, status: Int32? = nil) {
        self.error = error
        // Neither another try nor other rights in the cluster help against a file that cannot be used.
        let isOfFile =
            (error.details["file"] ?? error.details["denied"]) != nil
            && [.unavailable, .permissionDenied].contains(error.code)
        self.status = status ?? (isOfFile ? ExitStatus.failed : ExitStatus.of(error.code))
    }

    /// The failure that `error` is, or nil where the argument parser must print it (usage and help).
    init?(reporting error: any Error) {
        if let failure = error as? Failure {
            self = failure
        } else if let error = error as? HoldfastError {
            self.init(error)
        } else {
            return nil
        }
    }

    /// A command line that cannot be carried out.
    static func usage(_ message: String, details: [String: String] = [:]) -> Failure {
        Failure(HoldfastError(.invalidArgument, message, details: details))
    }

    /// A file of the caller's that cannot be used: exit status 1.
    static func file(_ message: String) -> Failure {
        Failure(HoldfastError(.unavailable, message), status: ExitStatus.failed)
    }

    /// The message for people, with the command that it suggests on a line of its own. `--wide` adds code and details.
    ///
    /// - Parameter arguments: the command line that failed.
    func text(after arguments: [String] = []) -> String {
        var lines = [error.message]
        if let found = Suggestion(in: error.message) {
            // A site that takes no writes suggests commands for the other one.
            lines = [found.lead, Self.suggestion(found.command, after: error.code == .fenced ? [] : arguments)]
        }
        if arguments.prefix(while: { $0 != "--" }).contains("--wide") {
            lines += ["code: \(error.code.rawValue)"] + error.details.map { "\($0): \($1)" }.sorted()
        }
        return Self.withoutSecrets("holdfast: " + lines.map(Visible.line).joined(separator: "\n  "))
    }

    /// Errors repeat wrong arguments, and a token may have been typed in the wrong place.
    static func withoutSecrets(_ text: String) -> String {
        text.replacing(/((?:hold[js]?_|hf_hold)[0-9A-Za-z]{8})[0-9A-Za-z]{32,}/) { "\($0.1)…" }
    }

    /// `command` with the cluster or directory that `arguments` name, if it needs one and names none.
    static func suggestion(_ command: String, after arguments: [String]) -> String {
        let words = command.split(separator: " ").dropFirst().map(String.init)
        if words.first == "backup", let repository = RepositoryOptions.words(in: arguments, for: words) {
            return ([command] + (repository + GlobalOptions.placeWords(in: arguments)).map(Shell.word)).joined(
                separator: " ")
        }
        // Other verbs need no store. A command for the other site names that site itself.
        let verbs = [
            "access", "key", "model", "tensor", "cluster", "snapshot save", "site", "backup", "status", "events",
            "automation",
        ]
        guard verbs.contains(where: { command.hasPrefix("holdfast " + $0) }),
            // Somebody else must resume a token, with another token.
            !words.starts(with: ["access", "token", "resume"]),
            GlobalOptions.placeWords(in: words).isEmpty,
            !words.contains(where: ["--help", "--data", "--"].contains)
        else { return command }
        return ([command] + GlobalOptions.placeWords(in: arguments).map(Shell.word)).joined(separator: " ")
    }

    /// The object that `--json` promises on standard error.
    var json: String {
        var details = error.details
        details["command"] = Suggestion(in: error.message)?.command
        let body = Document.Body(code: error.code.rawValue, message: error.message, details: details)
        return Self.withoutSecrets(JSON.text(Document(error: body)))
    }

    private struct Document: Encodable {
        struct Body: Encodable {
            var code: String
            var message: String
            var details: [String: String]
        }
        var error: Body
    }
}
