package import HoldfastBase
package import ObjectStores
internal import ReplicaCore

extension BackupLocation {
    /// A warning if one of the two URLs may contain the other.
    package static func warnings(models: String, backups: String) -> [String] {
        StoreAddress.warnings(models: models, backups: backups)
    }

    /// Takes the keys from the `AWS_*` variables of this process, and what the URL of a bucket lacks. A profile counts
    /// only without keys. If the process has credentials that it can renew, the location gets none.
    package mutating func completeFromEnvironment() throws(HoldfastError) {
        var environment = S3Environment.process
        let takesKeys =
            url.hasPrefix("s3:")
            && environment.first(CredentialOrigin.fileVariable, CredentialOrigin.commandVariable) == nil
        let (access, secret) = (environment.first("AWS_ACCESS_KEY_ID"), environment.first("AWS_SECRET_ACCESS_KEY"))
        do throws(Refusal) {
            if takesKeys, let access, let secret {
                credentials = Credentials(
                    accessKey: access.value, secretKey: secret.value,
                    sessionToken: environment.first("AWS_SESSION_TOKEN")?.value)
            } else if takesKeys, let half = access ?? secret {
                throw Refusal(
                    .invalidArgument,
                    "Only \(half.name) is set. Set both keys, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or neither.")
            } else if takesKeys, let profile = try AWSProfile(namedIn: environment) {
                environment = profile.completing(environment)
            }
            url = try environment.completing(url)
        } catch {
            throw HoldfastError(error)
        }
    }

    /// Tells the operator that the nodes will use their own credentials, and warns if `old` had keys.
    package func findings(replacing old: BackupLocation?) -> [String] {
        guard url.hasPrefix("s3:"), credentials == nil else { return [] }
        let own = "Each node takes its credentials from its own environment. So do the nodes of a second site."
        let removal = "WARNING: This command has given the cluster no AWS keys, so the stored keys are removed. "
        return [old?.credentials == nil ? own : removal + own]
    }

    /// The store for a bucket. Without credentials of the location, it gets and renews those of this process.
    ///
    /// - Parameter warn: is called when a renewal fails but the old credentials are still valid.
    package func store(
        in bucket: S3Address, threads: BackupThreads, isAwaited: Bool = false,
        warn: @escaping @Sendable (String) -> Void
    ) -> S3Store {
        let source: any S3CredentialSource =
            if let credentials {
                S3Credentials(
                    accessKey: credentials.accessKey, secretKey: credentials.secretKey,
                    sessionToken: credentials.sessionToken)
            } else {
                RenewedCredentials(for: bucket, threads: threads, warn: warn)
            }
        return S3Store(bucket, credentials: source, threads: threads.work.pool, isAwaited: isAwaited)
    }
}
