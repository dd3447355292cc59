internal import Foundation
internal import Holdfast

/// Files with the authorities that a user trusts now, and that of a cluster. In Python, a variable that names such a file
/// replaces the public authorities, so the cluster's alone would break every other download.
///
/// A file is named by its content and never changes, because programs in other shells may be using it.
struct AuthorityBundle {
    /// The cluster's present authority, as PEM.
    var certificate: String
    /// Its fingerprint, and then those of the cluster's earlier authorities.
    var authorities: [String]

    /// Where Debian, Red Hat, SUSE and Alpine keep the public authorities.
    private static let systemFiles = [
        "/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem",
        "/etc/ssl/cert.pem",
    ]
    /// Stands before a cluster's certificate, with the fingerprint. Readers of PEM pass over such a line.
    private static let mark = "# Holdfast authority "

    /// Writes the file for one variable, such as `SSL_CERT_FILE`, and returns its path.
    func file(for variable: String) throws(Failure) -> String {
        guard let logins = Logins.path else {
            throw .usage("There is no place for the file of authorities. Set HOME or XDG_CONFIG_HOME.")
        }
        let own = "\(Self.mark)\(authorities.first ?? "")\n\(certificate.trimmingCharacters(in: .newlines))\n"
        let bytes = Self.present(for: variable, without: Set(authorities)) + own.utf8
        let directory = URL(fileURLWithPath: logins).deletingLastPathComponent()
        let file = directory.appendingPathComponent("authorities-\(Self.name(of: bytes)).pem")
        do {
            if FileManager.default.contents(atPath: file.path) == Data(bytes) { return file.path }
            try FileManager.default.createDirectory(
                at: directory, withIntermediateDirectories: true, attributes: [.posixPermissions: 0o700])
            try Data(bytes).write(to: file, options: .atomic)
        } catch {
            throw .file("\(file.path) cannot be written. Set XDG_CONFIG_HOME to a directory that can.")
        }
        return file.path
    }

    /// What the programs that read this variable trust now. It leaves out these authorities: a removed node can still
    /// sign for an earlier one.
    private static func present(for variable: String, without ours: Set<String>) -> [UInt8] {
        let order = ["AWS_CA_BUNDLE", "REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE", "SSL_CERT_FILE"].drop { $0 != variable }
        let environment = ProcessInfo.processInfo.environment.filter { !$0.value.isEmpty }
        var content: Data?
        for name in order where content == nil {
            guard let path = environment[name] else { continue }
            content = FileManager.default.contents(atPath: path)
            if content == nil, name == variable {
                StandardError.line("WARNING: \(name) names no file that can be read, so its authorities are left out.")
            }
        }
        content = content ?? systemFiles.lazy.compactMap { FileManager.default.contents(atPath: $0) }.first
        var kept: [UInt8] = []
        var isOurs = false
        for line in Array(content ?? Data()).split(separator: UInt8(ascii: "\n")) {
            if line.starts(with: mark.utf8) {
                isOurs = ours.contains(String(decoding: line.dropFirst(mark.utf8.count), as: UTF8.self))
            }
            if !isOurs { kept += line + [UInt8(ascii: "\n")] }
            if line.starts(with: "-----END ".utf8) { isOurs = false }
        }
        return kept
    }

    /// FNV-1a. It only keeps one user's files apart.
    private static func name(of bytes: [UInt8]) -> String {
        String(bytes.reduce(UInt64(0xCBF2_9CE4_8422_2325)) { ($0 ^ UInt64($1)) &* 0x100_0000_01B3 }, radix: 16)
    }
}
