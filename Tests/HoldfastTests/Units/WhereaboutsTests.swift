import ReplicaCore
import Testing

@testable import Holdfast

@Suite struct WhereaboutsTests {
    private let version = StoredVersion(
        name: "m", version: "1",
        record: ModelRecord(
            root: .zero, bytes: 1, chunks: 1, files: 1, upload: UploadID(0, 7), uploadNumber: 7, time: 0,
            state: .published),
        publishedRevision: 5, modRevision: 5)

    @Test func `a version is on a disk only if a node has seen it there`() {
        let reports = [
            CopiesReport(), CopiesReport(through: 4), CopiesReport(through: 5, evicted: [7]),
            CopiesReport(through: 5, lacking: [7]), CopiesReport(through: 5),
        ]
        let found = reports.map { Whereabouts(versions: [version], members: [1], nodes: [1: $0]).copies(of: version) }
        #expect(found.map(\.isOnDisk) == [false, false, false, false, true])
    }

    @Test func `a member that has missed a bad object hides no loss`() {
        let informed = CopiesReport(through: 5, lacking: [7], losses: 2)
        let found = [UInt64(1), 2].map {
            Whereabouts(
                versions: [version], members: [1, 2],
                nodes: [1: informed, 2: CopiesReport(through: 5, evicted: [7], losses: $0)]
            ).copies(of: version)
        }
        #expect(found.map(\.isAvailable) == [false, true])
    }

    @Test func `a member that is behind or has not looked makes no version whole`() {
        let states = [
            CopiesReport(through: 4, applied: 4), CopiesReport(through: 4, applied: 5), CopiesReport(through: 5),
        ].map {
            Whereabouts(
                versions: [version], members: [1, 2], nodes: [1: CopiesReport(through: 5, lacking: [7]), 2: $0]
            ).report.state(of: version)
        }
        #expect(states == [.lacking, .unknown, .whole])
    }
}
