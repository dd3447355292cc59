internal import ModelFiles
internal import ReplicaCore

/// All decisions of a follower, as a pure value. `Switcher` tells it what has happened, and does what `step` returns.
///
/// It has two lanes. A `Job` changes or judges the version in force, and a `Fetch` brings and removes files.
///
/// Invariants:
/// 1. Each lane does one thing at a time, and a job never waits for a fetch.
/// 2. `position.accepted` names a version only after its trial has succeeded. Any other version in force is on trial, or
///    is taken back before anything else happens.
/// 3. `position.isCommandOwed` holds from each switch until the command has succeeded for the version in force. Until
///    then nobody knows which version the engine has.
/// 4. Without the cluster, the follower is ready only with a version that its own alias has named.
/// 5. Moves forward end one fetch at most, until the follower has caught up. A move back ends whatever serves the
///    version that it leaves.
/// 6. A version that was refused in a rollout does not come into force again in that rollout.
/// 7. Once readers have checked in a directory, a version comes into force only after one of them has passed it. Only
///    the way back to a version that has served well here needs no reader.
/// 8. A directory keeps one identity through a rollout that it has heard of, also if its machine boots again. At all
///    other times the follower has that of its machine, which no clone shares.
struct FollowerPlan {
    /// The time since the follower's start.
    typealias Time = Duration

    struct Settings {
        var model: String
        var alias: String
        /// The identity on this machine. Its place also spreads the retries of a fleet.
        var identity = FollowerPosition.Identity(id: "", place: 0)
        /// The identity of a directory that has not saved one.
        var unsavedIdentity = FollowerPosition.Identity(id: "", place: 0)
        var hasCommand = false
        var hasCheck = false
        var runsCommandAtStart = false
        var isGuest = false
        var endsWhenReady = false
        /// How long `endsWhenReady` waits for the cluster.
        var timeout = Duration.seconds(30)
        var check = HealthWatch.Settings()
    }

    /// What the cluster has at a revision.
    struct Goal {
        var revision: Revision
        /// The version that the alias gives to followers, and the one that they prepare.
        var named: ModelVersion?
        var next: ModelVersion?
        /// The rollout that brings `next`.
        var rollout: RolloutReach?
        /// Why `named` is nil.
        var absence: HoldfastError?
        /// No quorum has confirmed it.
        var mayBeStale = false
        /// A rollback happened after the previous goal. Other moves may have followed it.
        var isRollback = false
        /// A rollback has set the alias to `named`.
        var isRestored = false
        /// The ref that the followed word means.
        var ref: String?
        /// Why that ref names another version than `named`.
        var hubMove: HubMove?
    }

    /// What the directory has.
    struct Disk {
        var current: ServedVersion?
        var previous: ServedVersion?
        var position: FollowerPosition?
    }

    enum Job: Equatable {
        /// Opens the directory again, after somebody has removed it.
        case reopen
        /// With `standingSince`, it first makes sure that nobody has taken the version back after this revision.
        /// If the position says that the version needs a reader, the readers check it before the switch.
        /// Without a command, the switch also accepts the version. That saves one fsync.
        case switchTo(ModelVersion, FollowerPosition, standingSince: Revision?)
        /// Runs the command: as a trial after a switch, or because it is owed.
        case accept(ServedVersion, isTrial: Bool)
        case pointBack
        case check(ServedVersion)
        case save(FollowerPosition)
        /// Repairs the version in force, if somebody has removed its folder or changed the pointer.
        case inspect
    }

    /// Removes all versions but these roots, and then fetches a version, if it has one.
    struct Fetch: Equatable {
        var keeping: Set<String>
        var version: ModelVersion?
    }

    enum Effect {
        case begin(Job)
        case cancelJob
        case fetch(Fetch)
        case cancelFetch
        case tell(FollowerEvent)
        /// Nothing runs any more.
        case end(HoldfastError?)
    }

    /// The bytes that were fetched for a version.
    typealias Cost = (fetchedBytes: UInt64, wireBytes: UInt64)

    /// A version that the alias has left for a newer one, and that is still worth finishing. Keeps (5).
    struct Overtaken {
        var version: ModelVersion
        /// The alias named it at this revision.
        var revision: Revision
        var progressAt: Time
    }

    /// What must happen to the version in force before anything else.
    enum Duty {
        case trial
        /// With the version and the error to report, if it has failed.
        case retreat((version: ServedVersion, error: HoldfastError)?)
        /// The engine may have let go of the version that is in force again.
        case restore
        case announce
    }

    /// Why a guest takes no new version.
    static let lackOfCommand =
        "New versions wait for this directory's follower with --exec or --check, which does not run. Start it again. "
        + "To do without it, follow in a new directory."

    /// After this time without an answer, the version on disk is ready.
    static let patience = Duration.seconds(3)
    /// Reports and removals wait so long after a switch, while other followers need the processors to switch too.
    static let quiet = Duration.milliseconds(300)
    /// How often the directory is inspected, and what has failed there is tried again.
    static let round = Duration.seconds(10)
    /// The fetch of an overtaken version ends if it stands still for so long.
    static let stall = Duration.seconds(300)

