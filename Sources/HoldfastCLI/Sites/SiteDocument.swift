internal import Holdfast

/// The document of `site status --json`.
struct SiteDocument: Encodable {
    private var status: SiteStatus
    /// Only after a forced promotion.
    private var broughtBack: ReturningAccess?

    init(_ status: SiteStatus, broughtBack: ReturningAccess? = nil) {
        self.status = status
        self.broughtBack = broughtBack
    }

    private struct Window: Encodable {
        var from: String
        var below: String
        var bytesPerSecond: UInt64?

        init(_ window: LinkPace.Window) {
            from = LinkPaceText.time(window.fromMinute)
            below = LinkPaceText.time(window.belowMinute)
            bytesPerSecond = window.bytesPerSecond
        }
    }

    private enum Name: String, CodingKey {
        case role, epoch, lineage, link, revision, peerRevision, missingEntries, missingBytes, missingVersions
        case recoveryPointSeconds
        case retentionHeadroomBytes, fencing, lastDrill, peer, frozen, replaced, obstacle, paused, bytesPerSecond,
            windows, seeding, copying, broughtBack, linkFault, chunkBytes, wireBytes
    }

    func encode(to encoder: any Encoder) throws {
        var object = encoder.container(keyedBy: Name.self)
        try object.encode(status.role.rawValue, forKey: .role)
        try object.encode(status.epoch, forKey: .epoch)
        try object.encode(status.lineage, forKey: .lineage)
        try object.encode(status.link.rawValue, forKey: .link)
        try object.encode(status.revision, forKey: .revision)
        // Encoded also where they are null: the fields are always there.
        try object.encode(status.peerRevision, forKey: .peerRevision)
        try object.encode(status.missingEntries, forKey: .missingEntries)
        try object.encode(status.missingBytes, forKey: .missingBytes)
        try object.encode(status.missingVersions, forKey: .missingVersions)
        try object.encode(status.recoveryPointSeconds, forKey: .recoveryPointSeconds)
        try object.encode(status.retentionHeadroomBytes, forKey: .retentionHeadroomBytes)
        try object.encode(status.fencing, forKey: .fencing)
        try object.encode(status.lastDrill.map(DrillDocument.init), forKey: .lastDrill)
        try object.encode(status.peer, forKey: .peer)
        try object.encode(status.isFrozen, forKey: .frozen)
        try object.encode(status.isReplaced, forKey: .replaced)
        try object.encode(status.obstacle, forKey: .obstacle)
        try object.encode(status.pace.isPaused, forKey: .paused)
        try object.encode(status.rateBytesPerSecond, forKey: .bytesPerSecond)
        try object.encode(status.pace.windows.map(Window.init), forKey: .windows)
        try object.encode(status.seeding.map(Seeding.init), forKey: .seeding)
        try object.encode(status.copying, forKey: .copying)
        try object.encode(status.traffic?.chunkBytes, forKey: .chunkBytes)
        try object.encode(status.traffic?.wireBytes, forKey: .wireBytes)
        try object.encodeIfPresent(status.linkFault, forKey: .linkFault)
        try object.encodeIfPresent(broughtBack, forKey: .broughtBack)
    }

    /// How far a seed is.
    private struct Seeding: Encodable {
        var revision, rows, bytes, sameRanges, changedRanges: UInt64

        init(_ seeding: SiteStatus.Seeding) {
            (revision, rows, bytes) = (seeding.revision, seeding.rows, seeding.bytes)
            (sameRanges, changedRanges) = (seeding.sameRanges, seeding.changedRanges)
        }
    }
}

// The same for people.
extension SiteDocument {
    /// One fact a line, behind its label.
    var lines: [String] {
        guard status.role != .alone else {
            return ["This cluster has no second site. To add one, begin with: holdfast site enroll"]
        }
        let missing = status.missingVersions.joined(separator: ", ")
        let facts: [(label: String, text: String?)] = [
            ("role", role),
            ("epoch", Screen.isWide ? "\(status.epoch)" : nil),
            ("cluster ID", Screen.isWide ? status.lineage : nil),
            ("other site", status.peer.isEmpty ? "none yet" : status.peer.joined(separator: ", ")),
            ("link", link),
            ("revision", "\(status.revision) here" + (status.peerRevision.map { ", \($0) at the other site" } ?? "")),
            ("standby lacks", lack),
            (
                "filling",
                status.seeding.map { "up to revision \($0.revision); \(Units.bytes($0.bytes)) of keys so far" }
            ),
            (
                "copying",
                status.copying.map {
                    "\($0.model): \(Units.bytes($0.fetchedBytes)) of at most \(Units.bytes($0.bytes))"
                }
            ),
            ("crossed", crossed),
            ("STUCK", status.obstacle.isEmpty ? nil : status.obstacle),
            ("INCOMPLETE", missing.isEmpty ? nil : "this site may lack parts of \(missing)"),
            ("recovery point", status.role == .standby ? recoveryPoint : nil),
            ("speed limit", speedLimit),
            ("headroom", headroom),
            ("last drill", status.lastDrill.map(Self.words) ?? (status.role == .standby ? "never" : nil)),
        ]
        return facts.compactMap { label, text in
            text.map { label + String(repeating: " ", count: 16 - label.count) + $0 }
        }
    }

    private var role: String {
        if status.isReplaced { return "REPLACED by another cluster. Keep its writes with: holdfast site rejoin" }
        if status.role == .fenced { return "stopped taking writes, because the other site took over" }
        return status.role.rawValue + (status.isFrozen ? ", in a switchover" : "")
    }

    private var link: String? {
        switch status.link {
        case .none: nil
        case .connected: "connected"
        case .paused: "paused at the standby"
        case .unreachable: status.linkFault.map { "BROKEN. \($0)" } ?? "the other site does not answer"
        case .diverged: "This site has writes that the primary lacks. Type: holdfast site rejoin"
        case .reseedRequired, .seeding: "this site is being filled from the primary"
        }
    }

    private var lack: String? {
        guard let changes = status.missingEntries else { return nil }
        guard changes > 0 else { return "no changes" }
        let size = status.missingBytes.map { "about \(Units.bytes($0)) without models" } ?? "size unknown"
        return "\(Report.count(changes, "change")), \(size)"
    }

    private var crossed: String? {
        guard let traffic = status.traffic, traffic.chunkBytes > 0 else { return nil }
        return "\(Units.bytes(traffic.wireBytes)) for \(Units.bytes(traffic.chunkBytes)) of models"
    }

    private var recoveryPoint: String {
        status.recoveryPointSeconds.map { "\(Report.loss($0)) (older writes are safe here)" }
            ?? "unknown. See why: holdfast site status --why-not-promote"
    }

    private var speedLimit: String? {
        guard status.pace.bytesPerSecond != nil || !status.pace.windows.isEmpty else { return nil }
        return LinkPaceText.line(status.pace, now: status.rateBytesPerSecond)
    }

    private var headroom: String? {
        guard status.role == .primary, !status.peer.isEmpty else { return nil }
        return status.retentionHeadroomBytes.map { "\(Units.bytes($0)) more of changes can wait for the standby" }
            ?? "none: this site no longer keeps changes for the standby"
    }

    private static func words(_ drill: SiteDrillResult) -> String {
        let time = Units.time(milliseconds: drill.begunMilliseconds)
        return drill.hasPassed
            ? "passed on \(time), at revision \(drill.revision)" : "FAILED on \(time). \(drill.failure)"
    }
}
