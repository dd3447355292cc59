internal import ModelFiles
internal import NIOCore
internal import Primitives
internal import ReplicaCore

/// Keeps a directory in step with an alias of a model.
///
/// ```swift
/// let follower = Follower(of: try ModelReference(parsing: "llama@prod"), in: "./models", from: store)
/// try await follower.run { event in
///     if event.kind == .ready || event.kind == .switched, let path = event.path { load(path) }
/// }
/// ```
/// It builds each version beside the old one, checks it, and switches by one rename. It also prepares the version of a
/// rollout or of `setAliasTogether`. Whatever fails, the version in force stays, and the follower tries again.
///
/// It takes no version to which a Hub client has moved the alias, until somebody sets the alias to that version.
public final class Follower: Sendable {
    /// How a follower works.
    public struct Options: Sendable {
        /// How the versions lie in the directory.
        public var layout = FollowerLayout.plain
        /// What `Store.serving` calls this follower; nil for the name of the host.
        public var name: String?
        /// Followers of one group take a rollout's version in the same wave.
        public var group: String?
        /// Runs after each switch, and is cancelled with the follower or by a rollback. If it throws, the follower points back, calls
        /// it for the version that is in force again, and tries the new one later. After a restart it runs only for a
        /// version for which it has not succeeded yet.
        public var onSwitch: (@Sendable (ServedVersion) async throws -> Void)?
        /// Also runs `onSwitch` for the version that is in force at the start.
        public var runsOnSwitchAtStart = false
        /// Throws if the version in force is not healthy. After its first pass, one failure undoes a rollout. At other
        /// times, three failures in a row are reported. It is cancelled before a switch, and after `checkTimeout`.
        public var check: (@Sendable (ServedVersion) async throws -> Void)?
        /// The pause between two checks.
        public var checkInterval = Duration.seconds(5)
        /// Until a version has passed its check once, failures do not count for so long.
        public var checkGrace = Duration.seconds(30)
        /// A check that takes longer has failed.
        public var checkTimeout = Duration.seconds(30)
        /// It leaves when another follower wants the directory, and respects what that one's command has refused.
        package var isGuest = false
        /// Makes `run` return when a version is in force, and throw instead of trying again.
        public var endsWhenReady = false
        /// Follows what the site that is asked has, also if it is a standby. Otherwise the primary is asked first.
        public var allowsStale = false
        /// Also takes versions that are `incomplete`. Otherwise the version in force stays until a whole one comes.
        public var allowIncomplete = false
        /// Is asked after a failed read. It may return a store with newer tokens or addresses, which is used from then on.
        public var renewStore: (@Sendable () async throws -> Store?)?

        /// The defaults.
        public init() {}
    }

    private let reference: ModelReference
    private let path: String
    private let store: Store
    private let options: Options

    /// A follower that does nothing before `run`. A reference without an alias means `latest`.
    public init(of reference: ModelReference, in directory: String, from store: Store, options: Options = Options()) {
        self.reference = ModelReference(name: reference.name, version: reference.version ?? RefTable.latest)
        path = directory
        self.store = store
        self.options = options
    }

    /// Follows until the task is cancelled.
    ///
    /// - Parameter report: hears what happens, and must return quickly.
    /// - Throws: if the name is not valid, if the directory is not this follower's own or has a follower already, or
    ///   if the node of the store is stopped. All other failures are events.
    public func run(_ report: @escaping @Sendable (FollowerEvent) -> Void) async throws(HoldfastError) {
        let alias = reference.version ?? RefTable.latest
        try NameRules.check(version: alias)
        guard options.checkInterval > .zero, options.checkTimeout > .zero else {
            throw HoldfastError(.invalidArgument, "The interval and the timeout of a check must be above 0.")
        }
        if let group = options.group, !Names.isWord(group) {
            throw HoldfastError(.invalidArgument, "A group's name has up to 64 letters, digits, '.', '_' and '-'.")
        }
        let open: @Sendable () async throws(HoldfastError) -> FollowedDirectory = {
            [path, reference, options] () async throws(HoldfastError) in
            try await FollowedDirectory.open(
                path, following: reference, layout: options.layout, isGuest: options.isGuest)
        }
        let directory = try await open()
        let reporter = ServingReporter(model: reference.name, alias: alias, path: directory.path, options)
        let settings = FollowerPlan.Settings(
            model: reference.name, alias: alias, identity: reporter.identities.own,
            unsavedIdentity: reporter.identities.unsaved, hasCommand: options.onSwitch != nil,
            hasCheck: options.check != nil,
            runsCommandAtStart: options.runsOnSwitchAtStart, isGuest: options.isGuest,
            endsWhenReady: options.endsWhenReady, timeout: .nanoseconds(store.timeout.nanoseconds),
            check: .init(interval: options.checkInterval, grace: options.checkGrace, timeout: options.checkTimeout))
        let switcher = Switcher(
            directory, following: reference, settings, options, store.forFollower(), open: open, report: report)
        let tracker = AliasTracker(
            model: reference.name, alias: alias, options: options, switcher: switcher, given: store)
        let failure = await withTaskGroup(of: HoldfastError?.self) { group in
            group.addTask { await switcher.run() }
            group.addTask { await tracker.run() }
            group.addTask { await reporter.run(for: switcher) }
            defer { group.cancelAll() }
            return await group.next() ?? nil
        }
        if let failure, !Task.isCancelled { throw failure }
    }
}
