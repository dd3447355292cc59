internal import ReplicaCore
internal import Storage

/// All that a client needs to use a cluster: a secret that proves who the client is, and the hash by which it knows
/// the cluster.
///
/// ```swift
/// var configuration = NodeConfiguration(.client(endpoints: ["10.0.0.1:7001"]))
/// configuration.tokens = [try Token(text)]
/// ```
///
/// Printing a token shows only its ID. Only `text` and `hubText` have the secret.
public struct Token: Sendable, Hashable, CustomStringConvertible, CustomReflectable {
    /// What a token is for. The raw value is the start of its text.
    public enum Kind: String, Sendable, CaseIterable {
        /// A person or a program sends requests.
        case client = "hold_"
        /// A new node joins the cluster.
        case join = "holdj_"
        /// A second site begins to follow.
        case enrolment = "holds_"
    }

    /// What the token is for.
    public let kind: Kind
    /// Eight letters and digits that name the token in lists and in the audit trail. The ID is no secret.
    public let id: String
    /// The SHA-256 of the public key of the cluster's authority.
    var authority: Digest
    private let secret: String

    /// llama.cpp drops a token unless it is `hf_` and then letters and digits.
    static let hubPrefix = "hf_hold"
    private static let idDigits = 8
    /// 62⁴³ is the first power above 2²⁵⁶, and 62⁶ the first above 2³².
    private static let digestDigits = 43
    private static let checksumDigits = 6

    /// Reads a token, as `text` or `hubText` has it. White space around it does not matter.
    ///
    /// - Throws: `unauthenticated` if the text is no token or has a typing error. The error never repeats the text.
    public init(_ text: String) throws(HoldfastError) {
        let words = text.split(whereSeparator: SecretText.surroundsToken)
        let first = words.first.map {
            $0.hasPrefix(Self.hubPrefix) ? Kind.client.rawValue + $0.dropFirst(Self.hubPrefix.count) : String($0)
        }
        guard let word = first, let kind = Kind.allCases.first(where: { word.hasPrefix($0.rawValue) }) else {
            throw HoldfastError(.unauthenticated, "This is no token of Holdfast. A token begins with 'hold'.")
        }
        let digits = Array(word.utf8.dropFirst(kind.rawValue.utf8.count))
        let secretEnd = Self.idDigits + Self.digestDigits
        guard words.count == 1, digits.count == secretEnd + Self.digestDigits + Self.checksumDigits,
            digits.allSatisfy(Base62.digits.contains),
            word.suffix(Self.checksumDigits) == Self.checksum(of: word.dropLast(Self.checksumDigits)),
            let authority = Self.digest(digits[secretEnd...].prefix(Self.digestDigits))
        else {
            throw HoldfastError(.unauthenticated, "The token has a typing error or is cut off. Copy it again.")
        }
        self.kind = kind
        self.authority = authority
        id = String(decoding: digits[..<Self.idDigits], as: UTF8.self)
        secret = String(decoding: digits[Self.idDigits..<secretEnd], as: UTF8.self)
    }

    /// Reads what a caller has sent as its credential; nil unless that is a whole token of Holdfast, in either spelling.
    public init?(presented text: String) {
        guard let token = try? Token(text) else { return nil }
        self = token
    }

    /// Makes a token with a random ID and secret.
    init(_ kind: Kind, authority: Digest) {
        self.init(kind, authority: authority, seed: (0..<Digest.byteCount).map { _ in .random(in: 0...255) })
    }

    /// Derives ID and secret from `seed`, which must be a secret of at least 256 random bits.
    init(_ kind: Kind, authority: Digest, seed: [UInt8]) {
        func derive(_ part: String) -> String {
            Self.text(of: SHA256.digest(of: Array("holdfast token \(part):".utf8) + seed))
        }
        self.kind = kind
        self.authority = authority
        id = String(derive("id").suffix(Self.idDigits))
        secret = derive("secret")
    }

    /// The whole token, with its secret.
    public var text: String {
        let body = kind.rawValue + id + secret + Self.text(of: authority)
        return body + Self.checksum(of: body)
    }

    /// The whole token as `hf_hold…`, for programs that accept only what looks like a token of the Hugging Face Hub. It
    /// works wherever `text` does. Only a client's token has this second spelling; for another kind this is `text`.
    public var hubText: String { kind == .client ? Self.hubPrefix + text.dropFirst(kind.rawValue.count) : text }

    /// What a cluster stores: the SHA-256 of the secret's 43 characters.
    var secretHash: Digest { SHA256.digest(of: Array(secret.utf8)) }

    /// The start of the token, without its secret.
    public var description: String { "\(kind.rawValue)\(id)…" }

    /// Keeps the secret from `dump` and from debuggers.
    public var customMirror: Mirror { Mirror(self, children: ["kind": kind, "id": id]) }

    private static func text(of digest: Digest) -> String { Base62.encode(digest.bytes, width: digestDigits) }

    private static func digest(_ digits: ArraySlice<UInt8>) -> Digest? {
        Base62.decode(digits, byteCount: Digest.byteCount).flatMap { Digest($0) }
    }

    /// The CRC32 of zlib, which every scanner for leaked secrets has at hand.
    private static func checksum(of body: some StringProtocol) -> String {
        var sum = UInt32.max
        for byte in body.utf8 {
            sum ^= UInt32(byte)
            for _ in 0..<8 { sum = sum >> 1 ^ (sum & 1) &* 0xEDB8_8320 }
        }
        return Base62.encode(withUnsafeBytes(of: (~sum).bigEndian) { Array($0) }, width: checksumDigits)
    }
}

/// Big-endian numbers in letters and digits, so that a double click selects a whole token.
private enum Base62 {
    static let digits = Array("0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz".utf8)

    static func encode(_ bytes: [UInt8], width: Int) -> String {
        var number = bytes
        var text: [UInt8] = []
        for _ in 0..<width {
            var rest = 0
            for place in number.indices {
                let value = rest << 8 | Int(number[place])
                (number[place], rest) = (UInt8(value / 62), value % 62)
            }
            text.append(digits[rest])
        }
        return String(decoding: text.reversed(), as: UTF8.self)
    }

    /// Nil if the text has other characters, or if the number needs more bytes.
    static func decode(_ text: ArraySlice<UInt8>, byteCount: Int) -> [UInt8]? {
        var number = [UInt8](repeating: 0, count: byteCount)
        for character in text {
            guard var carry = digits.firstIndex(of: character) else { return nil }
            for place in number.indices.reversed() {
                carry += Int(number[place]) * 62
                number[place] = UInt8(carry & 255)
                carry >>= 8
            }
            guard carry == 0 else { return nil }
        }
        return number
    }
}
