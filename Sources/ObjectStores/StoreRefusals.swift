internal import Glibc
internal import NIOPosix
package import ReplicaCore
internal import Storage

extension Refusal {
    package static let cancelled = Refusal(.unavailable, "The work was cancelled. Start it again.")

    /// A file operation failed before it changed any object.
    init(file error: FileError) {
        let isDenied = [EACCES, EPERM, EROFS].contains(error.number)
        self.init(
            error.isNoSpace ? .resourceExhausted : isDenied ? .permissionDenied : .unavailable,
            error.sentence(doing: "\(error.action) \(error.path)"))
    }

    /// A file operation failed, and the change may be there all the same.
    init(undecided error: FileError) {
        self.init(.outcomeUnknown, Refusal(file: error).message)
    }

    static func taken(_ name: String, in place: String) -> Refusal {
        Refusal(.alreadyExists, "\(place) has an object \(name) already. Use another name.")
    }

    static func tooLarge(_ name: String, in place: String, bytesMax: Int) -> Refusal {
        Refusal(.corrupted, "The object \(name) in \(place) has more than \(bytesMax) bytes. Use another backup.")
    }

    /// After this refusal, longer prefixes may be listed one by one.
    static func tooManyObjects(in place: String) -> Refusal {
        var refusal = Refusal(
            .unavailable, "The listing of \(place) does not end. Check the store, or use an empty place in it.")
        refusal.isTooManyObjects = true
        return refusal
    }

    /// What work on files has thrown: a refusal, or the error of a file operation.
    init(thrown error: any Error) {
        if let error = error as? FileError {
            self.init(file: error)
        } else {
            self = error as? Refusal ?? .cancelled
        }
    }
}

extension NIOThreadPool {
    /// Runs blocking work on a thread. A cancelled task starts no work, but waits for work that has started.
    func perform<Value: Sendable>(_ work: @escaping @Sendable () throws -> Value) async throws(Refusal) -> Value {
        guard !Task.isCancelled else { throw .cancelled }
        do {
            return try await runIfActive(work)
        } catch {
            throw Refusal(thrown: error)
        }
    }
}
