internal import Primitives
internal import Holdfast

/// What a client has seen under a name that can move.
///
/// If the name means other files later, either somebody has written, or the cluster has gone back. Clients expect only
/// the first.
struct Sight: Sendable {
    let reference: ModelReference
    let root: String
    /// Nil if the name was no alias.
    private let alias: String?
    /// What the cluster said of its history at that time.
    private let home: ModelHome?

    init(of version: ModelVersion, as word: String, when home: ModelHome?) {
        (reference, root, self.home) = (version.reference, version.root, home)
        alias = version.aliases.contains(word) ? word : nil
    }

    /// Whether a failover, a recovery or a lagging node may have undone it.
    func mayBeLost(in catalog: Catalog, as caller: Store) async throws -> Bool {
        guard let present = try await catalog.home(of: reference.name, as: caller) else { return false }
        if present.mayHaveLostWrites(since: home) { return true }
        // A cluster makes no leap if all its disks are rolled back to images, and other writes raise its revision again.
        let found = try await catalog.read(as: caller) {
            try await $0.version(reference.version ?? "", of: reference.name, consistency: $1)
        }
        guard found?.root == root else { return true }
        guard let alias else { return false }
        return try await !catalog.log(of: reference.name, as: caller).contains {
            $0.alias == alias && $0.version == reference.version
        }
    }
}

extension ModelHome {
    /// Whether this answer may lack writes that an earlier one had.
    func mayHaveLostWrites(since earlier: ModelHome?) -> Bool {
        leap != earlier?.leap || isLeapDue == true || revision < earlier?.revision ?? 0
    }
}
