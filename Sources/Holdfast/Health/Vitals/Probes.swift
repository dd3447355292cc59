internal import Glibc
internal import NIOCore
internal import Storage
internal import Synchronization

extension TimeAmount {
    /// This time in seconds.
    var inSeconds: Double { Double(nanoseconds) / 1e9 }
}

/// Something that is timed again and again, one attempt at a time.
struct LatencyProbe: Sendable {
    private var begun: NIODeadline?
    private var latest: Double?
    private var recent: [Double] = []

    /// Notes that an attempt begins. Returns false if one is still under way.
    mutating func begins() -> Bool {
        guard begun == nil else { return false }
        begun = .now()
        return true
    }

    /// - Parameter seconds: nil if the attempt has failed.
    mutating func ended(after seconds: Double?) { (begun, latest) = (nil, seconds) }

    /// The best of the last three samples: what is slow is slow each time, and what is only busy is sometimes quick.
    /// An attempt that hangs counts with the time that it has taken so far.
    mutating func sample() -> Double? {
        let waited = begun.map { (NIODeadline.now() - $0).inSeconds } ?? 0
        recent = latest.map { Array(recent.suffix(2)) + [max($0, waited)] } ?? []
        return recent.min()
    }
}

/// One block on the disk of the log, which is written and synced to see how long that takes.
final class ProbeFile: Sendable {
    /// `O_TMPFILE`, which Swift does not import. Such a file has no name, so nothing is left after a crash.
    private static let nameless: Int32 = 0o20000000 | O_DIRECTORY

    private let layout: DataLayout
    private let descriptor = Mutex<Int32>(-1)

    init(in layout: DataLayout) { self.layout = layout }

    deinit { descriptor.withLock { if $0 >= 0 { close($0) } } }

    /// The seconds that one write takes. Nil if it fails: the log and `SpaceWatch` report such disks. Blocks.
    func write() -> Double? {
        descriptor.withLock { file in
            if file < 0 { file = open(layout.log, Self.nameless | O_WRONLY | O_CLOEXEC, 0o600) }
            if file < 0, errno == EOPNOTSUPP || errno == EISDIR {
                file = open(layout.root + "/probe", O_CREAT | O_WRONLY | O_NOFOLLOW | O_CLOEXEC, 0o600)
            }
            let begun = NIODeadline.now()
            // New bytes each time, because some file systems skip a write that changes nothing.
            let block = [UInt64](repeating: begun.uptimeNanoseconds, count: 512)
            guard file >= 0, pwrite(file, block, 4_096, 0) == 4_096, fdatasync(file) == 0 else { return nil }
            return (NIODeadline.now() - begun).inSeconds
        }
    }
}

/// A thread that only sleeps, and notes how late it wakes. That shows a process that is paused, throttled or starved.
/// A process that is only busy wakes it in time.
final class Pulse: Sendable {
    private let delays = Mutex<[(seconds: Double, countsUntil: NIODeadline)]>([])
    private let isStopped = Atomic(false)

    /// Starts the thread, which ends after `stop`.
    init(sample: TimeAmount) {
        let nap = min(max(sample.nanoseconds / 10_000, 10_000), 100_000)
        LaneThread.start("hf-pulse") { [self] in
            while !isStopped.load(ordering: .relaxed) {
                let due = NIODeadline.now() + .microseconds(nap)
                usleep(UInt32(nap))
                let now = NIODeadline.now()
                let delay = max(now - due, .zero)
                // No sample is taken during a pause, so a long one counts for the samples after it.
                let countsUntil = now + max(sample, min(delay + delay, .seconds(10)))
                delays.withLock { delays in
                    delays.removeAll { $0.countsUntil < now }
                    delays.append((delay.inSeconds, countsUntil))
                }
            }
        }
    }

    /// The longest recent delay.
    var seconds: Double? { delays.withLock { $0.map { $0.seconds }.max() } }

    func stop() { isStopped.store(true, ordering: .relaxed) }
}
