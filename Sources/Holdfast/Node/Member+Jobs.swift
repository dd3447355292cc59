internal import Logging
internal import ReplicaCore
internal import Storage

// What a member does in the background. A new job is one line of `backgroundJobs`.
extension Member {
    /// The jobs that begin when the member starts.
    var backgroundJobs: [MemberJob] {
        (stores.start.withholdsVotes ? [logRepair()] : []) + [
            MemberJob("scrub", isAwaited: false) { [scrub] in await scrub.run() },
            MemberJob("start check", isAwaited: false) { [startCheck] in await startCheck.run() },
            MemberJob("readiness", isAwaited: false) { [parts] in await parts.catchUp() },
            MemberJob("provisions", isAwaited: false) { [parts, s3 = service.s3] in
                await Provisions(parts: parts, s3: s3).run()
            },
            MemberJob("other site", isAwaited: false) { [site] in await site.run() },
            MemberJob("chunk repair", isAwaited: false) { [services, site, backups] in
                await ChunkRepair(node: services, site: site.leader, backups: backups).run()
            },
            MemberJob("abuse", isAwaited: false) { [abuse = parts.abuse, events = parts.events, services] in
                await abuse.run(at: services, events: events)
            },
            MemberJob("housekeeping", isAwaited: false) { [housekeeping] in await housekeeping.run() },
            MemberJob("kept times", isAwaited: false) { [housekeeping] in await housekeeping.times.run() },
            MemberJob("access log", isAwaited: false) { [accessLog] in await accessLog.run() },
            MemberJob("disk use", isAwaited: false) { [use = parts.diskUse] in await use.run() },
            MemberJob("vitals", isAwaited: false) { [vitals = parts.vitals] in await vitals.run() },
            MemberJob("slow leader", isAwaited: false) { [parts] in await parts.handOverWhileSlow() },
            MemberJob("backups", isAwaited: true) { [backups] in await backups.run() },
            MemberJob("bucket", isAwaited: false) { [bucket = parts.bucket] in await bucket.run() },
            MemberJob("evicted", isAwaited: false) { [services] in await services.looks.evicted.run(at: services) },
            MemberJob("trust", isAwaited: false) { [services] in await TrustKeeper(node: services).run() },
            MemberJob("S3 keys", isAwaited: false) { [s3 = service.s3] in await s3.run() },
            MemberJob("growth", isAwaited: false) { [services] in await Reconfiguration.keepGrowing(at: services) },
            MemberJob("rollouts", isAwaited: false) { [parts] in await RolloutKeeper.run(at: parts) },
            MemberJob("spares", isAwaited: false) { [parts, replacing] in
                await SpareKeeper.run(
                    at: parts, afterMilliseconds: replacing.afterMilliseconds,
                    gapMilliseconds: replacing.gapMilliseconds)
            },
        ]
    }

    /// A local store has none of these.
    var eventJobs: [MemberJob] {
        guard parts.events.isKept else { return [] }
        return [
            MemberJob("events", isAwaited: false) { [parts] in await EventWatch.run(at: parts) },
            MemberJob("alerts", isAwaited: false) { [events = parts.events] in await events.keepAlerting() },
            MemberJob("event file", isAwaited: true) { [events = parts.events, space, fault] in
                await events.keepSaving(isDiskFull: { space.report.isFull }, failure: { fault.error })
            },
        ]
    }

    /// The repair of this node's log. It records `mark` first, so that the repair goes on after a restart.
    func logRepair(marking mark: RepairMark? = nil) -> MemberJob {
        MemberJob("log repair", isAwaited: false) { [services, state, logger, events = parts.events] in
            do {
                if let mark { try await LaneThread.run("hf-repair") { try services.directory.record(mark) } }
            } catch {
                // The other members still know this, and will tell the node at its next start.
                logger.error("This node could not record that it needs a repair.", metadata: ["error": "\(error)"])
            }
            // The repair throws only if the node stops.
            guard (try? await LogRepair(node: services).run()) != nil else { return }
            // First, so that the metric shows the repair when the status shows the vote.
            services.replica.figures.logRepairs.increment()
            state.update { $0.hasNoVote = false }
            events.note(
                kind: "log-repair", "The others have repaired the log of node \(services.directory.identity.node).",
                reasons: ["Its log was damaged, or an older copy of its disk was put back."], isAutomatic: true)
        }
    }
}
