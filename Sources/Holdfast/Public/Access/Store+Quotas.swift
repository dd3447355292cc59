internal import ReplicaCore

/// How many bytes some models may have together, and how many they have.
public struct Quota: Codable, Sendable, Hashable {
    /// One model's name, or a prefix such as `team-a/*`.
    public var models: String
    /// The limit.
    public var bytes: UInt64
    /// The size of all versions that are not deleted, even if they share their bytes. Nil unless the caller may set
    /// quotas, or may pull all of these models.
    public var usedBytes: UInt64?
    /// What unfinished pushes hold; nil as `usedBytes`.
    public var reservedBytes: UInt64?
}

extension Store {
    /// Limits the size of one model, or of all with a prefix such as `team-a/*`. A push, a copy or an undelete that does
    /// not fit throws `resourceExhausted`. Versions that exist stay.
    public func setQuota(_ bytes: UInt64, for models: String) async throws(HoldfastError) {
        try await changeQuota(bytes, for: models)
    }

    /// Removes a quota. Throws `notFound` if there is none with exactly this pattern.
    public func deleteQuota(for models: String) async throws(HoldfastError) { try await changeQuota(nil, for: models) }

    /// All quotas if the caller may set them; otherwise those on models that it may push.
    public func quotas(consistency: ReadConsistency = .linearizable) async throws(HoldfastError) -> [Quota] {
        try await router.call(SpaceRequests.quotas, Nothing(), consistency, deadline: deadline).quotas
    }

    private func changeQuota(_ bytes: UInt64?, for models: String) async throws(HoldfastError) {
        let pattern: NamePattern
        do throws(Refusal) {
            pattern = try NamePattern(models)
        } catch {
            throw HoldfastError(error)
        }
        _ = try await router.command(.quota(QuotaRecord(models: pattern, bytes: bytes)), deadline: deadline)
    }
}
