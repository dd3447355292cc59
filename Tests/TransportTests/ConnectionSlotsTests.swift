import TestSupport
import Testing

@testable import Transport

extension ConnectionHolder {
    fileprivate static let anybody = client(name: "anybody")
}

@Suite("Connection slots") struct ConnectionSlotsTests {
    private static let limits = SlotLimits(clients: 4, clientsBulk: 2, members: 3)

    /// Opens a connection and says hello.
    private func enter(
        _ slots: inout ConnectionSlots, _ id: UInt64, _ holder: ConnectionHolder = .anybody,
        _ purpose: Purpose = .request,
        from address: String = "a"
    ) -> ConnectionSlots.Verdict {
        slots.greeted(id, from: address, by: holder, purpose)
    }

    @Test("a member gets in however many clients there are, and clients never get its slots") func membersComeFirst() {
        var slots = ConnectionSlots(Self.limits)
        var last: UInt64 = 0
        func next() -> UInt64 {
            last += 1
            return last
        }
        for _ in 0..<4 { #expect(enter(&slots, next()) == .admitted(closing: nil)) }
        for _ in 0..<10 { #expect(enter(&slots, next()) == .refused) }
        for member in 1...3 as ClosedRange<UInt64> {
            #expect(enter(&slots, next(), .member(member), .consensus) == .admitted(closing: nil))
        }
        #expect(enter(&slots, next()) == .refused)
        // There are more members than reserved slots, so a client is disconnected.
        #expect(enter(&slots, next(), .member(4), .consensus) == .admitted(closing: 4))
        #expect((slots.clients, slots.members) == (3, 4))
    }

    @Test("a member gets a few connections of each purpose, and no more")
    func oneMemberHasFew() {
        var slots = ConnectionSlots(Self.limits)
        for id in 1...20 as ClosedRange<UInt64> {
            let closing = id > 4 ? id - 4 : nil
            #expect(enter(&slots, id, .member(2), .consensus) == .admitted(closing: closing))
        }
        #expect(enter(&slots, 21, .member(2), .bulk) == .admitted(closing: nil))
        #expect(slots.members == 4 + 1)
    }

    @Test("a client's connection that does nothing gives way to another client, one that is used does not")
    func idleOnesGo() {
        var slots = ConnectionSlots(Self.limits)
        for id in 1...4 as ClosedRange<UInt64> { _ = enter(&slots, id) }
        slots.look { $0 == 3 ? TransportLimits.idleLooksMin : TransportLimits.idleLooksMin - 1 }
        #expect(enter(&slots, 5) == .admitted(closing: 3))
        #expect(enter(&slots, 6) == .refused)
        slots.look { Int($0) * TransportLimits.idleLooksMin }
        #expect(enter(&slots, 7) == .admitted(closing: 5))
        #expect(enter(&slots, 8) == .admitted(closing: 4))
    }

    @Test("for a bulk connection an idle bulk connection gives way") func idleBulkOnesGo() {
        var slots = ConnectionSlots(Self.limits)
        for id in 1...2 as ClosedRange<UInt64> { _ = enter(&slots, id, .anybody, .bulk) }
        _ = enter(&slots, 3)
        #expect(enter(&slots, 4, .anybody, .bulk) == .refused)
        slots.look { _ in TransportLimits.idleLooksMin }
        #expect(enter(&slots, 5, .anybody, .bulk) == .admitted(closing: 1))
        #expect(slots.clientsBulk == 2)
    }

    @Test("an address that holds most gives up a connection to an address that holds few, busy or not")
    func largestGives() {
        var slots = ConnectionSlots(SlotLimits(clients: 10, clientsBulk: 2, members: 3))
        for id in 1...10 as ClosedRange<UInt64> { _ = enter(&slots, id, from: "greedy") }
        slots.look { _ in 0 }
        #expect(enter(&slots, 11, from: "greedy") == .refused)
        for (id, closing) in [(12, 1), (13, 2), (14, 3)] as [(UInt64, UInt64)] {
            #expect(enter(&slots, id, from: "modest") == .admitted(closing: closing))
        }
        #expect(enter(&slots, 15, from: "modest") == .refused)
        #expect(enter(&slots, 16, from: "third") == .admitted(closing: 4))
    }

    @Test(
        "one token cannot keep another out, from its address or from many", arguments: [Purpose.request, .bulk], [1, 9])
    func tokensShare(purpose: Purpose, addresses: UInt64) {
        var slots = ConnectionSlots(SlotLimits(clients: purpose == .bulk ? 99 : 9, clientsBulk: 9, members: 3))
        let (greedy, modest) = (ConnectionHolder.client(name: "greedy"), ConnectionHolder.client(name: "modest"))
        for id in 1...9 as ClosedRange<UInt64> { _ = enter(&slots, id, greedy, purpose, from: "\(id % addresses)") }
        // These connections are not scarce, so they must not count.
        if purpose == .bulk { for id in 50...70 as ClosedRange<UInt64> { _ = enter(&slots, id, modest, from: "0") } }
        let verdicts = (10...13).map { enter(&slots, $0, modest, purpose, from: "0") }
        #expect(verdicts.map { $0 == .refused } == [false, false, false, true])
        #expect(enter(&slots, 14, greedy, purpose, from: "0") == .refused)
    }

    @Test("whatever comes and goes, the limits hold", arguments: 1...20 as ClosedRange<UInt64>) func limitsHold(
        _ seed: UInt64
    ) {
        var dice = SeededRandom(seed: seed)
        var slots = ConnectionSlots(Self.limits)
        var open: Set<UInt64> = []
        for id in 1...2_000 as ClosedRange<UInt64> {
            if Bool.random(using: &dice) {
                let holder: ConnectionHolder =
                    [.anybody, .anybody, .member(1), .member(2), .member(3)].randomElement(using: &dice) ?? .anybody
                let purpose = Purpose.allCases.randomElement(using: &dice) ?? .request
                let verdict = slots.greeted(id, from: "\(UInt8.random(in: 0...3, using: &dice))", by: holder, purpose)
                if case .admitted(let closing?) = verdict { #expect(open.remove(closing) != nil, "seed \(seed)") }
                #expect(holder == .anybody || verdict != .refused, "seed \(seed)")
                if verdict != .refused { open.insert(id) }
            }
            if let one = open.randomElement(using: &dice), UInt8.random(in: 0...3, using: &dice) == 0 {
                slots.ended(one)
                open.remove(one)
            }
            if id % 7 == 0 { slots.look { Int($0 % 13) } }
            #expect(slots.clients <= 4 && slots.clientsBulk <= 2 && slots.clients >= 0, "seed \(seed)")
            #expect(slots.members <= 3 * 3 * ConnectionSlots.perMember, "seed \(seed)")
        }
        for one in open { slots.ended(one) }
        #expect((slots.clients, slots.clientsBulk, slots.members) == (0, 0, 0), "seed \(seed)")
    }

    @Test func `extra connections leave half of the slots free, and give way first`() {
        var slots = ConnectionSlots(SlotLimits(clients: 100, clientsBulk: 8, members: 96))
        func admitted(_ ids: Range<UInt64>, _ holder: ConnectionHolder, isExtra: Bool) -> Int {
            ids.count { slots.greeted($0, from: "a", by: holder, .bulk, isExtra: isExtra) == .admitted(closing: nil) }
        }
        #expect(admitted(0..<10, .client(name: "a"), isExtra: true) == 4)
        #expect(admitted(10..<14, .client(name: "a"), isExtra: false) == 4)
        #expect(slots.greeted(14, from: "b", by: .client(name: "b"), .bulk) == .admitted(closing: 3))
        #expect(admitted(20..<50, .member(2), isExtra: true) == TransportLimits.memberExtrasMax)
        #expect(admitted(50..<54, .member(2), isExtra: false) == ConnectionSlots.perMember)
    }
}
