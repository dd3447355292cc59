internal import ModelFiles

/// The checks of the version in force. Three failures in a row count, once the check has passed or its grace is over.
/// In a rollout, any failure after the first pass counts.
struct HealthWatch {
    struct Settings {
        var interval = Duration.seconds(5)
        var grace = Duration.seconds(30)
        var timeout = Duration.seconds(30)
        /// The version has passed in a rollout, so one failure is enough.
        var isStrict = false

        var lateness: HoldfastError { HoldfastError(.preconditionFailed, "It did not end in time.") }
    }

    /// When the last check that passed began.
    private(set) var passedAt: FollowerPlan.Time?
    /// Why the version counts as unhealthy.
    private(set) var failure: HoldfastError?
    private var failures = 0
    private var first: FollowerPlan.Time?
    private var last: (end: FollowerPlan.Time, hasChecked: Bool)?

    /// When the next check is due. A rollout waits for one, so a follower without any check answers sooner.
    func due(_ settings: Settings, isWatched: Bool) -> FollowerPlan.Time {
        guard let last else { return .zero }
        return last.end
            + (isWatched && !last.hasChecked ? min(settings.interval, .milliseconds(500)) : settings.interval)
    }

    /// Plans the next check after one that has neither passed nor failed.
    mutating func postpone(now: FollowerPlan.Time) { last = (now, true) }

    mutating func note(
        _ error: HoldfastError?, began: FollowerPlan.Time, hasChecked: Bool, _ settings: Settings,
        now: FollowerPlan.Time
    ) {
        (first, last) = (first ?? began, (now, hasChecked))
        guard let error else { return (passedAt, failure, failures) = (began, nil, 0) }
        failures += 1
        if error.isOfReader { return failure = error }
        if settings.isStrict {
            return failure = HoldfastError(
                .preconditionFailed, "The check has passed, and then failed. \(error.message)")
        }
        guard failures >= 3, passedAt != nil || now - (first ?? now) >= settings.grace else { return }
        failure = HoldfastError(
            .preconditionFailed, "The check has failed \(failures) times in a row. \(error.message)")
    }
}
