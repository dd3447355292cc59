package import ReplicaCore

/// Where a bucket's credentials come from. It is asked before each request.
package protocol S3CredentialSource: Sendable {
    /// The credentials to use now.
    ///
    /// - Parameter refused: those that the server has just refused. A source that can, gets others.
    func credentials(insteadOf refused: S3Credentials?) async throws(Refusal) -> S3Credentials

    /// The server has denied a request. These credentials may be sound, or their session may have been revoked.
    func doubt(_ credentials: S3Credentials)
}

/// What proves to an S3 server who asks. Printing it shows none of its parts.
package struct S3Credentials: Codable, Sendable, Hashable, CustomStringConvertible, CustomReflectable {
    package var accessKey: String
    package var secretKey: String
    package var sessionToken: String?

    package init(accessKey: String, secretKey: String, sessionToken: String? = nil) {
        self.accessKey = accessKey
        self.secretKey = secretKey
        self.sessionToken = sessionToken
    }

    package var description: String { "S3 credentials" }
    package var customMirror: Mirror { Mirror(self, children: []) }

    /// Throws unless the parts that are sent can stand in a header.
    func requireFitForHeaders() throws(Refusal) {
        guard (accessKey + (sessionToken ?? "")).utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7f }) else {
            throw Refusal(.permissionDenied, "The S3 credentials have a space or an odd character. Copy them again.")
        }
    }
}

extension S3Credentials: S3CredentialSource {
    package func credentials(insteadOf refused: S3Credentials?) -> S3Credentials { self }
    package func doubt(_ credentials: S3Credentials) {}
}
