import NIOCore
import Testing

@testable import Transport

@Suite struct StrangersTests {
    private static func arrive(
        _ strangers: inout Strangers, _ id: UInt64, from address: String = "a", _ purpose: Purpose = .request,
        pass: Pass? = nil
    ) -> UInt64? {
        defer { strangers.spoke(id, purpose, pass: pass) }
        return strangers.opened(id, address: address)
    }

    @Test("CVE-2026-73500: 10,000 silent connections push out only each other") func silentOnesGo() {
        var strangers = Strangers(placesMax: 8)
        _ = Self.arrive(&strangers, 1)
        for id in 2...10_000 as ClosedRange<UInt64> {
            #expect(strangers.opened(id, address: "a") == (id > 8 ? id - 7 : nil))
        }
        #expect(strangers.count == 8)
        #expect(strangers.next()?.id == 1)
    }

    @Test func `one address leaves half of the places to another`() {
        var strangers = Strangers(placesMax: 9)
        for id in 1...100 as ClosedRange<UInt64> { _ = strangers.opened(id, address: "flood") }
        for id in 101...104 as ClosedRange<UInt64> { #expect(strangers.opened(id, address: "b") == id - 9) }
        for id in 105...200 as ClosedRange<UInt64> {
            #expect(strangers.opened(id, address: "flood").map { $0 > 100 && $0 < 105 } == false)
        }
    }

    @Test func `a flood of handshakes neither pushes out nor delays a pass at the same address`() {
        var strangers = Strangers(placesMax: 8)
        for id in 1...200 as ClosedRange<UInt64> {
            #expect(Self.arrive(&strangers, id, pass: id == 100 ? Pass(hash: [1]) : nil) != 100)
        }
        #expect(strangers.next()?.id == 100)
    }

    @Test func `a pass goes on when the others have used up their time`() {
        var strangers = Strangers(placesMax: 100)
        for id in 1...10 as ClosedRange<UInt64> {
            _ = Self.arrive(&strangers, id, pass: id > 5 ? Pass(hash: [1]) : nil)
        }
        #expect((0..<6).map { _ in strangers.next(hasTime: (true, false))?.id } == [6, 7, 8, 9, 10, nil])
    }

    @Test func `the newest goes first when the oldest has little time left`() {
        var strangers = Strangers(placesMax: 100)
        for id in 1...3 as ClosedRange<UInt64> { _ = Self.arrive(&strangers, id) }
        #expect((0..<3).map { _ in strangers.next(isLate: { $0 == 1 })?.id } == [3, 2, 1])
    }

    @Test func `known addresses go first, and the others still get a turn`() {
        var strangers = Strangers(placesMax: 100)
        _ = Self.arrive(&strangers, 1, from: "known")
        strangers.left(1, isAdmitted: true)
        for id in 2...19 as ClosedRange<UInt64> { _ = Self.arrive(&strangers, id, from: id < 10 ? "\(id)" : "known") }
        #expect((0..<8).map { _ in strangers.next()?.id } == [10, 11, 12, 2, 13, 14, 15, 3])
    }

    @Test func `few handshakes are on the control loop`() {
        var strangers = Strangers(placesMax: 1_000)
        for id in 1...500 as ClosedRange<UInt64> {
            _ = Self.arrive(&strangers, id, from: id == 1 ? "member" : "flood", .consensus)
            #expect(strangers.next()?.closing != 1)
        }
        #expect(strangers.count == TransportLimits.consensusHandshakesMax)
    }

    @Test func `strangers get a quarter of the time`() {
        let time = HandshakeTime()
        var spent = 0
        for millisecond in 1_000..<11_000 as Range<UInt64> {
            let now = NIODeadline.uptimeNanoseconds(millisecond * 1_000_000)
            guard time.next <= now else { continue }
            time.charge(.milliseconds(1), now: now)
            spent += 1
        }
        #expect((2_500...2_560).contains(spent))
    }

    @Test func `an IPv6 network counts as one address`() throws {
        let hosts = ["2001:db8::1", "2001:db8::2", "2001:db8:0:1::1", "::ffff:10.0.0.1", "::ffff:10.0.0.2"]
        let networks = try hosts.map { try SocketAddress(ipAddress: $0, port: 1).network }
        #expect(networks[0] == networks[1] && Set(networks).count == 4)
    }
}
