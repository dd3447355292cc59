internal import HoldfastBase
internal import NIOCore
internal import ObjectStores
internal import Primitives
internal import ReplicaCore
internal import Storage

/// The one place from which a process gets its credentials. The settings choose it before anything is tried, so a
/// failure never leads to another identity.
indirect enum CredentialOrigin: Sendable {
    /// The result of one reading. `source` names the origin in error messages.
    typealias Issue = (credentials: S3Credentials, expiration: String?, source: String)

    case keys(S3Credentials, file: String)
    case file(String)
    case command(String, source: String, file: String? = nil)
    case container(url: String)
    /// Both have the parameters for STS.
    case webIdentity([String: String], tokenFile: String)
    case role([String: String], signer: CredentialOrigin)

    static let fileVariable = "HOLDFAST_S3_CREDENTIALS_FILE"
    static let commandVariable = "HOLDFAST_S3_CREDENTIALS_COMMAND"
    static let profileVariable = "AWS_PROFILE"
    static let tokenVariable = "AWS_WEB_IDENTITY_TOKEN_FILE"

    // MARK: The choice

    /// Holdfast's own variables come first. The rest has the order of the AWS CLI. Reads files, so it may block.
    ///
    /// - Returns: also the variables, completed by the profile.
    static func chosen(for bucket: S3Address, in environment: S3Environment) throws(Refusal) -> (Self, S3Environment) {
        switch (environment.first(fileVariable), environment.first(commandVariable)) {
        case (let file?, nil): return (.file(file.value), environment)
        case (nil, let line?): return (.command(line.value, source: "The command of \(commandVariable)"), environment)
        case (nil, nil): break
        default: throw Refusal(.invalidArgument, "Both \(fileVariable) and \(commandVariable) are set. Remove one.")
        }
        let profile = try AWSProfile(namedIn: environment)
        let completed = profile?.completing(environment) ?? environment
        let assumesRole = profile?["role_arn"] != nil && profile?["web_identity_token_file"] == nil
        if !assumesRole, environment.first(tokenVariable, "AWS_ROLE_ARN") != nil {
            guard let file = environment.first(tokenVariable), let role = environment.first("AWS_ROLE_ARN") else {
                throw Refusal(.invalidArgument, "A web identity needs both AWS_ROLE_ARN and \(tokenVariable).")
            }
            let name = environment.first("AWS_ROLE_SESSION_NAME")?.value
            return (.webIdentity(parameters(role.value, session: name), tokenFile: file.value), completed)
        }
        if let profile { return (try Self(profile, in: environment, after: []), completed) }
        if let container = try Self(containerIn: environment) { return (container, environment) }
        throw Refusal(
            .invalidArgument,
            "\(bucket) needs credentials. Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or \(profileVariable), or use "
                + "a cloud role. For SSO, set \(commandVariable) to 'aws configure export-credentials'. A node takes a "
                + "profile, a role, that command or \(fileVariable) only from its own environment, and keys only from "
                + "'backup init' or 'bucket set'.")
    }

    private init?(containerIn environment: S3Environment) throws(Refusal) {
        guard let url = environment.first(CredentialServer.containerVariable) else {
            guard let relative = environment.first("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") else { return nil }
            throw Refusal(
                .invalidArgument,
                "Holdfast asks only addresses that it is given. On ECS, set \(CredentialServer.containerVariable) to "
                    + "http://169.254.170.2$\(relative.name).")
        }
        self = .container(url: url.value)
    }

    /// - Parameter earlier: the profiles whose `source_profile` has led here.
    private init(_ profile: AWSProfile, in environment: S3Environment, after earlier: [String]) throws(Refusal) {
        func wrong(_ text: String) -> Refusal { Refusal(.invalidArgument, "The AWS profile '\(profile.name)' \(text)") }
        func file(_ kind: String) -> String { "the \(kind) file, under '\(profile.name)'" }
        let advice = "Set \(Self.commandVariable) to 'aws configure export-credentials'."
        let keys = profile.keys.credentialsFile ?? profile.keys.configFile
        // A source profile uses its keys rather than its role. So it can be its own source.
        if let role = profile["role_arn"], earlier.isEmpty || keys == nil {
            var parameters = Self.parameters(role, session: profile["role_session_name"])
            parameters["DurationSeconds"] = profile["duration_seconds"]
            if let file = profile["web_identity_token_file"] {
                self = .webIdentity(parameters, tokenFile: file)
                return
            }
            parameters["ExternalId"] = profile["external_id"]
            guard profile["mfa_serial"] == nil else { throw wrong("needs an MFA code. \(advice)") }
            guard !earlier.contains(profile.name) else { throw wrong("is in a circle of source profiles.") }
            if let name = profile["source_profile"], profile["credential_source"] == nil {
                let source = try AWSProfile(name, in: environment)
                self = .role(parameters, signer: try Self(source, in: environment, after: earlier + [profile.name]))
            } else if profile["source_profile"] == nil, profile["credential_source"] == "EcsContainer",
                let container = try Self(containerIn: environment)
            {
                self = .role(parameters, signer: container)
            } else {
                throw wrong("needs either source_profile, or credential_source = EcsContainer in a container.")
            }
        } else if ["sso_session", "sso_start_url", "login_session"].contains(where: { profile[$0] != nil }) {
            throw wrong("needs a login, which only AWS's tools can use. \(advice)")
        } else if profile["web_identity_token_file"] != nil, keys == nil || earlier.isEmpty {
            throw wrong("has web_identity_token_file, but no role_arn.")
        } else if let line = profile["credential_process"], profile.keys.credentialsFile == nil {
            let source = "The credential_process of the AWS profile '\(profile.name)'"
            self = .command(line, source: source, file: file(profile.fileOfProcess))
        } else if let keys {
            self = .keys(keys, file: file(profile.keys.credentialsFile == nil ? "config" : "credentials"))
        } else {
            throw wrong("has no credentials. Add some, or unset \(Self.profileVariable).")
        }
    }

    private static func parameters(_ role: String, session: String?) -> [String: String] {
        ["RoleArn": role, "RoleSessionName": session ?? "holdfast-\(WallClock.milliseconds)"]
    }

    /// Names the owner of the credentials. Keys and commands may change, so their file and profile name the owner.
    var identity: String {
        switch self {
        case .keys(_, let file): "keys in \(file)"
        case .file: "a file"
        case .command(_, _, let file): "a command" + (file.map { " in \($0)" } ?? "")
        case .container: "the container's role"
        case .webIdentity(let parameters, _): "the role \(parameters["RoleArn"] ?? "") through a web identity"
        case .role(let parameters, let signer): "the role \(parameters["RoleArn"] ?? "") through \(signer.identity)"
        }
    }

    // MARK: Reading

    /// Gets credentials. It reads token files each time, because their owners replace them.
    func issue(for bucket: S3Address, in environment: S3Environment, on threads: BackupThreads) async throws(Refusal)
        -> Issue
    {
        func sts(_ action: String, _ parameters: [String: String], _ signer: S3Credentials?) async throws(Refusal)
            -> Issue
        {
            let server = try await threads.reading { () throws(Refusal) in
                try CredentialServer(stsFor: bucket, in: environment)
            }
            let (credentials, expiration) = try await server.assume(action, parameters, signer: signer)
            return (credentials, expiration, server.name)
        }
        switch self {
        case .keys(let keys, _): return (keys, nil, "The AWS profile")
        case .file(let path):
            let source = "The file of \(Self.fileVariable)"
            return try await threads.reading { () throws(Refusal) in
                try Self.decode(CredentialReader(source: source).contents(of: path), from: source)
            }
        case .command(let line, let source, _):
            return try await threads.reading { () throws(Refusal) in
                try Self.decode(CredentialReader(source: source).output(of: line), from: source)
            }
        case .container(let url):
            let (server, token) = try await threads.reading { () throws(Refusal) in
                (try CredentialServer(container: url, for: bucket, in: environment), try Self.token(in: environment))
            }
            let bytes = Array(try await server.document(authorization: token).readableBytesView)
            return try Self.decode(bytes, from: server.name, isOfContainer: true)
        case .webIdentity(var parameters, let path):
            parameters["WebIdentityToken"] = try await threads.reading { () throws(Refusal) in
                try CredentialReader(source: "The web identity token in \(path)").token(in: path)
            }
            return try await sts("AssumeRoleWithWebIdentity", parameters, nil)
        case .role(let parameters, let signer):
            let signer = try await signer.issue(for: bucket, in: environment, on: threads).credentials
            return try await sts("AssumeRole", parameters, signer)
        }
    }

    /// What a container's endpoint wants in the header `Authorization`.
    private static func token(in environment: S3Environment) throws(Refusal) -> String? {
        if let file = environment.first("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE") {
            return try CredentialReader(source: "The file of \(file.name)").token(in: file.value)
        }
        guard let token = environment.first("AWS_CONTAINER_AUTHORIZATION_TOKEN") else { return nil }
        return try CredentialReader(source: token.name).token(Array(token.value.utf8))
    }

    /// The JSON of `credential_process` or of a container. A container omits `Version`, and sends `Token`.
    private struct Document: Decodable {
        enum CodingKeys: String, CodingKey {
            case version = "Version"
            case accessKey = "AccessKeyId"
            case secretKey = "SecretAccessKey"
            case sessionToken = "SessionToken"
            case token = "Token"
            case expiration = "Expiration"
        }

        var version: Int?
        var accessKey, secretKey: String
        var sessionToken, token, expiration: String?
    }

    private static func decode(_ bytes: [UInt8], from source: String, isOfContainer: Bool = false) throws(Refusal)
        -> Issue
    {
        func wrong(_ fault: String) -> Refusal {
            let form = isOfContainer ? "" : " in the form of credential_process"
            return Refusal(.permissionDenied, "\(source) gives no credentials\(form): \(fault).")
        }
        let document: Document
        do throws(JSONForm.Fault) {
            document = try JSONForm.decode(Document.self, from: ByteBuffer(bytes: SavedText.utf8(bytes)))
        } catch {
            throw wrong(error.description)
        }
        guard isOfContainer || document.version == 1 else { throw wrong("'Version' must be 1") }
        let credentials = S3Credentials(
            accessKey: document.accessKey, secretKey: document.secretKey,
            sessionToken: isOfContainer ? document.token : document.sessionToken)
        return (credentials, document.expiration, source)
    }
}

extension BackupThreads {
    /// Runs work that may block on a file or a command.
    func reading<Value: Sendable>(_ body: @escaping @Sendable () throws(Refusal) -> Value) async throws(Refusal)
        -> Value
    {
        try await work.compute { Result { () throws(Refusal) in try body() } }.get()
    }
}
