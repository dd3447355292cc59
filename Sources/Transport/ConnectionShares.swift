/// Says which connection gives way when clients have taken all. This is a pure value.
///
/// Credentials share the connections, and the addresses of one credential share its part. So one token cannot keep
/// another one out, even from the same address or from many.
struct ConnectionShares: Sendable {
    private struct Share: Sendable {
        var count = 0
        /// The connections of each address. No set is empty.
        var addresses: [String: Set<UInt64>] = [:]

        var ofLargestAddress: Set<UInt64> {
            addresses.max { ($0.value.count, $0.key) < ($1.value.count, $1.key) }?.value ?? []
        }
    }

    /// By the name of the credential. No share is empty.
    private var shares: [String: Share] = [:]
    private(set) var count = 0

    mutating func add(_ id: UInt64, of name: String, at address: String) {
        shares[name, default: Share()].addresses[address, default: []].insert(id)
        shares[name]?.count += 1
        count += 1
    }

    /// Does nothing for a connection that was not added.
    mutating func remove(_ id: UInt64, of name: String, at address: String) {
        guard shares[name]?.addresses[address]?.remove(id) != nil else { return }
        shares[name]?.count -= 1
        count -= 1
        if shares[name]?.addresses[address]?.isEmpty == true { shares[name]?.addresses[address] = nil }
        if shares[name]?.count == 0 { shares[name] = nil }
    }

    /// The oldest connection of whoever has more than twice as many as the newcomer would have; nil if nobody has.
    func givingWay(to name: String, at address: String) -> UInt64? {
        let own = shares[name] ?? Share()
        let largest = shares.max { ($0.value.count, $0.key) < ($1.value.count, $1.key) }?.value ?? own
        if largest.count > 2 * (own.count + 1) { return largest.ofLargestAddress.min() }
        let neighbours = own.ofLargestAddress
        return neighbours.count > 2 * ((own.addresses[address]?.count ?? 0) + 1) ? neighbours.min() : nil
    }
}
