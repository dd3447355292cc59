internal import CAge
internal import CHoldfast
package import NIOCore
package import ReplicaCore

/// An X25519 identity of the age format (https://age-encryption.org/v1). The program `age` opens what it encrypts.
///
/// Printing a key does not show its secret. Only `text` does.
package struct AgeKey: Sendable, Hashable, CustomStringConvertible, CustomReflectable {
    private static let prefix = "AGE-SECRET-KEY-"
    private static let version = "age-encryption.org/v1"
    private static let basePoint = [9] + [UInt8](repeating: 0, count: 31)
    private static let nonceBytes = 16

    private let secret: [UInt8]
    /// The public key; nil only if libcrypto has no X25519.
    private let recipient: [UInt8]?

    /// Makes a new random key.
    package init() { self.init(secret: .random(count: 32)) }

    /// Reads a file as `age-keygen` writes it. The file must hold exactly one key.
    package init(parsing text: String) throws(Refusal) {
        let lines = text.split(whereSeparator: \.isNewline).map { $0.drop(while: \.isWhitespace) }
            .filter { !$0.isEmpty && !$0.hasPrefix("#") }
        let words = lines.flatMap { $0.split(whereSeparator: \.isWhitespace) }
        guard !words.contains(where: { $0.hasPrefix(Self.prefix + "PQ-") || $0.hasPrefix("AGE-PLUGIN-") }) else {
            throw Refusal(
                .invalidArgument,
                "Holdfast does not support this kind of age key: post-quantum keys and those of plugins. Make a key "
                    + "with age-keygen, without -pq.")
        }
        guard words.count == 1, let word = words.first, word.hasPrefix(Self.prefix) else {
            throw Refusal(
                .invalidArgument, "This is not a key. Use a file with one line that begins with \(Self.prefix)1."
            )
        }
        guard let secret = Bech32.decode(word, prefix: Self.prefix), secret.count == 32 else {
            throw Refusal(
                .invalidArgument, "The key has a wrong or missing character. Compare it with your copy.")
        }
        self.init(secret: secret)
    }

    private init(secret: [UInt8]) {
        self.secret = secret
        recipient = Self.x25519(secret, Self.basePoint)
    }

    /// The secret as one line: `AGE-SECRET-KEY-1…`.
    package var text: String { Bech32.encode(secret, prefix: Self.prefix) }
    package var description: String { "an age key" }
    package var customMirror: Mirror { Mirror(self, children: []) }

    /// Another secret of 32 bytes for one purpose: HKDF-SHA-256 of this secret, without salt.
    package func derived(_ purpose: String) -> [UInt8] { HMAC.derive(from: secret, purpose: purpose) }

    /// A whole age file for this key. Each call makes a different one.
    package func encrypt(_ plain: ByteBuffer) throws(Refusal) -> ByteBuffer {
        let count = plain.readableBytes
        guard count <= StoreLimits.agePlainBytesMax else {
            throw Refusal(.invalidArgument, "An object of \(count) bytes is too large to encrypt. Cut it into parts.")
        }
        let failure = Refusal(.unavailable, "OpenSSL cannot encrypt. Check that it offers X25519 and ChaCha20.")
        let (fileKey, nonce) = ([UInt8].random(count: 16), [UInt8].random(count: Self.nonceBytes))
        let ephemeral = [UInt8].random(count: 32)
        var wrapped = [UInt8](repeating: 0, count: 32)
        guard let recipient, let share = Self.x25519(ephemeral, Self.basePoint),
            let shared = Self.x25519(ephemeral, recipient),
            cage_wrap(1, Self.wrappingKey(shared, share, recipient), fileKey, &wrapped) == 1
        else { throw failure }
        let header = "\(Self.version)\n-> X25519 \(share.bareBase64)\n\(wrapped.bareBase64)\n---"
        let start = Array("\(header) \(Self.mac(Array(header.utf8), fileKey).bareBase64)\n".utf8) + nonce

        let payloadBytes = Self.payloadBytes(plain: count)
        var sealed = ByteBufferAllocator().buffer(capacity: start.count + payloadBytes)
        sealed.writeBytes(start)
        let key = HMAC.derive(from: fileKey, salt: nonce, purpose: "payload")
        let written = sealed.writeWithUnsafeMutableBytes(minimumWritableBytes: payloadBytes) { to in
            plain.withUnsafeReadableBytes { cage_stream(1, key, $0.baseAddress, count, to.baseAddress) } == 1
                ? payloadBytes : 0
        }
        guard written == payloadBytes else { throw failure }
        return sealed
    }

    /// The content of an age file. Throws `corrupted` if the file was changed or cut, or is for another key.
    package func decrypt(_ sealed: ByteBuffer) throws(Refusal) -> ByteBuffer {
        let failure = Refusal(
            .corrupted, "An object is damaged, or was encrypted with another key. Check the key, or use another backup."
        )
        var rest = sealed
        guard let fileKey = readHeader(&rest), let nonce = rest.readBytes(length: Self.nonceBytes) else {
            throw failure
        }
        let pieceBytes = CAGE_PIECE_BYTES + CAGE_TAG_BYTES
        let count = rest.readableBytes - (rest.readableBytes + pieceBytes - 1) / pieceBytes * CAGE_TAG_BYTES
        guard count >= 0, Self.payloadBytes(plain: count) == rest.readableBytes else { throw failure }

        let key = HMAC.derive(from: fileKey, salt: nonce, purpose: "payload")
        var plain = ByteBufferAllocator().buffer(capacity: count)
        var isGenuine = false
        plain.writeWithUnsafeMutableBytes(minimumWritableBytes: count) { to in
            isGenuine = rest.withUnsafeReadableBytes { cage_stream(0, key, $0.baseAddress, count, to.baseAddress) } == 1
            return count
        }
        guard isGenuine else { throw failure }
        return plain
    }

    /// Reads past the header and returns the file key; nil unless the header is genuine and for this key.
    private func readHeader(_ rest: inout ByteBuffer) -> [UInt8]? {
        var header: [UInt8] = []
        func readLine() -> [UInt8]? {
            let room = StoreLimits.ageHeaderBytesMax - header.count
            guard let end = rest.withUnsafeReadableBytes({ $0.prefix(room).firstIndex(of: 0x0a) }),
                let line = rest.readBytes(length: end + 1)
            else { return nil }
            header += line
            return Array(line[..<end])
        }
        guard readLine() == Array(Self.version.utf8) else { return nil }
        var fileKey: [UInt8]?
        while let line = readLine() {
            if line.starts(with: "--- ".utf8) {
                guard let fileKey, let mac = [UInt8](bareBase64: line[4...]), mac.count == 32 else { return nil }
                header.removeLast(line.count + 1 - "---".count)
                return chf_same_secret(mac, Self.mac(header, fileKey), 32) == 1 ? fileKey : nil
            }
            guard line.starts(with: "-> ".utf8) else { return nil }
            // The body of a stanza ends with its first line of fewer than 64 characters.
            var body: [UInt8] = []
            while true {
                guard let part = readLine(), part.count <= 64 else { return nil }
                body += part
                if part.count < 64 { break }
            }
            if fileKey == nil, line.starts(with: "-> X25519 ".utf8) { fileKey = unwrap(body, share: line[10...]) }
        }
        return nil
    }

    private func unwrap(_ body: [UInt8], share: ArraySlice<UInt8>) -> [UInt8]? {
        var fileKey = [UInt8](repeating: 0, count: 16)
        guard let recipient, let share = [UInt8](bareBase64: share), share.count == 32,
            let wrapped = [UInt8](bareBase64: body), wrapped.count == 32, let shared = Self.x25519(secret, share),
            cage_wrap(0, Self.wrappingKey(shared, share, recipient), wrapped, &fileKey) == 1
        else { return nil }
        return fileKey
    }

    private static func payloadBytes(plain count: Int) -> Int {
        count + max((count + CAGE_PIECE_BYTES - 1) / CAGE_PIECE_BYTES, 1) * CAGE_TAG_BYTES
    }

    private static func wrappingKey(_ shared: [UInt8], _ share: [UInt8], _ recipient: [UInt8]) -> [UInt8] {
        HMAC.derive(from: shared, salt: share + recipient, purpose: version + "/X25519")
    }

    private static func mac(_ header: [UInt8], _ fileKey: [UInt8]) -> [UInt8] {
        HMAC.bytes(key: HMAC.derive(from: fileKey, purpose: "header"), header)
    }

    private static func x25519(_ secret: [UInt8], _ point: [UInt8]) -> [UInt8]? {
        var result = [UInt8](repeating: 0, count: 32)
        return cage_x25519(secret, point, &result) == 1 ? result : nil
    }
}
