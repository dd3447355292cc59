/// The connections that are not let in yet. Decides whose handshake begins next, and who is closed when there are too
/// many. This is a pure value.
///
/// Connections of one address, pass, stage and purpose form a group.
///
/// Invariants:
/// 1. There are at most `placesMax` connections. The largest group gives way, with its oldest connection. So a flood
///    pushes out only its own kind, and never keeps more places than another address that wants them. A group with
///    a pass counts as a quarter of its size.
/// 2. The waiting groups take turns. Three turns of four go to those with a pass, or else to addresses from which
///    somebody was let in lately.
/// 3. At most `TransportLimits.consensusHandshakesMax` handshakes are on the control loop.
struct Strangers {
    private enum Stage: Hashable {
        /// Its first TLS record has not come in full.
        case silent
        case waiting(Purpose)
        case begun(Purpose)
    }

    private struct Group: Hashable {
        var address: String
        var pass: Pass?
        var stage: Stage
    }

    private let placesMax: Int
    private var groupOf: [UInt64: Group] = [:]
    /// The connections of each group, the oldest first. No group is empty.
    private var groups: [Group: [UInt64]] = [:]
    /// The waiting groups, in the order of their turns.
    private var line: [Group] = []
    private var turns = 0
    private var onControlLoop = 0
    /// Addresses from which somebody was let in. When the newer set is full, it replaces the older one.
    private var known: (newer: Set<String>, older: Set<String>) = ([], [])

    init(placesMax: Int) { self.placesMax = max(placesMax, 1) }

    var count: Int { groupOf.count }
    var isAnybodyWaiting: Bool { !line.isEmpty }

    /// A connection was accepted; `id` is larger than any before. Returns the one to close for it. Keeps (1).
    mutating func opened(_ id: UInt64, address: String) -> UInt64? {
        add(id, to: Group(address: address, stage: .silent))
        guard count > placesMax else { return nil }
        return makeRoom { _ in true }
    }

    /// A connection has sent its first TLS record, and waits for its turn. `pass` is one that the node knows.
    mutating func spoke(_ id: UInt64, _ purpose: Purpose, pass: Pass?) {
        guard let group = remove(id) else { return }
        add(id, to: Group(address: group.address, pass: pass, stage: .waiting(purpose)))
    }

    /// The connection whose handshake begins now, and the one to close for it. Keeps (2) and (3).
    ///
    /// - Parameter hasTime: whether those with a pass, and those without one, may begin a handshake now.
    /// - Parameter isLate: whether a connection has little time left. If the oldest of a group is late, the newest goes
    ///   first. Otherwise, with too many callers, every handshake would begin just before its deadline, and none end.
    mutating func next(
        hasTime: (withPass: Bool, without: Bool) = (true, true), isLate: (UInt64) -> Bool = { _ in false }
    ) -> (id: UInt64, hasPass: Bool, closing: UInt64?)? {
        let ready = line.indices.filter { line[$0].pass == nil ? hasTime.without : hasTime.withPass }
        guard let first = ready.first else { return nil }
        turns += 1
        let favoured =
            ready.first { line[$0].pass != nil }
            ?? ready.first { known.newer.contains(line[$0].address) || known.older.contains(line[$0].address) }
        let group = line.remove(at: turns % 4 == 0 ? first : favoured ?? first)
        line.append(group)
        guard case .waiting(let purpose) = group.stage, let oldest = groups[group]?.first,
            let id = isLate(oldest) ? groups[group]?.last : oldest
        else { return nil }
        let isFull = purpose == .consensus && onControlLoop >= TransportLimits.consensusHandshakesMax
        let closing = isFull ? makeRoom { $0.stage == .begun(.consensus) } : nil
        remove(id)
        add(id, to: Group(address: group.address, pass: group.pass, stage: .begun(purpose)))
        return (id, group.pass != nil, closing)
    }

    /// A connection was let in, or has ended.
    mutating func left(_ id: UInt64, isAdmitted: Bool) {
        guard let group = remove(id), isAdmitted else { return }
        if known.newer.count >= TransportLimits.knownAddressesMax { known = ([], known.newer) }
        known.newer.insert(group.address)
    }

    private mutating func makeRoom(among isCandidate: (Group) -> Bool) -> UInt64? {
        var largest: (size: Int, oldest: UInt64)?
        for (group, ids) in groups where isCandidate(group) {
            let size = ids.count * (group.pass == nil ? 4 : 1)
            if let largest, (size, largest.oldest) < (largest.size, ids[0]) { continue }
            largest = (size, ids[0])
        }
        if let largest { remove(largest.oldest) }
        return largest?.oldest
    }

    private mutating func add(_ id: UInt64, to group: Group) {
        if case .waiting = group.stage, groups[group] == nil { line.append(group) }
        if group.stage == .begun(.consensus) { onControlLoop += 1 }
        groupOf[id] = group
        groups[group, default: []].append(id)
    }

    @discardableResult
    private mutating func remove(_ id: UInt64) -> Group? {
        guard let group = groupOf.removeValue(forKey: id), let place = groups[group]?.firstIndex(of: id) else {
            return nil
        }
        if group.stage == .begun(.consensus) { onControlLoop -= 1 }
        groups[group]?.remove(at: place)
        if groups[group]?.isEmpty == true {
            groups[group] = nil
            if case .waiting = group.stage { line.removeAll { $0 == group } }
        }
        return group
    }
}
