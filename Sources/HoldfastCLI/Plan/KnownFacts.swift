internal import Foundation
internal import Holdfast

/// What a cluster knows about itself, for a plan. Nil means that the cluster does not know.
struct KnownFacts: Equatable {
    /// The number of members that vote.
    var voters: Int?
    /// The size of all versions that are not deleted. Bytes that versions share count for each of them.
    var modelBytes: UInt64?
    /// Whether the cluster belongs to a pair of sites.
    var hasStandby: Bool?
    /// The standby's recovery point. Only the standby knows it.
    var standbyLagSeconds: Double?
    /// The time between two backups.
    var backupIntervalSeconds: Double?
    /// The time between two uploads to the archive of changes.
    var archiveIntervalSeconds: Double?
    /// How long a backup takes.
    var backupSeconds: Double?
    /// The size of all backups together.
    var backupBytes: UInt64?
    /// How many test restores worked.
    var drillsPassed: Int?
    /// How many test restores failed.
    var drillsFailed: Int?
    /// How long a test restore takes.
    var drillSeconds: Double?
    /// Whether a bucket holds the models.
    var hasBucket = false
    /// The largest cache of a node; nil if one has no limit.
    var cacheBytes: UInt64?
    /// The share of the bucket that its scrub reads, and what that downloads in a month.
    var scrubPercent: UInt64?
    var scrubBytes: UInt64?

    /// The cluster's own figure. For another size, it is that of the cluster's share at the default speed and pause.
    func scrubBytesPerMonth(of bytes: Double, isPresentSize: Bool) -> UInt64 {
        if isPresentSize, let scrubBytes { return scrubBytes }
        var configuration = NodeConfiguration(.member(directory: ""))
        if let scrubPercent { configuration.bucketScrubPercent = Int(min(scrubPercent, 100)) }
        return BucketStatus.scrubBytesPerMonth(of: UInt64(min(bytes, 1e18)), with: configuration)
    }

    /// Takes the repository that has the newest backup. A schedule that does not run protects nothing.
    mutating func take(_ repositories: [BackupRepository]) {
        let running = repositories.filter { $0.isOwn && !$0.schedule.isPaused && $0.standing.newest != nil }
        guard
            let best = running.max(by: {
                $0.standing.restorableMilliseconds ?? 0 < $1.standing.restorableMilliseconds ?? 0
            })
        else { return }
        let (schedule, standing) = (best.schedule, best.standing)
        if schedule.everySeconds > 0 { backupIntervalSeconds = Double(schedule.everySeconds) }
        if schedule.keepMomentsSeconds > 0 { archiveIntervalSeconds = Double(schedule.archiveSeconds) }
        backupSeconds = standing.durationMilliseconds.map { Double($0) / 1e3 }
        (drillsPassed, drillsFailed) = (standing.drillsPassed, standing.drillsFailed)
        drillSeconds = standing.drillMilliseconds.map { Double($0) / 1e3 }
    }

    /// Asks the cluster or the directory that `global` names. If it names none, nothing is known.
    static func gather(_ global: GlobalOptions) async throws -> KnownFacts {
        let environment = ProcessInfo.processInfo.environment
        let isInEnvironment = ["HOLDFAST_ENDPOINT", "HOLDFAST_LOCAL"].contains { environment[$0]?.isEmpty == false }
        guard try !global.endpoint.isEmpty || global.local != nil || isInEnvironment || global.placeLogin() != nil
        else { return KnownFacts() }
        do {
            return try await global.withStore { store in
                var facts = KnownFacts()
                facts.voters = try await store.members().members.count { $0.role == .voter }
                facts.modelBytes = try await store.models().reduce(0) { $0 + $1.bytes }
                let site = try await store.siteStatus()
                facts.hasStandby = [.primary, .standby].contains(site.role) && !site.peer.isEmpty && !site.isReplaced
                facts.standbyLagSeconds = site.recoveryPointSeconds
                do throws(HoldfastError) {
                    if let bucket = try await store.bucketStatus(), !bucket.isLeaving {
                        (facts.scrubPercent, facts.scrubBytes) = (bucket.scrubPercent, bucket.scrubBytesPerMonth)
                        let limits = bucket.nodes.filter(\.answers).map(\.cacheBytesMax)
                        (facts.hasBucket, facts.cacheBytes) = (
                            true, limits.contains(nil) ? nil : limits.compactMap(\.self).max()
                        )
                    }
                } catch {
                    guard error.code == .permissionDenied else { throw error }
                }
                do throws(HoldfastError) {
                    facts.take(try await store.backupRepositories())
                } catch {
                    // Only the primary knows its backups, and only some tokens may ask.
                    guard error.code == .permissionDenied || error.code == .fenced else { throw error }
                }
                return facts
            }
        } catch {
            guard var failure = Failure(reporting: error), failure.status != ExitStatus.usage else { throw error }
            failure.error.message =
                "The plan could not read the store. To plan without it, add --no-cluster. " + failure.error.message
            throw failure
        }
    }
}
