internal import Glibc
package import RaftCore

/// What the log can fail with.
package enum LogError: Error, Sendable, Equatable {
    /// There is no log in this directory: `LogStore.format` was never run, or its files were removed.
    case notFormatted(path: String)
    /// The directory holds a log that this build cannot read or that does not belong
    /// together; the detail says which file.
    case incompatible(detail: String)
    /// An entry that was acknowledged, or may have been, cannot be read back. Nothing was changed on
    /// disk; repair it from a peer.
    case corrupted(index: LogIndex, detail: String)
    /// Both copies of the hard state are bad: this node does not know whom it voted for and must not vote.
    case hardStateLost(detail: String)
    /// The disk is full. While a log runs it waits for room instead of failing with this.
    case noSpace(detail: String)
    /// A system call failed; `code` is the error number.
    case failed(operation: String, path: String, code: Int32)
    /// The entry was compacted away; `first` is the oldest one held.
    case compacted(first: LogIndex)
    /// The entry is not (yet) durable in this log; `last` is the newest one that is.
    case beyondEnd(last: LogIndex)
    /// The log was closed, or stopped by an earlier failure that was reported once.
    case stopped
}

/// What `LogStore.open` found.
package struct RecoveredLog: Sendable, Equatable {
    /// Term and vote as last acknowledged; commit as far as it is known to be durable:
    /// `previousIndex <= commit <= lastIndex`.
    package var hardState: HardState
    /// Index of the point before the first retained entry (0 in a new log).
    package var previousIndex: LogIndex
    /// Term of the point before the first retained entry (0 in a new log).
    package var previousTerm: Term
    /// Index of the last entry; equal to `previousIndex` if no entry is retained.
    package var lastIndex: LogIndex
    /// Term of the last entry; equal to `previousTerm` if no entry is retained.
    package var lastTerm: Term
    /// The terms of all retained entries, run by run, in index order; empty if no entry is retained.
    package var terms: [TermRun]
    /// Bytes of a torn, never acknowledged tail that were cut off and zeroed.
    package var tornBytes: Int
    /// Whether one copy of the hard state or of the log's start was bad or old and was written again from the other.
    package var repairedCopies: Bool

    /// Index of the first retained entry; one above `lastIndex` if there is none.
    package var firstIndex: LogIndex { previousIndex + 1 }
}

/// Figures of a log since it was opened; the node turns them into metrics.
package struct LogFigures: Sendable, Equatable {
    /// Drained batches that wrote entries.
    package var batches: UInt64 = 0
    /// Entries made durable.
    package var entries: UInt64 = 0
    /// Payload bytes of those entries.
    package var entryBytes: UInt64 = 0
    /// Bytes handed to the disk for them, with framing and padding.
    package var writtenBytes: UInt64 = 0
    /// Waits for the disk to hold entries durably (a write with O_DSYNC, or a write and its fdatasync).
    package var fsyncs: UInt64 = 0
    /// The longest of those waits.
    package var fsyncNanosecondsMax: UInt64 = 0
    /// Those waits by duration.
    package var fsyncTimes = Histogram()
    /// Times that term and vote were made durable.
    package var hardStateWrites: UInt64 = 0
    /// Segments used again after compaction, reset or a torn end.
    package var recycledSegments: UInt64 = 0
    /// Segments created and written for the first time.
    package var createdSegments: UInt64 = 0
    /// Times the writer had to wait for a spare segment.
    package var spareWaits: UInt64 = 0

    package init() {}
}

extension LogError: CustomStringConvertible {
    package var description: String {
        switch self {
        case .notFormatted(let path): "there is no log in \(path)"
        case .incompatible(let detail): "this release cannot read the log (\(detail))"
        case .corrupted(let index, let detail): "the log is damaged at index \(index) (\(detail))"
        case .hardStateLost(let detail): "the record of the votes is damaged (\(detail))"
        case .noSpace(let detail): "the disk is full (\(detail))"
        case .failed(let operation, let path, let code):
            "cannot \(operation) \(path): \(String(cString: strerror(code)))"
        case .compacted(let first): "the log begins only at index \(first)"
        case .beyondEnd(let last): "the log ends at index \(last)"
        case .stopped: "the log has stopped"
        }
    }
}
