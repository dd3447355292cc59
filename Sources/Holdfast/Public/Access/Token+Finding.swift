internal import Certificates
internal import Glibc
internal import Storage

extension Token {
    /// The tokens of a client whose configuration has none: those of the environment, or else the one of the login that
    /// `HOLDFAST_LOGIN` names, or else those of all saved logins, with the current one first.
    public static func find() throws(HoldfastError) -> [Token] {
        if let tokens = try fromEnvironment() { return tokens }
        let logins = try Logins.read()
        if let name = Logins.variable("HOLDFAST_LOGIN") { return [try logins.named(name).token] }
        let current = logins.current
        return (logins.all.filter { $0 == current } + logins.all.filter { $0 != current }).map(\.token)
    }

    /// The tokens in `HOLDFAST_TOKEN`, or else in the file that `HOLDFAST_TOKEN_FILE` names; nil if neither is set.
    public static func fromEnvironment() throws(HoldfastError) -> [Token]? {
        if let text = Logins.variable("HOLDFAST_TOKEN") { return try list(text, from: "HOLDFAST_TOKEN") }
        guard let path = Logins.variable("HOLDFAST_TOKEN_FILE") else {
            // A job whose secret is missing must not go on with a saved login, which may be an administrator's.
            guard
                let empty = ["HOLDFAST_TOKEN", "HOLDFAST_TOKEN_FILE"].first(where: { (name: String) in
                    getenv(name) != nil
                })
            else {
                return nil
            }
            throw HoldfastError(.unauthenticated, "\(empty) is empty. Fill it, or unset it to use a saved login.")
        }
        let bytes: [UInt8]?
        do throws(FileError) {
            bytes = try PrivateFile.read(path == "-" ? "/dev/stdin" : path)
        } catch {
            throw HoldfastError(.unauthenticated, "Holdfast \(error). Check HOLDFAST_TOKEN_FILE.")
        }
        // The value is not repeated, because it may be the token itself.
        guard let bytes else {
            throw HoldfastError(.unauthenticated, "HOLDFAST_TOKEN_FILE names no file. Check the path.")
        }
        return try list(String(decoding: SavedText.utf8(bytes), as: UTF8.self), from: path)
    }

    /// Reads one or more tokens of clients, with commas or white space between them.
    ///
    /// - Parameter source: where the text comes from, for errors.
    /// - Throws: `unauthenticated`.
    public static func list(_ text: String, from source: String) throws(HoldfastError) -> [Token] {
        let words = text.split { SecretText.surroundsToken($0) || $0 == "," }
        guard let first = words.first, first.hasPrefix("hold") || first.hasPrefix(hubPrefix) else {
            throw HoldfastError(.unauthenticated, "There is no token in \(source). A token begins with 'hold_'.")
        }
        return try words.map { word throws(HoldfastError) in
            guard let token = try? Token(String(word)) else {
                throw HoldfastError(
                    .unauthenticated, "The token in \(source) has a typing error or is cut off. Copy it again.")
            }
            guard token.kind == .client else {
                throw HoldfastError(
                    .unauthenticated,
                    "The token in \(source) is only for a new \(token.kind == .join ? "node" : "site"). "
                        + "Use one that begins with 'hold_'.")
            }
            return token
        }
    }

    /// The same token for a cluster that was restored from a backup, and so has a new authority. Whoever made the
    /// certificate can learn the token's secret.
    ///
    /// - Parameter certificate: the authority's certificate, as DER.
    /// - Throws: `invalidArgument` for any other bytes.
    public func trusting(certificate: [UInt8]) throws(HoldfastError) -> Token {
        guard let certificate = Certificate(der: certificate), certificate.role == .authority else {
            throw HoldfastError(
                .invalidArgument, "This is not the certificate of a cluster. Use ca.pem from a node's directory.")
        }
        var token = self
        token.authority = certificate.key.fingerprint
        return token
    }
}
