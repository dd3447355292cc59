package import HoldfastBase
package import ObjectStores
internal import ReplicaCore

extension BackupLocation {
    /// A warning if one of the two URLs may contain the other.
    package static func warnings(models: String, backups: String) -> [String] {
        StoreAddress.warnings(models: models, backups: backups)
    }

    /// Takes what the URL of a bucket lacks from the `AWS_*` variables of this process, and also the keys. If the
    /// process has credentials that it can renew, the location gets none.
    package mutating func completeFromEnvironment() throws(HoldfastError) {
        let environment = S3Environment.process
        do throws(Refusal) { url = try environment.completing(url) } catch { throw HoldfastError(error) }
        guard url.hasPrefix("s3:"),
            environment.first(RenewedCredentials.fileVariable, RenewedCredentials.commandVariable) == nil,
            let access = environment.first("AWS_ACCESS_KEY_ID"), let secret = environment.first("AWS_SECRET_ACCESS_KEY")
        else { return }
        credentials = Credentials(
            accessKey: access.value, secretKey: secret.value,
            sessionToken: environment.first("AWS_SESSION_TOKEN")?.value)
    }

    /// The store for a bucket. Without credentials of the location, it gets and renews those of this process.
    package func store(in bucket: S3Address, threads: BackupThreads, isAwaited: Bool = false) -> S3Store {
        let source: any S3CredentialSource =
            if let credentials {
                S3Credentials(
                    accessKey: credentials.accessKey, secretKey: credentials.secretKey,
                    sessionToken: credentials.sessionToken)
            } else {
                RenewedCredentials(for: bucket.description, threads: threads)
            }
        return S3Store(bucket, credentials: source, threads: threads.work.pool, isAwaited: isAwaited)
    }
}
