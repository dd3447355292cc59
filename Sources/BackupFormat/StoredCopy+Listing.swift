internal import ObjectStores

extension StoredCopy {
    /// A line of a listing; nil for a name that is not ours.
    ///
    /// No backup relies on an archived object. An archived piece keeps its place in the chain: a restore then names the
    /// cause and works after a thaw, instead of ending at a gap.
    init?(_ object: StoredObject, damaged: Set<String>) {
        self.init(object.name, bytes: object.bytes, damaged: damaged)
        isArchived = object.isArchived
        if isArchived, !name.hasPrefix("feed/") { isSound = false }
    }
}
