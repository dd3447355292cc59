import NIOCore
import Testing

@testable import Holdfast

@Suite struct LineSpeedTests {
    private struct Line {
        var speed = LineSpeed()
        var now = NIODeadline.uptimeNanoseconds(1)

        /// Moves rounds of chunks of 1 MB, four at a time.
        mutating func move(rounds: Int, megabytesPerSecond: Int64, rawBytes: Int? = 1_000_000) {
            for _ in 0..<rounds {
                for _ in 0..<4 { speed.began(now: now) }
                now = now + .microseconds(4_000_000 / megabytesPerSecond)
                for _ in 0..<4 { speed.ended(rawBytes: rawBytes, now: now) }
            }
        }
    }

    @Test func `a line is slow until it has been fast, and follows a change`() {
        var line = Line()
        #expect(line.speed.isSlow)
        line.move(rounds: 1, megabytesPerSecond: 100)
        #expect(!line.speed.isSlow)
        line.move(rounds: 2, megabytesPerSecond: 20)
        #expect(line.speed.isSlow)
        line.move(rounds: 10, megabytesPerSecond: 100)
        #expect(!line.speed.isSlow)
    }

    @Test func `pauses and differences say nothing about the line`() {
        var line = Line()
        line.move(rounds: 1, megabytesPerSecond: 100)
        line.now = line.now + .seconds(100)
        line.move(rounds: 5, megabytesPerSecond: 1, rawBytes: nil)
        line.move(rounds: 1, megabytesPerSecond: 100)
        #expect(!line.speed.isSlow)
    }
}
