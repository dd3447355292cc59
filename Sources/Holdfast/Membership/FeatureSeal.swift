internal import ReplicaCore
internal import Storage

/// Raises the format version of this node's directory when a leader asks: what makes its word on a feature version binding.
struct FeatureSeal: Sendable {
    let directory: DataDirectory
    /// The newest feature version that this node takes part in: what its build knows, or less where the configuration says so.
    let known: UInt32

    init(directory: DataDirectory, configuration: NodeConfiguration) {
        self.directory = directory
        known = configuration.featureVersionKnown
    }

    /// Seals the directory at `version`, durably.
    ///
    /// Throws `incompatible` for a version that this node does not know.
    func seal(_ version: UInt32) async throws(HoldfastError) {
        guard version <= known else {
            throw HoldfastError(
                .incompatible,
                "Node \(directory.identity.node) knows feature version \(known), not \(version). Upgrade it first.")
        }
        do throws(DirectoryError) {
            try await LaneThread.run("hf-seal") { [directory] () throws(DirectoryError) in
                try directory.seal(Int(version))
            }
        } catch {
            throw HoldfastError(.unavailable, error.message)
        }
    }
}

extension NodeConfiguration {
    /// The newest feature version that a node of this configuration takes part in.
    var featureVersionKnown: UInt32 {
        guard let most = featureVersionMax else { return buildFeatureVersion }
        // A directory that was sealed at such a version would pass for one of the early release.
        guard !EarlyFormat.featureVersions.contains(most) else { return FeatureVersion.first }
        return min(UInt32(clamping: most), buildFeatureVersion)
    }
}
