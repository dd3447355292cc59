internal import Glibc
internal import NIOCore
internal import Synchronization

/// How many threads of a process carry chunks.
package enum TransferThreads {
    /// What the setting may be.
    package static let allowed = 1...64
    /// Without the setting, a process takes no more, however many cores it has.
    private static let defaultMax = 16
    /// A thread needs this much of the limit on open files. It keeps only three files open, but a process may have many
    /// clients.
    private static let filesEach = 256
    /// The same divisor if the setting is given.
    private static let filesEachMin = 32
    private static let variable = "HOLDFAST_TRANSFER_THREADS"
    private static let largestSetting = Mutex<Int?>(nil)
    private static let givesWay = Atomic(false)
    /// On a busy core, such a thread gets a third of the time of one that handles puts.
    private static let niceness: Int32 = 5

    /// Turns `giveWay` on, in a process that only serves. A program that embeds a node keeps its priorities.
    package static func preferPuts() { givesWay.store(true, ordering: .relaxed) }

    /// Lowers the priority of the calling thread, which carries chunks. On Linux, each thread has its own.
    package static func giveWay() {
        guard givesWay.load(ordering: .relaxed) else { return }
        let process = __priority_which_t(PRIO_PROCESS.rawValue)
        // Where the system refuses, puts only wait a little longer.
        _ = setpriority(process, 0, getpriority(process, id_t(getpid())) + niceness)
    }

    /// How many files the process may open.
    package static var filesMax: Int { sysconf(Int32(_SC_OPEN_MAX)) }

    /// The number for the threads that all nodes and clients of a process share.
    static var ofProcess: Int { largestSetting.withLock { $0 } ?? min(System.coreCount, defaultMax) }

    /// The setting, or else the environment's, or else the cores that the cgroup allows.
    package static func count(_ setting: Int?) throws(HoldfastError) -> Int {
        let text = setting.map(String.init) ?? getenv(variable).map { String(cString: $0) } ?? ""
        let words = text.split(whereSeparator: \.isWhitespace)
        guard let word = words.first else {
            return max(min(System.coreCount, filesMax / filesEach, defaultMax), 1)
        }
        guard words.count == 1, let count = Int(word), allowed.contains(count) else {
            throw HoldfastError(
                .invalidArgument,
                "\(setting == nil ? variable : "transferThreads") is '\(text)'. It must be a whole number from "
                    + "\(allowed.lowerBound) to \(allowed.upperBound).")
        }
        largestSetting.withLock { $0 = max($0 ?? 0, count) }
        return max(min(count, filesMax / filesEachMin), 1)
    }
}
