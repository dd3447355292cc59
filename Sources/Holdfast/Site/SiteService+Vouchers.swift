internal import Certificates
internal import Logging
internal import NIOCore
internal import ReplicaCore

// The primary signs the standby's authority, so that a client with a token of the primary recognises the standby.
// A standby signs nothing for its primary. So no client shows the primary a token that belongs to the standby alone.
extension SiteService {
    private static var voucherPause: Duration { .milliseconds(100) }

    /// Signs the authority that the other site has stated in its answers.
    func vouch(for der: [UInt8]) throws(HoldfastError) -> SignedAuthority {
        let (record, keys) = (node.state.site, node.keyring.keys)
        guard record.role == .primary, let key = PublicKey(der: der), key.fingerprint == record.peer?.keys.authority
        else {
            throw HoldfastError(.unavailable, "This site knows no standby with that authority. Try again.")
        }
        let chain = try keys.chain(for: key, as: .otherSite(epoch: record.epoch)) + record.trust.inherited
        return SignedAuthority(
            issuer: keys.root.key.fingerprint, certificates: chain.prefix(Limits.siteCertificatesMax).map { Base64($0) }
        )
    }

    /// Whether the primary's newest authority has signed this site's newest one.
    var isVouched: Bool {
        let record = node.state.site
        guard let voucher = record.trust.voucher else { return false }
        return voucher.issuer == record.peer?.keys.authority && voucher.subject == node.keys.authority
    }

    /// Fetches a new voucher whenever either site has a new authority, until the task is cancelled.
    func keepVouched() async {
        while await node.sleeps(node.state.site.role == .standby ? Self.voucherPause : settings.otherPause) {
            do throws(HoldfastError) {
                try await renewVoucher()
            } catch {
                logger.log(
                    level: error.code == .incompatible ? .warning : .debug,
                    "The primary has not signed this site's authority.", metadata: ["error": "\(error.message)"])
                _ = await node.sleeps(settings.otherPause)
            }
        }
    }

    /// Does nothing if the voucher is good, or if one of the sites is about to make a new authority.
    private func renewVoucher() async throws(HoldfastError) {
        let (record, own) = (node.state.site, node.keyring.authority)
        guard node.leads, record.role == .standby, let peer = record.peer, peer.keys.authority != nil, !isVouched,
            own.fingerprint == node.keys.authority
        else { return }
        let signed = try await node.connections.router(to: peer).call(
            LinkRequests.vouch, AuthorityKey(key: Base64(own.der)), deadline: .now() + .seconds(3))
        let certificates = signed.certificates.map(\.bytes)
        // One certificate that cannot be read would make every client refuse this site's nodes.
        guard CertificateChain(certificates)?.first.key == own else {
            throw HoldfastError(.incompatible, "The primary sent certificates that are not for this site.")
        }
        // The next poll brings the primary's newest authority.
        guard signed.issuer == node.state.site.peer?.keys.authority else { return }
        try await propose(
            .vouched(SiteVoucher(subject: own.fingerprint, issuer: signed.issuer, certificates: certificates)))
    }
}
