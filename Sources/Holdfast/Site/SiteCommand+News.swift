internal import Logging
internal import ReplicaCore

extension SiteCommand {
    /// What the leader writes into its log once this command is applied. Nil for the everyday work of the link.
    ///
    /// - Parameter role: what the site was before.
    func news(at role: SiteRecord.Role) -> (level: Logger.Level, sentence: String)? {
        switch self {
        case .enroll: (.notice, "An operator made a token for a new standby.")
        case .admit(_, let peer): (.notice, "The cluster at \(peer.addresses) was enrolled as the standby.")
        case .follow(let follow): (.notice, "This site is now the standby of \(follow.primary.addresses).")
        case .meet(let peer): (.notice, "The other site has other nodes or keys, and is at \(peer.addresses).")
        case .vouched: (.info, "The primary has signed this site's authority, so its tokens work here.")
        case .freeze: (.notice, "An operator asked for a switchover; writes wait until it is over.")
        case .unfreeze: (.warning, "The switchover was given up; this site stays the primary and takes writes again.")
        case .grant: (.notice, "The standby has every write and may take over.")
        case .promote: (.notice, "This site took over in a switchover and is now the primary.")
        case .force: (.warning, "This site was promoted by force and is now the primary.")
        case .fence:
            role == .primary ? (.warning, "This site stops taking writes, because another site took over.") : nil
        case .rewind(let rewind):
            (.notice, "This site undoes its writes after revision \(rewind.revision) and keeps them as orphans.")
        case .dropOrphans(let rewind): (.notice, "An operator deleted orphans up to group \(rewind).")
        case .limit(let caps):
            (
                .notice,
                "An operator limited what is kept for the standby to \(caps.bytes) bytes and \(caps.milliseconds / 1_000) s."
            )
        case .pace, .foresee, .stage, .apply, .acknowledge, .tick, .drilled, .holdForSeed, .seed, .seedStep, .seedEnd,
            .seedClear:
            nil
        }
    }
}

extension SitePeer {
    fileprivate var addresses: String { endpoints.joined(separator: ",") }
}
