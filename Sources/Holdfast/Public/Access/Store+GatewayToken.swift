internal import Storage

extension Store {
    /// The token with which the owner of a directory's store uses its gateway. It lies in that directory, where only
    /// the owner reads it. If there is none or it has ended, this makes one.
    package func gatewayToken(in directory: String) async throws(HoldfastError) -> Token {
        let path = directory + "/gateway.token"
        let saved = try await BackupThreads.normal.run { try PrivateFile.read(path) }
        if let token = saved.flatMap({ Token(presented: String(decoding: $0, as: UTF8.self)) }) {
            do throws(HoldfastError) {
                _ = try await acting(as: token)
                return token
            } catch {
                guard error.code == .unauthenticated else { throw error }
            }
        }
        // A token whose file is lost keeps its name.
        let token = try await createToken("owner-\(UInt32.random(in: 100_000...999_999))", role: "publisher")
        try await BackupThreads.normal.run { try PrivateFile.replace(path) { Array("\(token.text)\n".utf8) } }
        return token
    }
}
