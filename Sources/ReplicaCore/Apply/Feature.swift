/// One number for everything that a release adds and all nodes of a cluster must agree on: commands of the log,
/// replicated rows, files of a data directory.
///
/// A cluster has one replicated feature version. It rises by a command of the log, and only when every member is known
/// to have a build that understands it (`FeatureRise`).
package enum FeatureVersion {
    /// What a cluster has until it is raised.
    package static let first: UInt32 = 1
    /// The one after `first`. Directories from before TLS have the numbers 2 and 3, so no release may use those.
    package static let fourth: UInt32 = 4
    /// Marks, holds and records of versions in the bucket, and the starts of terms.
    package static let fifth: UInt32 = 5
    /// What release 0.4.0 adds, such as the times for which the cluster keeps things.
    package static let sixth: UInt32 = 6
    /// The newest that this build knows.
    package static let known = sixth
}

/// When the replicated feature version may rise: a pure decision of the leader.
///
/// ```
///            every member states more, in the hello of its present connection
///  watching ───────────────────────────────────────────────────────────────▶ sealing: each member writes the version into
///     ▲                                                                        │      its directory, durably
///     │ applied, or given up                                                   ▼ all have
///     └─────────────────────────────────────────────────────────────────── proposed: `raiseFeatures`
/// ```
/// The seal comes first because a hello binds nobody: a node could state the version, be put back to an older build,
/// and then receive a command that it cannot apply. Once its directory is sealed, an older build refuses to open it.
package enum FeatureRise {
    /// The version that the cluster can rise to now; nil while some member is silent or knows no more than is active.
    ///
    /// - Parameter stated: the feature version that a member states; nil while it is not connected.
    package static func target(
        active: UInt32, members: Members, stated: (_ node: UInt64) -> UInt32?
    ) -> UInt32? {
        var lowest: UInt32?
        for node in members.everyone {
            guard let version = stated(node) else { return nil }
            lowest = min(lowest ?? version, version)
        }
        guard let lowest, lowest > active else { return nil }
        return lowest
    }

    /// Whether everybody who would receive the command has sealed its directory: a member that came meanwhile has not.
    package static func mayPropose(members: Members, sealed: some Collection<UInt64>) -> Bool {
        !members.voters.isEmpty && members.everyone.allSatisfy { sealed.contains($0) }
    }
}

extension DecodeError {
    /// What a replica fails with at a committed command that only a newer build can have
    /// proposed; nil for any other bytes.
    var ofNewerBuild: RowError? {
        switch self {
        case .unknownTag(what: Command.codedName, let tag), .unknownTag(what: SiteCommand.codedName, let tag):
            RowError(
                message: "the log holds a command of kind \(tag), which this build does not know; "
                    + "start this node with the release that the others run", isCorruption: false)
        case .unknownVersion(what: Envelope.codedName, let version):
            RowError(
                message: "the log holds a command in form \(version), which this build does not know; "
                    + "start this node with the release that the others run", isCorruption: false)
        default: nil
        }
    }
}
