import Glibc
import TestSupport
import Testing

@testable import Transport

@Suite("Socket files") struct SocketFileTests {
    /// Linux takes 107 bytes, and SwiftNIO fewer.
    @Test(arguments: 100...110) func aSocketIsBoundAtAPathOfAnyLength(bytes: Int) throws {
        let scratch = try ScratchDirectory()
        let folder = String(repeating: "a", count: max(1, bytes - scratch("/socket").utf8.count))
        try #require(mkdir(scratch(folder), 0o700) == 0)
        close(try SocketFile(scratch("\(folder)/socket")).bind())
        #expect(scratch.exists("\(folder)/socket"))
    }
}
