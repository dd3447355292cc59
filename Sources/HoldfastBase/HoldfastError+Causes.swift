internal import Glibc
package import ReplicaCore
package import Storage

// What the errors of the lower layers mean to a caller.
extension HoldfastError {
    /// The detail of an error that says that the directory is locked: the process ID, or empty if it is unknown.
    package static let lockHolder = "process"

    /// The warning that stands before the reason why a write got no answer.
    package static let unansweredWrite =
        "The write got no answer and may have been applied, so check before you repeat it. "

    /// An answer of a kind that the request cannot have.
    package static func unexpected(_ outcome: Outcome) -> HoldfastError {
        HoldfastError(
            .incompatible, "The node gave an unexpected answer. Use the same release as the node.")
    }

    /// The error as it is, or what a foreign one means: only cancellation reaches here besides our own.
    package init(wrapping error: any Error) {
        if let known = error as? HoldfastError {
            self = known
        } else if error is CancellationError {
            self.init(.unavailable, "The transfer was cancelled.")
        } else {
            self.init(.unavailable, "The transfer failed: \(error)")
        }
    }

    /// A refusal of the state machine in the words of the public interface.
    package init(_ refusal: ReplicaCore.Refusal) {
        self.init(
            Code(rawValue: refusal.code.rawValue) ?? .unavailable, refusal.message,
            details: refusal.code == .compacted ? ["earliest": String(refusal.earliestRevision)] : [:])
    }

    /// A refusal with facts that programs may use.
    package init(_ refusal: ReplicaCore.Refusal, details: [String: String]) {
        self.init(refusal)
        self.details.merge(details) { _, new in new }
    }

    /// What the caller is told when this node's rows cannot be read.
    package init(_ error: RowError) {
        self.init(error.isCorruption ? .corrupted : .unavailable, "The stored data cannot be read: \(error.message)")
    }

    /// What the caller is told about bytes that are not a request.
    package init(_ error: DecodeError, _ what: String) {
        self.init(.invalidArgument, "The \(what) is malformed: \(error).")
    }

    /// What the failure of a state snapshot means to whoever asked for it.
    package init(_ error: SnapshotError) {
        let code: Code =
            switch error.cause {
            case .corrupted: .corrupted
            case .foreign: .incompatible
            case .missing: .notFound
            case .noSpace: .resourceExhausted
            case .inputOutput: .unavailable
            }
        self.init(code, error.message)
    }

    /// A store that could not be opened, in a sentence that says what to do.
    package init(opening error: any Error, at path: String) {
        switch error {
        case let error as HoldfastError:
            self = error
        case let error as DirectoryError:
            self.init(error.cause.code, error.message, details: ["file": path])
            if case .locked(let holder) = error.cause {
                details[Self.lockHolder] = holder.map { "\($0)" } ?? ""
            }
        case let error as RowStoreError:
            let code: Code = error.cause == .noSpace ? .resourceExhausted : .unavailable
            self.init(error.cause == .corruption ? .corrupted : code, error.message)
            // A process that ends may let go of the directory a moment before it lets go of the rows.
            if error.cause == .locked { details[Self.lockHolder] = "" }
        case let error as RowError:
            self.init(error)
        case let error as LogError:
            self.init(log: error, at: path)
        default:
            self.init(.unavailable, "The data directory \(path) could not be opened: \(error)")
        }
    }

    /// A failure of the log.
    package init(log error: LogError, at path: String) {
        switch error {
        case .corrupted(let index, let detail):
            self.init(
                .corrupted,
                "The log of \(path) is damaged at index \(index) (\(detail)), where it may hold an acknowledged write. "
                    + "Replace this node, or restore a backup.", details: ["index": "\(index)"])
        case .hardStateLost(let detail):
            self.init(
                .corrupted,
                "The record of this node's votes in \(path) is damaged (\(detail)). Replace the node with a new one.")
        case .noSpace(let detail):
            self.init(
                .resourceExhausted,
                "There is no space for the log of \(path) (\(detail)). Free some space, and restart the node.")
        case .failed(let operation, let file, let code):
            self.init(
                .unavailable,
                "The log failed: cannot \(operation) \(file): \(String(cString: strerror(code))). "
                    + "Check the disk, and restart the node.", details: ["path": file])
        default:
            self.init(.unavailable, "The log of \(path) failed: \(error). Check the disk, and restart the node.")
        }
    }
}

extension DirectoryError.Cause {
    fileprivate var code: HoldfastError.Code {
        switch self {
        case .notFormatted: .notFound
        case .alreadyFormatted, .notEmpty, .halfFormatted: .alreadyExists
        case .foreign, .version, .lineageDiffers, .removed: .incompatible
        case .locked: .unavailable
        case .corrupted: .corrupted
        case .invalidArgument, .lacksKey: .invalidArgument
        case .noSpace: .resourceExhausted
        case .inputOutput: .unavailable
        }
    }
}
