internal import NIOCore
internal import Storage
internal import Synchronization

/// A histogram that any thread may add to. It becomes a metric only when somebody asks, so that adding stays cheap.
final class Stopwatch: Sendable {
    private let times = Mutex(Histogram())

    var histogram: Histogram { times.withLock { $0 } }

    /// Counts something that ends now.
    func add(since start: NIODeadline) {
        let time = UInt64(max(0, (NIODeadline.now() - start).nanoseconds))
        times.withLock { $0.add(nanoseconds: time) }
    }
}

/// How long requests take. There are few kinds, because each one makes 18 series.
struct RequestTimes: Sendable {
    private let write = Stopwatch()
    private let read = Stopwatch()
    private let chunk = Stopwatch()
    private let other = Stopwatch()
    let http = Stopwatch()

    subscript(kind: FrameKind?) -> Stopwatch {
        switch kind {
        case .command?: write
        case .range?: read
        case .putChunk?, .getChunk?, .putPacked?, .getPacked?, .actingBulk?: chunk
        default: other
        }
    }

    /// All kinds, with the values of their label.
    var all: [(kind: String, times: Stopwatch)] {
        [("write", write), ("read", read), ("chunk", chunk), ("http", http), ("other", other)]
    }
}
