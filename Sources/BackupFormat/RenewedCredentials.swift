internal import Primitives
internal import HoldfastBase
internal import NIOCore
internal import ObjectStores
internal import ReplicaCore
internal import Storage
internal import Synchronization

/// Credentials that a file holds or a command prints, in the form of AWS's `credential_process`.
///
/// 1. Only the environment of this process names the file or the command. No request and no stored setting can.
/// 2. They are read again when half of their time is over, and when the server refuses them.
/// 3. While a reading fails, the last credentials serve until they expire.
/// 4. No error holds anything of what was read.
final class RenewedCredentials: S3CredentialSource {
    static let fileVariable = "HOLDFAST_S3_CREDENTIALS_FILE"
    static let commandVariable = "HOLDFAST_S3_CREDENTIALS_COMMAND"
    /// How long credentials without a time are used, and the pause after a failed reading.
    private static let timelessMilliseconds = 900_000
    private static let retryMilliseconds = 10_000

    private struct Document: Decodable {
        enum CodingKeys: String, CodingKey {
            case version = "Version"
            case accessKey = "AccessKeyId"
            case secretKey = "SecretAccessKey"
            case sessionToken = "SessionToken"
            case expiration = "Expiration"
        }

        var version: Int
        var accessKey: String
        var secretKey: String
        var sessionToken: String?
        var expiration: String?
    }

    /// Times are milliseconds since 1970.
    private struct Lease {
        var credentials: S3Credentials
        var renewal: Int
        var end: Int
    }

    private let place: String
    private let threads: BackupThreads
    private let reading = ByteBudget(bytes: 1)
    private let last = Mutex<(result: Result<Lease, Refusal>, readAt: NIODeadline)?>(nil)

    /// - Parameter place: the address of the bucket, for messages.
    init(for place: String, threads: BackupThreads) { (self.place, self.threads) = (place, threads) }

    func credentials(insteadOf refused: S3Credentials?) async throws(Refusal) -> S3Credentials {
        let asked = NIODeadline.now()
        guard (try? await reading.take(1)) != nil else { throw .cancelled }
        defer { reading.give(1) }
        let known = last.withLock { $0 }
        // All requests that have waited for one reading share it.
        if let known, known.readAt > asked { return try known.result.get().credentials }
        var usable: Lease?
        if case .success(let lease)? = known?.result, lease.credentials != refused {
            if Self.now < lease.renewal { return lease.credentials }
            usable = lease
        }
        var result = await threads.work.compute { [place] in
            Result { () throws(Refusal) in try Self.read(for: place) }
        }
        // Keeps (3).
        if case .failure = result, var lease = usable, Self.now < lease.end {
            lease.renewal = min(Self.now + Self.retryMilliseconds, lease.end)
            result = .success(lease)
        }
        last.withLock { [result] in $0 = (result, .now()) }
        return try result.get().credentials
    }

    private static var now: Int { Int(WallClock.milliseconds) }

    private static func read(for place: String) throws(Refusal) -> Lease {
        let (source, bytes) = try text(for: place)
        func wrong(_ fault: String) -> Refusal {
            Refusal(.permissionDenied, "\(source) gives no credentials in the form of credential_process: \(fault).")
        }
        let document: Document
        do throws(JSONForm.Fault) {
            document = try JSONForm.decode(Document.self, from: ByteBuffer(bytes: SavedText.utf8(bytes)))
        } catch {
            throw wrong(error.description)
        }
        guard document.version == 1 else { throw wrong("'Version' must be 1") }
        let credentials = S3Credentials(
            accessKey: document.accessKey, secretKey: document.secretKey, sessionToken: document.sessionToken)
        let now = now
        guard let expiration = document.expiration else {
            return Lease(credentials: credentials, renewal: now + timelessMilliseconds, end: .max)
        }
        guard let end = UTCTime(rfc3339: expiration)?.milliseconds else {
            throw wrong("'Expiration' must be a time like 2026-12-17T09:41:30Z")
        }
        guard end > now else {
            throw Refusal(
                .permissionDenied,
                "\(source) gives credentials that expired at \(WallClock.text(UInt64(clamping: end))). Renew them there."
            )
        }
        return Lease(credentials: credentials, renewal: now + (end - now) / 2, end: end)
    }

    /// Keeps (1).
    private static func text(for place: String) throws(Refusal) -> (source: String, bytes: [UInt8]) {
        switch (S3Environment.process.first(fileVariable), S3Environment.process.first(commandVariable)) {
        case (let file?, nil):
            let source = "The file of \(fileVariable)"
            return (source, try CredentialReader(source: source).contents(of: file.value))
        case (nil, let command?):
            let source = "The command of \(commandVariable)"
            return (source, try CredentialReader(source: source).output(of: command.value))
        case (nil, nil):
            throw Refusal(
                .invalidArgument,
                "\(place) needs credentials. Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. For a profile, a role or "
                    + "SSO, set \(commandVariable) to 'aws configure export-credentials'. A node takes that variable, "
                    + "or \(fileVariable), only from its own environment.")
        default:
            throw Refusal(.invalidArgument, "Both \(fileVariable) and \(commandVariable) are set. Remove one.")
        }
    }
}
