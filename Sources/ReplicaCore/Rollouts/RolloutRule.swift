/// What the followers of one alias have last said, at both sites.
package struct Fleet: Sendable {
    /// How a follower stands in a rollout.
    package enum Verdict: String, Sendable {
        /// It fetches the new version, or has not heard of the rollout.
        case preparing
        case prepared
        /// The new version is in force, but its command or its check has not succeeded yet.
        case loading
        case healthy
        /// It has refused the new version.
        case failed
    }

    package struct Member: Sendable {
        package var id: String
        /// What sentences call it.
        package var label: String
        package var place: UInt64
        package var verdict: Verdict
        /// How long ago its last passed check began, in milliseconds.
        package var checkAge: UInt64 = 0
        /// The alias's version is in force there, and no command runs.
        package var isSettled = true
        /// It is silent, or has left.
        package var isGone = false
        package var error: String?

        package init(id: String, label: String, place: UInt64, verdict: Verdict) {
            (self.id, self.label, self.place, self.verdict) = (id, label, place, verdict)
        }
    }

    package var members: [Member]
    /// Why followers may be missing, each with the milliseconds after which they have turned to other nodes.
    package var gaps: [String: UInt64]

    package init(members: [Member], gaps: [String: UInt64] = [:]) { (self.members, self.gaps) = (members, gaps) }
}

