/// The newest state of the keys that were written lately, so that the next write of such a key reads no row.
/// A key is named by what its rows begin with: see `RowKey.versions`.
struct KnownKeys: Sendable {
    private var states: [HashedBytes: Applier.KeyState] = [:]
    /// About how much memory the keys take.
    private var bytes = 0

    subscript(versions: [UInt8]) -> Applier.KeyState? {
        get { states[HashedBytes(versions[...])] }
        set {
            guard let newValue else { return states[HashedBytes(versions[...])] = nil }
            _ = update(versions, to: newValue)
        }
    }

    /// Sets the state of a key, and returns the one before.
    mutating func update(_ versions: [UInt8], to state: Applier.KeyState) -> Applier.KeyState? {
        let before = states.updateValue(state, forKey: HashedBytes(versions[...]))
        if before == nil { bytes += versions.count + Limits.rememberedKeyBytes }
        return before
    }

    /// Forgets all keys if they take too much memory. The rows must have everything that was written.
    mutating func trim() {
        if bytes > Limits.knownKeysBytesMax { self = KnownKeys() }
    }
}