    let settings: Settings
    var goal: Goal?
    /// Nil until the first goal, if the directory comes from another machine or boot.
    var identity: FollowerPosition.Identity?
    /// Why the alias cannot be followed, and the kinds of reason that were reported since it last could.
    var problem: HoldfastError?
    var reportedCodes: Set<HoldfastError.Code> = []

    var disk = Disk()
    var position = FollowerPosition(revision: 0)
    /// The roots that are on disk and checked, with the costs that no event has told yet.
    var whole: [String: Cost] = [:]
    /// Somebody has removed the directory; or the version in force is not in its place, and the repair has failed.
    var (isRemoved, isMisplaced) = (false, false)

    var job: (job: Job, since: Time, isCancelled: Bool)?
    var fetch: (fetch: Fetch, isCancelled: Bool)?
    var duty: Duty?
    var overtaken: Overtaken?
    /// A move forward has ended a fetch since the follower was last up to date.
    var hasSkipped = false
    /// The last move of the wanted version went back.
    var wentBack = false
    /// The version that a rollback returns to. If it has served well here, it waits for no reader, since one may hang.
    var trusted: String?
    /// The root for which the disk had no room.
    var cramped: String?
    var setbacks = Setbacks()
    var health = HealthWatch()

    /// What the last events have named.
    var told: (served: String?, prepared: String?, complaints: Set<String>) = (nil, nil, [])
    var isReady = false
    /// The roots that the last removal has kept.
    var tidied: Set<String>?
    var due: (quiet: Time, inspection: Time, save: Time) = (.zero, .zero, .zero)
    var behindSince: Time?
    /// The follower ends, with this failure or without one.
    var ending: (failure: HoldfastError?, tidies: Bool)?
    var effects: [Effect] = []

    init(_ settings: Settings, _ disk: Disk) {
        self.settings = settings
        adopt(disk)
        if disk.position == nil || position.identity == settings.identity { identity = settings.identity }
        if settings.runsCommandAtStart, settings.hasCommand { position.isCommandOwed = true }
    }

    // MARK: What follows from the state

    /// The version in force, if it is accepted.
    var served: ServedVersion? { disk.current.flatMap { $0.identity == position.accepted ? $0 : nil } }

    /// The rollout, if it reaches this follower. Keeps (6).
    var admission: RolloutReach? {
        guard let rollout = goal?.rollout, let identity, rollout.admits(identity.place), !settings.endsWhenReady else {
            return nil
        }
        if isStandIn || (rollout.isUndoing && disk.current?.identity != goal?.next?.identity) { return nil }
        return position.refusal?.rollout == rollout.id ? nil : rollout
    }

    /// The rollout that has brought the version in force. Without the cluster, the directory remembers it.
    var rolloutInForce: UInt64? {
        guard let goal else { return position.rollout }
        return goal.next?.identity == disk.current?.identity ? admission?.id : nil
    }

    /// It is a guest or an init container, and the directory's own follower has a command or a check that it lacks.
    var isStandIn: Bool {
        (settings.isGuest || settings.endsWhenReady) && !settings.hasCommand && position.hasCommand == true
    }

    var wanted: ModelVersion? { admission == nil ? goal?.named : goal?.next }

    var owesCommand: Bool { settings.hasCommand && position.isCommandOwed }

    /// Whether this version must wait for the directory's own follower. A guest's readers would serve it at once, so a
    /// guest takes only what that follower has accepted.
    func awaitsCommand(_ identity: String) -> Bool {
        settings.isGuest && isStandIn && position.needsReader(identity)
    }

    /// A stand-in must not take a version that the directory's command has refused. An init container also avoids a
    /// version that a reader has refused, because no reader runs yet to check it again.
    func isBarred(_ version: ModelVersion) -> Bool {
        if awaitsCommand(version.identity) { return true }
        guard let refusal = position.refusal, refusal.identity == version.identity else { return false }
        if settings.endsWhenReady { return served != nil && (refusal.isOfReader || isStandIn) }
        return isStandIn && !refusal.isOfReader
    }

    /// The keys of the setbacks that matter, the most important first.
    var setbackKeys: [String] {
        [wanted?.identity, Setbacks.owed, Setbacks.overtaken, disk.current?.identity, goal?.next?.identity].compactMap(
            \.self)
    }

    /// Begins with what the directory has.
    mutating func adopt(_ new: Disk) {
        (disk, whole, setbacks, health, duty, overtaken) = (new, [:], Setbacks(), HealthWatch(), nil, nil)
        (isRemoved, isMisplaced, told.served, tidied) = (false, false, nil, nil)
        position = new.position ?? FollowerPosition(revision: 0, accepted: new.current?.identity)
        if let current = new.current { whole[current.root] = (0, 0) }
        guard !settings.isGuest, !isStandIn else { return }
        position.isCommandOwed = owesCommand
        if !settings.endsWhenReady {
            position.hasCommand = settings.hasCommand || settings.hasCheck ? true : nil
        }
    }

    mutating func tell(
        _ kind: FollowerEvent.Kind, _ message: String, version: String? = nil, code: HoldfastError.Code? = nil
    ) {
        effects.append(
            .tell(FollowerEvent(kind: kind, name: settings.model, version: version, message: message, code: code)))
    }
}

extension ModelVersion {
    /// As `ServedVersion.identity`.
    var identity: String { "\(version) \(root)" }
}
