/// Requests about what the nodes measure.
enum VitalsRequests {
    /// The present vitals of every member that answers.
    static let present = Request("cluster.vitals", Nothing.self, answers: VitalsList.self, for: .cluster(.status))
    /// Their vitals of the last hour.
    static let lastHour = Request(
        "cluster.vitalsOfLastHour", Nothing.self, answers: VitalsList.self, for: .cluster(.status))
}

struct VitalsList: Codable, Sendable {
    var vitals: [NodeVitals]
}

extension NodeParts {
    /// The members that are suspected or slow.
    var suspected: Set<UInt64> { [] }
}
