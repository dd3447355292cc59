internal import Glibc
internal import Logging
internal import ModelFiles
internal import NIOCore
internal import ReplicaCore
internal import Storage

/// Tells the cluster what a follower serves: at each change, every ten seconds, and when the follower leaves.
///
/// A follower that ends when it is ready serves nothing. It reports only what it fetches, as one that has left.
struct ServingReporter {
    private let blank: FollowerReport

    /// The follower's place in rollouts: a hash of its group, or else of its ID.
    let place: UInt64

    init(model: String, alias: String, path: String, _ options: Follower.Options) {
        var buffer = [CChar](repeating: 0, count: 256)
        gethostname(&buffer, 255)
        let host = String(decoding: buffer.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
        let parts = [host, options.name ?? "", path, Self.identity(ofFolder: path)]
        let id = SHA256.digest(of: Array(parts.joined(separator: "\0").utf8))
        // Every reader of JSON keeps 52 bits exact.
        place = (options.group.map { SHA256.digest(of: Array($0.utf8)) } ?? id).word0 >> 12
        blank = FollowerReport(
            id: String(id.hex.prefix(32)), name: options.name ?? host, directory: path, model: model, alias: alias,
            isLeaving: options.endsWhenReady, place: place, group: options.group)
    }

    /// What no two running followers of a model share, even on clones of a machine: the kernel draws an ID at each boot,
    /// and within one kernel, a folder has one follower. If the system does not say these, each start is a new follower.
    private static func identity(ofFolder path: String) -> String {
        var (folder, boot) = (stat(), [UInt8](repeating: 0, count: 36))
        let file = open("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC)
        defer { if file >= 0 { close(file) } }
        guard file >= 0, read(file, &boot, 36) == 36, stat(path, &folder) == 0 else {
            return String(UInt64.random(in: 0...UInt64.max))
        }
        return "\(String(decoding: boot, as: UTF8.self)) \(folder.st_dev) \(folder.st_ino)"
    }

    /// Runs until it is cancelled.
    func run(for switcher: Switcher) async -> HoldfastError? {
        let ticker = Task { while await Router.sleeps(FollowerReport.pause) { switcher.news.continuation.yield() } }
        defer { ticker.cancel() }
        var isKnown = !blank.isLeaving
        for await _ in switcher.news.stream {
            if await switcher.status.fetching != nil { isKnown = true }
            if isKnown { await send(of: switcher, isLast: false) }
        }
        // A cancelled task would not try a second node.
        if isKnown { await Task { await send(of: switcher, isLast: true) }.value }
        return nil
    }

    private func send(of switcher: Switcher, isLast: Bool) async {
        let (store, status) = await (switcher.store, switcher.status)
        func age(_ time: FollowerPlan.Time) -> UInt64 { (.now - switcher.began - time).nanoseconds / 1_000_000 }
        var report = blank
        report.uptimeSeconds = UInt32(clamping: age(.zero) / 1_000)
        report.servedVersion = status.current?.version
        report.servedRoot = status.isSettled ? status.current?.root : nil
        report.sinceMilliseconds = status.current?.sinceMilliseconds
        (report.preparedRoot, report.error, report.home) = (status.preparedRoot, status.error, status.home)
        (report.isLeaving, report.fetching) = (blank.isLeaving || isLast, isLast ? nil : status.fetching)
        (report.rollout, report.verdict) = (status.rollout, status.verdict?.rawValue)
        (report.behindMilliseconds, report.checkMilliseconds) = (status.behindSince.map(age), status.checkedAt.map(age))
        do {
            try await store.withTimeout(milliseconds: isLast ? 500 : 4_000).report(report)
        } catch {
            store.router.logger.info("The follower could not say what it serves.", metadata: ["reason": "\(error)"])
        }
    }
}