/// Decides the next step of one rollout, and remembers what one leader has seen of it. Times are milliseconds.
///
/// Invariants:
/// 1. A wave ends only if every follower that was ever seen within `reach` has passed a check that began after the soak.
/// 2. Nothing goes forward while reports have gaps. Going back never waits for them.
package struct RolloutRule: Sendable {
    private var stage: (state: Rollout.State, reach: UInt64?, since: UInt64)?
    private var healthySince: UInt64?
    /// The labels of the followers that were seen within `reach`, by ID.
    private var admitted: [String: String] = [:]
    /// The wave that was proposed last. Its followers may leave before the next look.
    private var proposed: (reach: UInt64, labels: [String: String])?
    /// The followers that have missed a deadline on their way back. No later wave waits for them.
    private var stuck: Set<String> = []
    private var gapsSince: [String: UInt64] = [:]

    package init() {}

    /// - Parameter now: when the question for `fleet` was asked.
    package mutating func step(_ rollout: Rollout, _ fleet: Fleet, now: UInt64) -> Rollout.Progress? {
        let (progress, options) = (rollout.progress, rollout.options)
        if stage?.state != progress.state || stage?.reach != progress.reach {
            (stage, healthySince) = ((progress.state, progress.reach, now), nil)
        }
        let spent = now - (stage?.since ?? now)
        let present = fleet.members.filter { !$0.isGone }
        let count = UInt64(Set(present.map(\.id)).count)
        let size = Int(options.isPercent ? max(1, count * options.atOnce / 100) : options.atOnce)
        if progress.state == .undoing {
            return retreat(progress, fleet, by: size, spent >= options.deadlineMilliseconds)
        }
        func undo(_ reason: String) -> Rollout.Progress {
            var back = progress.undoing(because: reason)
            back.reach = Self.reach(below: progress, present, by: size)
            return back
        }
        if let failed = fleet.members.first(where: { $0.verdict == .failed }) {
            return undo("The follower \(failed.label) has failed. \(failed.error ?? "")")
        }
        if let proposed, proposed.reach == progress.reach { admitted.merge(proposed.labels) { old, _ in old } }
        for member in present where progress.admits(member.place) { admitted[member.id] = member.label }
        if admitted.count > progress.admitted {
            stage?.since = now  // The one that has joined needs its time too.
            return Rollout.Progress(state: progress.state, reach: progress.reach, admitted: UInt64(admitted.count))
        }
        gapsSince = fleet.gaps.keys.reduce(into: [:]) { $0[$1] = gapsSince[$1] ?? now }
        let gap = fleet.gaps.filter { now - gapsSince[$0.key, default: now] < $0.value }.keys.min()
        guard let obstacle = obstacle(to: rollout, present, now: now) ?? gap else {  // Keeps (2).
            return advance(progress, present, by: progress.state == .preparing ? 1 : size)
        }
        let allowed = options.deadlineMilliseconds + (progress.state == .running ? options.soakMilliseconds : 0)
        // A soak that had to begin again may end, as long as everybody stays healthy.
        return healthySince.map({ now - $0 }) ?? spent < allowed ? nil : undo("It has missed its deadline. \(obstacle)")
    }

    /// What the wave waits for, if anything. Keeps (1).
    private mutating func obstacle(to rollout: Rollout, _ present: [Fleet.Member], now: UInt64) -> String? {
        func sentence(_ member: Fleet.Member, _ state: String) -> String {
            "The follower \(member.label) \(state)." + (member.error.map { " " + $0 } ?? "")
        }
        guard rollout.progress.state == .running else {
            if present.isEmpty { return "No follower is known." }
            return present.first { $0.verdict == .preparing }.map { sentence($0, "is not prepared") }
        }
        let inside = present.filter { rollout.progress.admits($0.place) }
        let ids = Set(inside.map(\.id))
        let since = healthySince.take() ?? now
        guard ids.count >= rollout.progress.admitted else {
            let gone = admitted.filter { !ids.contains($0.key) }.values.min()
            return (gone.map { "The follower \($0)" } ?? "A follower") + " is silent, or has left."
        }
        if let late = inside.first(where: { $0.verdict != .healthy }) {
            return sentence(late, "has not loaded the version and passed its check")
        }
        healthySince = since
        let end = since + rollout.options.soakMilliseconds
        return inside.first { now < end || now - end < $0.checkAge }.map {
            sentence($0, "has not stayed healthy for the soak time")
        }
    }

    /// Admits the next wave, or moves the alias.
    private mutating func advance(_ progress: Rollout.Progress, _ present: [Fleet.Member], by size: Int)
        -> Rollout.Progress
    {
        let waiting = present.filter { !progress.admits($0.place) }
        guard let reach = Self.wave(waiting.map(\.place).sorted(), size).last else {
            return Rollout.Progress(state: .done, reach: progress.reach, admitted: progress.admitted)
        }
        let new = Dictionary(waiting.filter { $0.place <= reach }.map { ($0.id, $0.label) }) { first, _ in first }
        proposed = (reach, new)
        return Rollout.Progress(state: .running, reach: reach, admitted: progress.admitted + UInt64(new.count))
    }

    /// Takes back the next wave when the last one is back.
    private mutating func retreat(_ progress: Rollout.Progress, _ fleet: Fleet, by size: Int, _ isLate: Bool)
        -> Rollout.Progress?
    {
        let present = fleet.members.filter { !$0.isGone }
        let away = present.filter { !progress.admits($0.place) && !$0.isSettled }
        if isLate { stuck.formUnion(away.map(\.id)) }
        guard stuck.isSuperset(of: away.map(\.id)) else { return nil }
        var next = progress
        next.reach = Self.reach(below: progress, present, by: size)
        guard progress.reach == nil else { return next }
        next.state = .undone
        if let first = away.first ?? fleet.members.first(where: { !$0.isSettled }) {
            next.reason +=
                " The follower \(first.label) has not said that it is back, and may still have the new version."
        } else if progress.admitted > 0, !fleet.gaps.isEmpty || fleet.members.count < progress.admitted {
            next.reason += " Some followers may not have reported, and may still have the new version."
        }
        return next
    }

    /// The reach without its last wave.
    private static func reach(below progress: Rollout.Progress, _ present: [Fleet.Member], by size: Int) -> UInt64? {
        let inside = present.map(\.place).filter(progress.admits).sorted(by: >)
        return inside.dropFirst(wave(inside, size).count).first
    }

    /// The first `size` of these sorted places. A group is never split, and at least one is taken.
    private static func wave(_ places: [UInt64], _ size: Int) -> [UInt64] {
        guard places.count > size else { return places }
        let whole = places.prefix { $0 != places[size] }
        return Array(whole.isEmpty ? places.prefix { $0 == places[0] } : whole)
    }
}
