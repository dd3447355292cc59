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

    /// The identity on this machine, and the one of a directory that has saved none.
    let identities: (own: FollowerPosition.Identity, unsaved: FollowerPosition.Identity)

    init(model: String, alias: String, path: String, _ options: Follower.Options) {
        var buffer = [CChar](repeating: 0, count: 256)
        gethostname(&buffer, 255)
        let host = String(decoding: buffer.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
        let names = [host, options.name ?? "", path]
        let own = Self.identity(of: names + [Self.identity(ofFolder: path)], group: options.group)
        identities = (own, Self.identity(of: names, group: options.group))
        blank = FollowerReport(
            id: own.id, name: options.name ?? host, directory: path, model: model, alias: alias,
            isLeaving: options.endsWhenReady, group: options.group)
    }

    /// The ID is a hash of the parts. The place is a hash of the group, or else of the parts too.
    private static func identity(of parts: [String], group: String?) -> FollowerPosition.Identity {
        let id = SHA256.digest(of: Array(parts.joined(separator: "\0").utf8))
        // Every reader of JSON keeps 52 bits exact.
        let place = (group.map { SHA256.digest(of: Array($0.utf8)) } ?? id).word0 >> 12
        return FollowerPosition.Identity(id: String(id.hex.prefix(32)), place: place)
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
        var lastID: String?
        for await _ in switcher.news.stream {
            if await switcher.status.fetching != nil { isKnown = true }
            if isKnown { lastID = await send(of: switcher, after: lastID, isLast: false) }
        }
        // A cancelled task would not try a second node.
        if isKnown { _ = await Task { [lastID] in await send(of: switcher, after: lastID, isLast: true) }.value }
        return nil
    }

    /// Returns the ID that the cluster has last heard. If the ID changes, the follower leaves under the old one.
    private func send(of switcher: Switcher, after lastID: String?, isLast: Bool) async -> String? {
        let (store, status) = await (switcher.store, switcher.status)
        func age(_ time: FollowerPlan.Time) -> UInt64 { (.now - switcher.began - time).nanoseconds / 1_000_000 }
        var report = blank
        (report.id, report.place) = (status.identity?.id ?? blank.id, status.identity?.place)
        report.uptimeSeconds = UInt32(clamping: age(.zero) / 1_000)
        report.servedVersion = status.current?.version
        report.servedRoot = status.isSettled ? status.current?.root : nil
        report.sinceMilliseconds = status.current?.sinceMilliseconds
        (report.preparedRoot, report.error, report.home) = (status.preparedRoot, status.error, status.home)
        (report.isLeaving, report.fetching) = (blank.isLeaving || isLast, isLast ? nil : status.fetching)
        (report.rollout, report.verdict) = (status.rollout, status.verdict?.rawValue)
        (report.behindMilliseconds, report.checkMilliseconds) = (status.behindSince.map(age), status.checkedAt.map(age))
        do {
            let brief = store.withTimeout(milliseconds: isLast ? 500 : 4_000)
            try await brief.report(report)
            if let lastID, lastID != report.id {
                var farewell = blank
                (farewell.id, farewell.isLeaving) = (lastID, true)
                try await brief.report(farewell)
            }
            return report.id
        } catch {
            store.router.logger.info("The follower could not say what it serves.", metadata: ["reason": "\(error)"])
            return lastID
        }
    }
}
