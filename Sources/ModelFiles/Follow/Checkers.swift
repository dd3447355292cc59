internal import Glibc
package import HoldfastBase
internal import NIOCore
internal import ReplicaCore

/// What came of a question to the readers, if none has refused the version.
package enum ReadersAnswer: Sendable {
    /// No reader has ever checked in this directory.
    case nobody
    /// All readers have ended without an answer.
    case ended
    /// None has answered, but one has come late, and is still loading the version.
    case loading
    case passed
}

/// Asks the processes that read a directory to check a version. Python workers do so with `follow(check=…)`.
/// Docs/Reference/DataFormat.md describes the files. Every call blocks on the disk.
///
/// Each one locks a file in `checkers`, and writes there its answer to the file `question`. The folder stays when the
/// readers have ended. As long as it exists, each new version needs a check.
struct Checkers: Sendable {
    /// The version that a question is about.
    struct Subject {
        let name, version, root: String

        init(_ name: String, _ version: String, root: String) {
            (self.name, self.version, self.root) = (name, version, root)
        }
    }

    private struct Question: Encodable {
        var id: String
        var name, version, root, path: String
    }

    private struct Answer: Decodable {
        var id, error: String?
        /// The reader has never passed this version.
        var isFirst: Bool?
        /// The root that it is checking.
        var checking: String?
        /// The roots that it is loading and checking for the first time.
        var loading: [String]?
    }

    private static let death = HoldfastError.ofReader("A reader has died during its check.")

    let home: FollowerHome
    private let id = String(UInt64.random(in: 0...UInt64.max))

    init(_ home: FollowerHome) { self.home = home }

    /// Whether a reader has ever checked here.
    func areExpected() throws(HoldfastError) -> Bool { try home.own.existing("checkers") != nil }

    /// The error for a version that needs a reader and has none.
    ///
    /// - Parameter reason: why the last try of this version has failed.
    func lack(after reason: String?) -> HoldfastError {
        let lack = "No reader is there to check it, so it waits."
        let earlier = reason.map { $0.contains(lack) ? $0 : "\($0) \(lack)" }
        let advice = " Start a worker with a check. To do without checks, remove '\(home.own.path)/checkers'."
        let text = earlier ?? lack
        var error = HoldfastError.ofReader(text.hasSuffix(lack) ? text + advice : text)
        error.details["readers"] = "none"
        return error
    }

    /// Puts the question. All readers that lived before this call will see it.
    func ask(about version: Subject) throws(HoldfastError) {
        let question = Question(
            id: id, name: version.name, version: version.version, root: version.root,
            path: home.place(of: String(version.root.prefix(40))))
        try home.own.write(Array(try JSONForm.encode(question).readableBytesView), to: "question.new")
        try home.own.move("question.new", to: "question", in: home.own, replacing: true)
    }

    /// The readers that check. It removes the files of the dead, and throws if one has died of this root.
    func living(checking root: String? = nil) throws(HoldfastError) -> [String] {
        guard let folder = try home.own.existing("checkers") else { return [] }
        var (living, hasKilled) = ([String](), false)
        // A reader locks its file under a hidden name.
        for name in try folder.names() where !name.hasPrefix(".") {
            if try lives(name, in: folder) == true {
                living.append(name)
            } else {
                // Its follower may have ended with it. The file then tells the next one, when that tries this root.
                if let fatal = answer(of: name, in: folder)?.checking, Digest(hex: fatal) != nil {
                    if fatal != root, try home.versions().existing(String(fatal.prefix(40))) != nil { continue }
                    hasKilled = hasKilled || fatal == root
                }
                try folder.unlink(name)
            }
        }
        if hasKilled { throw Self.death }
        return living
    }

    /// Those of these readers who may still answer, and the best that the others have said. Throws if one refuses the
    /// version, or has died of it.
    func answers(of names: [String], excusingLoadsOf root: String?) throws(HoldfastError)
        -> (silent: [String], best: ReadersAnswer)
    {
        guard let folder = try home.own.existing("checkers") else { return ([], .ended) }
        var (silent, hasPassed, isLoading) = ([String](), false, false)
        for name in names {
            let isAlive = try lives(name, in: folder)
            let answer = answer(of: name, in: folder)
            if answer?.id != id {
                if isAlive == true {
                    let isExcused = answer?.loading?.contains { $0 == root } == true
                    if isExcused { isLoading = true } else { silent.append(name) }
                }
                guard isAlive == false else { continue }
                try folder.unlink(name)
                if answer?.checking != nil { throw Self.death }
            } else if let error = answer?.error {
                let text = "A reader's check failed. \(error)"
                throw answer?.isFirst == true ? .ofReader(text) : HoldfastError(.preconditionFailed, text)
            } else {
                hasPassed = true
            }
        }
        return (silent, hasPassed ? .passed : isLoading ? .loading : .ended)
    }

    /// Nil while the reader is writing it.
    private func answer(of name: String, in folder: DirectoryHandle) -> Answer? {
        (try? folder.content(of: name)).flatMap { try? JSONForm.decode(Answer.self, from: ByteBuffer(bytes: $0)) }
    }

    /// Nil if the reader has left in order, and has removed its file.
    private func lives(_ name: String, in folder: DirectoryHandle) throws(HoldfastError) -> Bool? {
        do throws(HoldfastError) {
            let file = try folder.file(name, flags: O_RDONLY)
            defer { withExtendedLifetime(file) {} }
            if flock(file.descriptor, LOCK_SH | LOCK_NB) != 0 { return true }
        } catch {
            if try folder.status(name) != nil { throw error }
        }
        return try folder.status(name) == nil ? nil : false
    }
}

extension HoldfastError {
    /// A reader refuses a version. Unlike a check that fails now and then, this counts at once.
    static func ofReader(_ message: String) -> HoldfastError {
        HoldfastError(.preconditionFailed, message, details: ["reason": "reader"])
    }

    package var isOfReader: Bool { details["reason"] == "reader" }

    /// No reader was there, so nobody has judged the version.
    package var isLackOfReader: Bool { details["readers"] == "none" }
}
