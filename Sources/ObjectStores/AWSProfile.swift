internal import Primitives
package import ReplicaCore
internal import Storage

/// A profile in AWS's shared files, `~/.aws/credentials` and `~/.aws/config`. No error repeats one of its values.
package struct AWSProfile: Sendable {
    private typealias Section = [String: String]

    package let name: String
    /// The keys in each file. AWS ranks `credential_process` between the two.
    package let keys: (credentialsFile: S3Credentials?, configFile: S3Credentials?)
    /// The file from which `credential_process` comes: "credentials" or "config".
    package let fileOfProcess: String
    private let values: Section
    /// The section that `services` names. Its settings are called like `s3.endpoint_url`.
    private let services: Section

    /// The profile that the variables name; nil if they name none.
    package init?(namedIn environment: S3Environment) throws(Refusal) {
        guard let name = environment.first("AWS_PROFILE", "AWS_DEFAULT_PROFILE") else { return nil }
        try self.init(name.value, in: environment)
    }

    /// Reads both files, so it may block. Throws if neither has the profile.
    package init(_ name: String, in environment: S3Environment) throws(Refusal) {
        let (secretsPath, all) = try Self.file("credentials", or: "AWS_SHARED_CREDENTIALS_FILE", in: environment)
        let (configPath, configs) = try Self.file("config", or: "AWS_CONFIG_FILE", in: environment)
        let secrets = all[name]
        guard
            let config = configs["profile \(name)"] ?? (name == "default" ? configs[name] : nil)
                ?? secrets.map({ _ in [:] })
        else {
            throw Refusal(
                .invalidArgument,
                "There is no AWS profile '\(name)'. It must be [\(name)] in \(secretsPath), or [profile \(name)] in "
                    + "\(configPath).")
        }
        self.name = name
        keys = (try Self.keys(in: secrets ?? [:], of: name), try Self.keys(in: config, of: name))
        fileOfProcess = secrets?["credential_process"] == nil ? "config" : "credentials"
        values = config.merging(secrets ?? [:]) { $1 }
        services = values["services"].flatMap { configs["services \($0)"] }?.filter { !$1.isEmpty } ?? [:]
        // Without such a setting, the profile would mean another identity.
        for setting in ["role_arn", "web_identity_token_file", "credential_process"] where values[setting] == "" {
            throw Refusal(
                .invalidArgument, "In the AWS profile '\(name)', \(setting) is empty. Fill it in, or remove it.")
        }
    }

    /// A setting; nil if it is missing or empty.
    package subscript(setting: String) -> String? { values[setting].flatMap { $0.isEmpty ? nil : $0 } }

    /// The variables, with this profile's region, endpoints and authority in place of those that are not set.
    package func completing(_ environment: S3Environment) -> S3Environment {
        var defaults = [
            "AWS_DEFAULT_REGION": self["region"], "AWS_CA_BUNDLE": self["ca_bundle"],
            "AWS_ENDPOINT_URL": self["endpoint_url"],
            "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS": self["ignore_configured_endpoint_urls"],
        ].compactMapValues(\.self)
        if environment.first("AWS_ENDPOINT_URL") == nil {
            defaults["AWS_ENDPOINT_URL_S3"] = services["s3.endpoint_url"]
            defaults["AWS_ENDPOINT_URL_STS"] = services["sts.endpoint_url"]
        }
        return S3Environment { [defaults] in environment.first($0)?.value ?? defaults[$0] }
    }

    private static func keys(in section: Section, of name: String) throws(Refusal) -> S3Credentials? {
        let section = section.filter { !$1.isEmpty }
        switch (section["aws_access_key_id"], section["aws_secret_access_key"]) {
        case (let access?, let secret?):
            return S3Credentials(accessKey: access, secretKey: secret, sessionToken: section["aws_session_token"])
        case (nil, nil): return nil
        default:
            throw Refusal(
                .invalidArgument, "The AWS profile '\(name)' needs both aws_access_key_id and aws_secret_access_key.")
        }
    }

    /// Reads a file of `~/.aws`, which may be missing, or the one that a variable names, which must exist.
    private static func file(_ name: String, or variable: String, in environment: S3Environment) throws(Refusal)
        -> (path: String, sections: [String: Section])
    {
        let named = environment.first(variable)?.value
        let path = named ?? "\(environment.first("HOME")?.value ?? "")/.aws/\(name)"
        let bytes: [UInt8]?
        do {
            bytes = try PrivateFile.read(path)
        } catch {
            throw Refusal(.permissionDenied, "Holdfast \(error). Correct that, or unset AWS_PROFILE.")
        }
        guard bytes != nil || named == nil else {
            throw Refusal(.invalidArgument, "\(variable) names \(path), which does not exist.")
        }
        return (path, try sections(in: bytes ?? [], of: path))
    }

    /// The sections by their titles.
    private static func sections(in bytes: [UInt8], of path: String) throws(Refusal) -> [String: Section] {
        var (sections, title, seen) = ([String: Section](), "", Set<String>())
        // A setting without a value, whose own settings follow with more indentation.
        var outer: (name: String, depth: Int)?
        let lines = String(decoding: SavedText.utf8(bytes), as: UTF8.self)
            .split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
        for (number, line) in zip(1..., lines) {
            let (text, depth) = (trimmed(line), line.prefix(while: \.isWhitespace).count)
            guard let first = text.first, first != "#", first != ";" else { continue }
            if first == "[", let end = text.firstIndex(of: "]") {
                let words = text[..<end].dropFirst().split { $0.isWhitespace || $0 == "\"" || $0 == "'" }
                (title, outer, seen) = (words.joined(separator: " "), nil, [])
                sections[title] = sections[title] ?? [:]
                continue
            }
            guard first != "[", let sign = text.firstIndex(where: { $0 == "=" || $0 == ":" }) else {
                throw Refusal(.invalidArgument, "Line \(number) of \(path) is neither [SECTION] nor NAME = VALUE.")
            }
            var (name, value) = (trimmed(text[..<sign]).lowercased(), trimmed(text[sign...].dropFirst()))
            if name != "credential_process" { value = withoutComment(value) }
            if let outer, depth > outer.depth {
                name = "\(outer.name).\(name)"
            } else {
                outer = value.isEmpty ? (name, depth) : nil
            }
            guard seen.insert(name).inserted else {
                throw Refusal(.invalidArgument, "Line \(number) of \(path) repeats a setting. Is a [SECTION] missing?")
            }
            sections[title, default: [:]][name] = String(value)
        }
        return sections
    }

    /// A comment begins with `#` or `;` after white space. The value itself may begin with one, as a password does.
    private static func withoutComment(_ value: Substring) -> Substring {
        let comment = value.split(whereSeparator: \.isWhitespace).first { word in
            (word.first == "#" || word.first == ";") && (word.startIndex > value.startIndex || word.count == 1)
        }
        return comment.map { trimmed(value[..<$0.startIndex]) } ?? value
    }

    private static func trimmed(_ text: Substring) -> Substring {
        var text = text.drop(while: \.isWhitespace)
        while text.last?.isWhitespace == true { text.removeLast() }
        return text
    }
}
