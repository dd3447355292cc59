internal import Primitives
internal import HoldfastBase
internal import NIOCore
internal import ObjectStores
internal import ReplicaCore
internal import Storage
internal import Synchronization

/// Credentials that this process gets by itself, from its `CredentialOrigin`.
///
/// 1. Only the environment of this process names the origin. No request and no stored setting can.
/// 2. The process renews the credentials after half of their lifetime, and when the server refuses them. A denied
///    request starts a renewal in the background, at most once in `retryMilliseconds`.
/// 3. While a reading takes long or fails, the last credentials serve until they expire. The first failure calls `warn`.
/// 4. No error holds a secret.
/// 5. A profile keeps its first identity while the process runs. One of its two files may be missing for a moment.
final class RenewedCredentials: S3CredentialSource {
    /// How long credentials without a time are used, and the pause after a failed reading.
    private static let timelessMilliseconds = 900_000
    private static let retryMilliseconds = 10_000

    /// The identity that each profile had when it first gave credentials.
    private static let identities = Mutex<[String: String]>([:])

    /// Times are milliseconds since 1970.
    private struct Lease {
        var credentials: S3Credentials
        var renewal: Int
        var end: Int
        var hasWarned = false
        /// When the origin was last asked.
        var asked = RenewedCredentials.now
    }

    private let bucket: S3Address
    private let threads: BackupThreads
    private let warn: @Sendable (String) -> Void
    private let reading = ByteBudget(bytes: 1)
    private let isRenewing = Atomic(false)
    private let held = Mutex<Lease?>(nil)
    private let last = Mutex<(result: Result<Lease, Refusal>, readAt: NIODeadline)?>(nil)

    init(for bucket: S3Address, threads: BackupThreads, warn: @escaping @Sendable (String) -> Void) {
        (self.bucket, self.threads, self.warn) = (bucket, threads, warn)
    }

    func credentials(insteadOf refused: S3Credentials?) async throws(Refusal) -> S3Credentials {
        guard let lease = lease(insteadOf: refused) else {
            return try await renew(insteadOf: refused).get().credentials
        }
        // Keeps (3).
        if Self.now >= lease.renewal, !isRenewing.exchange(true, ordering: .relaxed) {
            Task {
                _ = await renew(insteadOf: nil)
                isRenewing.store(false, ordering: .relaxed)
            }
        }
        return lease.credentials
    }

    func doubt(_ credentials: S3Credentials) {
        held.withLock { held in
            guard let lease = held, lease.credentials == credentials else { return }
            held?.renewal = min(lease.renewal, lease.asked + Self.retryMilliseconds)
        }
    }

    private func renew(insteadOf refused: S3Credentials?) async -> Result<Lease, Refusal> {
        let asked = NIODeadline.now()
        guard (try? await reading.take(1)) != nil else { return .failure(.cancelled) }
        defer { reading.give(1) }
        // All requests that have waited for one reading share it.
        if let known = last.withLock({ $0 }), known.readAt > asked { return known.result }
        if let lease = lease(insteadOf: refused), Self.now < lease.renewal { return .success(lease) }
        var result: Result<Lease, Refusal>
        do {
            result = .success(try await read())
        } catch {
            // The other requests were not cancelled, and must not share this failure.
            guard !Task.isCancelled else { return .failure(.cancelled) }
            result = .failure(error)
            // Keeps (3).
            if var lease = lease(insteadOf: refused) {
                (lease.asked, lease.renewal) = (Self.now, min(Self.now + Self.retryMilliseconds, lease.end))
                if !exchange(&lease.hasWarned, with: true) { warn(warning(error, end: lease.end)) }
                result = .success(lease)
            }
        }
        if case .success(let lease) = result { held.withLock { $0 = lease } }
        last.withLock { [result] in $0 = (result, .now()) }
        return result
    }

    private func warning(_ failure: Refusal, end: Int) -> String {
        let expiry = end == .max ? "" : " They expire at \(WallClock.text(UInt64(clamping: end)))."
        return "This node cannot renew its credentials for the bucket \(bucket.bucket). \(failure.message) "
            + "The node goes on with the old credentials.\(expiry)"
    }

    private static var now: Int { Int(WallClock.milliseconds) }

    /// The last credentials, unless they have expired or were refused.
    private func lease(insteadOf refused: S3Credentials?) -> Lease? {
        guard let lease = held.withLock({ $0 }) else { return nil }
        return lease.credentials != refused && Self.now < lease.end ? lease : nil
    }

    private func read() async throws(Refusal) -> Lease {
        let (origin, environment) = try await threads.reading { [bucket] () throws(Refusal) in
            try CredentialOrigin.chosen(for: bucket, in: .process)  // Keeps (1).
        }
        let profile = environment.first(CredentialOrigin.profileVariable, "AWS_DEFAULT_PROFILE")?.value
        // Keeps (5).
        if let profile, let first = Self.identities.withLock({ $0[profile] }), first != origin.identity {
            throw Refusal(
                .permissionDenied,
                "The AWS profile '\(profile)' has changed from \(first) to \(origin.identity). Repair its files, or "
                    + "restart Holdfast to accept the change.")
        }
        let (credentials, expiration, source) = try await origin.issue(for: bucket, in: environment, on: threads)
        if let profile { Self.identities.withLock { $0[profile] = origin.identity } }
        let now = Self.now
        guard let expiration else {
            return Lease(credentials: credentials, renewal: now + Self.timelessMilliseconds, end: .max)
        }
        guard let end = UTCTime(rfc3339: expiration)?.milliseconds else {
            throw Refusal(
                .permissionDenied,
                "\(source) gives no credentials: 'Expiration' must be a time like 2026-12-17T09:41:30Z.")
        }
        guard end > now else {
            throw Refusal(
                .permissionDenied,
                "\(source) gives credentials that expired at \(WallClock.text(UInt64(clamping: end))). Renew them there."
            )
        }
        return Lease(credentials: credentials, renewal: now + (end - now) / 2, end: end)
    }
}
