import Testing

@testable import Holdfast

@Suite struct PushRoomTests {
    @Test func `the room for a push is that of the roomiest quorum`() {
        func room(_ bytes: [UInt64?]) -> UInt64? {
            let nodes = bytes.enumerated().map { index, bytes in
                var node = ClusterStatus.Node(id: UInt64(index), endpoint: "", role: .follower)
                node.roomBytes = bytes
                return node
            }
            return PushRoom(nodes) { $0.count >= 2 }.bytes
        }
        #expect(room([0, 9, 5]) == 5)
        #expect(room([0, nil, 5]) == 5)
        #expect(room([0, nil, nil]) == nil)
    }
}
