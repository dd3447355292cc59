/// What a node has measured of itself. Limits are those of its cgroup, where that has lower ones than the machine.
public struct NodeVitals: Codable, Sendable, Hashable {
    /// The node's ID.
    public var node: UInt64
    /// When it was measured: milliseconds since 1970.
    public var timeMilliseconds: UInt64
    /// How much of `processorsMax` the process uses, from 0 to 1.
    public var processorShare = 0.0
    /// How many processors the process may use; a cgroup may allow a part of one.
    public var processorsMax = 0.0
    /// The memory of the process, without mapped files.
    public var memoryBytes: UInt64 = 0
    /// The memory that the process may use; 0 if the system does not tell.
    public var memoryBytesMax: UInt64 = 0
    /// Open files and connections.
    public var openFiles = 0
    /// How many files the process may have open.
    public var openFilesMax = 0
    /// The size of the file system that holds the node's directory.
    public var diskBytes: UInt64 = 0
    /// What is free on that file system.
    public var diskFreeBytes: UInt64 = 0
    /// When the disk is full at the pace of the last hour; nil unless it fills steadily.
    public var diskFullInSeconds: Double?
    /// How long a small write to the disk takes, with its fsync.
    public var diskSeconds: Double?
    /// How long a round trip to the other members takes: the lower median. Nil without other members.
    public var networkSeconds: Double?
    /// The longest time that a thread which was ready has lately waited for a processor.
    public var processorSeconds: Double?
    /// Requests of clients.
    public var requestsPerSecond = 0.0
    /// Whether clients read elsewhere, because the node has just been slower than its peers. True for a slow node too.
    public var isSuspected = false
    /// Whether the node has been slower than its peers for so long that a person should look.
    public var isSlow = false

    /// Vitals in which nothing is measured yet.
    public init(node: UInt64, timeMilliseconds: UInt64) {
        self.node = node
        self.timeMilliseconds = timeMilliseconds
    }
}

extension Store {
    /// The present vitals of each member that answers within a second, by ID. Needs no quorum.
    public func vitals() async throws(HoldfastError) -> [NodeVitals] {
        try await router.call(VitalsRequests.present, Nothing(), .stale, deadline: deadline).vitals
    }

    /// The same for every 15 seconds of the last hour, by ID and then by time. A node forgets them when it stops.
    public func vitalsOfLastHour() async throws(HoldfastError) -> [NodeVitals] {
        try await router.call(VitalsRequests.lastHour, Nothing(), .stale, deadline: deadline).vitals
    }
}
