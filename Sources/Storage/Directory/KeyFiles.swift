internal import Primitives
package import ReplicaCore

/// The files with which a node proves who it is. Only their owner can read them. Every function blocks on the disk.
package struct KeyFiles: Sendable {
    /// The secret of the node's key and, at a first member, the hash of the first administrator's token.
    package struct Secrets: Sendable {
        package var key: [UInt8]
        package var firstToken: (id: String, secretHash: Digest)?

        package init(key: [UInt8], firstToken: (id: String, secretHash: Digest)? = nil) {
            (self.key, self.firstToken) = (key, firstToken)
        }
    }

    private let root: String

    package init(_ layout: DataLayout) { root = layout.root }

    package var key: String { root + "/node.key" }
    package var trust: String { root + "/trust" }
    /// The authority's certificate, for programs that speak HTTPS. The node never reads it.
    var authority: String { root + "/ca.pem" }
    /// The first administrator's token. The node works without this file.
    package var token: String { root + "/admin.token" }

    package func hasKey() throws(DirectoryError) -> Bool { try DataDirectory.exists(key) }

    package func readSecrets() throws(DirectoryError) -> Secrets {
        guard let values = try SealedText.read(key, kind: "key", version: 1).values("key", "token", "token-hash"),
            let secret = Hex.decode(values[0])
        else { throw Self.damaged(key) }
        return Secrets(key: secret, firstToken: Digest(hex: values[2]).map { (values[1], $0) })
    }

    package func write(_ secrets: Secrets) throws(DirectoryError) {
        let fields = [
            ("key", Hex.encode(secrets.key)), ("token", secrets.firstToken?.id ?? ""),
            ("token-hash", secrets.firstToken?.secretHash.hex ?? ""),
        ]
        try replace(key, SealedText(kind: "key", version: 1, fields: fields).bytes)
    }

    package func readTrust() throws(DirectoryError) -> Trust {
        guard let values = try SealedText.read(trust, kind: "trust", version: 1).values("record"),
            let bytes = Hex.decode(values[0]), let found = try? Trust(decoding: bytes)
        else { throw Self.damaged(trust) }
        return found
    }

    package func write(_ record: Trust, pem: String) throws(DirectoryError) {
        try replace(authority, Array(pem.utf8))
        try replace(
            trust, SealedText(kind: "trust", version: 1, fields: [("record", Hex.encode(record.encoded()))]).bytes)
    }

    package func write(token text: String) throws(DirectoryError) { try replace(token, Array((text + "\n").utf8)) }

    package static func damaged(_ path: String) -> DirectoryError {
        DirectoryError(.corrupted, "\(path) is damaged. Replace this node, or restore a backup.")
    }

    private func replace(_ path: String, _ bytes: [UInt8]) throws(DirectoryError) {
        do {
            try FileTree.replace(path, with: bytes)
        } catch {
            throw DirectoryError(error, doing: "write \(path)")
        }
    }
}
