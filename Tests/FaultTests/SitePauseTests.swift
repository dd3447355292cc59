import Foundation
import Processes
import TestSupport
import Testing

extension FaultTests {
    /// A standby whose machine is suspended.
    @Suite(.serialized) struct SitePauses {
        /// The standby is stopped while the primary acknowledges writes. Its clocks that count since the start miss
        /// this time. The primary dies meanwhile, so no answer will ever say how much was lost.
        @Test func whatAPausedStandbySaysMayBeLostIsNeverLessThanTheTruth() async throws {
            var layout = Cluster.Layout()
            layout.members = 1
            let primary = try await Cluster.start(layout)
            do {
                try await FaultyCluster.with(layout) { faulty in
                    let standby = faulty.cluster
                    let token = try #require(try await primary.run("site", "enroll").lines.first)
                    let follow = try await standby.run(
                        "site", "follow", "--primary", primary.members.replacing("1=", with: ""), "--token", token)
                    #expect(follow.status == 0, "\(follow.error)")
                    try await primary.put("before", "1")
                    try await eventually("the standby knows what may be lost") {
                        let status = try await standby.run("site", "status", "--json").document
                        return status.number("revision") == 2 && !status.isNull("recoveryPointSeconds")
                    }
                    let node = try standby.node(1)
                    node.signal(SIGSTOP)
                    let began = ContinuousClock.now
                    for number in 0..<20 { try await primary.put("lost", "\(number)") }
                    // This is long compared with the difference that two clocks may have.
                    try await Task.sleep(for: .seconds(1))
                    try await primary.kill(1)
                    // A little less than the real pause, so that no clock goes back.
                    let pause = (ContinuousClock.now - began) / .milliseconds(1) - 10
                    try faulty.control(1).hidePause(milliseconds: Int(pause))
                    node.signal(SIGCONT)
                    let status = try await standby.run("site", "status", "--json", "--timeout", "30").document
                    #expect(status.number("revision") == 2)
                    #expect(status.isNull("recoveryPointSeconds"))
                    let refused = try await standby.run(
                        "site", "promote", "--force", "--accept-loss", "0.9", "--timeout", "30")
                    #expect(refused.status == 2, "\(refused)")
                }
                try await primary.stop()
            } catch {
                primary.abandon()
                throw error
            }
        }
    }
}
