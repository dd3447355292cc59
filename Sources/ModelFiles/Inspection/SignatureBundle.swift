internal import CHoldfast
internal import HoldfastBase
internal import ReplicaCore
internal import Storage

/// Why a signature does not count, as a part of a sentence.
package struct SignatureFault: Error, Hashable, CustomStringConvertible {
    package static let missing = SignatureFault("it has no file '\(SignatureBundle.path)'")

    package let reason: String

    /// Whether the cause is a certificate that has ended.
    package let isExpiry: Bool

    package var description: String { reason }

    init(_ reason: String, isExpiry: Bool = false) { (self.reason, self.isExpiry) = (reason, isExpiry) }
}

/// An OpenSSF model signature, as `model_signing` writes it: a Sigstore bundle around a DSSE envelope.
package struct SignatureBundle {
    /// Where a version keeps its signature.
    package static let path = "model.sig"
    private static let payloadType = "application/vnd.in-toto+json"

    /// What was signed. Nobody reads it before `endorsement` has passed.
    private(set) var payload: [UInt8] = []
    private var signature: [UInt8] = []
    /// The signer's certificate comes first.
    private var certificates: [[UInt8]] = []

    init(_ bytes: [UInt8]) throws(SignatureFault) {
        var (type, isKeyless) = ("", false)
        try JSONScanner.fields(of: bytes) { (path, scanner) throws(JSONFault) in
            switch path {
            case "/dsseEnvelope/payloadType": type = try scanner.string()
            case "/dsseEnvelope/payload": payload = try scanner.base64()
            case "/dsseEnvelope/signatures/sig" where signature.isEmpty: signature = try scanner.base64()
            case "/verificationMaterial/x509CertificateChain/certificates/rawBytes":
                let der = try scanner.base64()
                guard certificates.count < InspectionLimits.certificatesMax,
                    der.count <= ReplicaCore.ModelPolicy.signerBytesMax,
                    chf_signer_kind(der, der.count) == CHF_SIGNER_CERTIFICATE
                else { throw scanner.fault("has too many certificates, or a damaged one") }
                certificates.append(der)
            default:
                isKeyless = isKeyless || path == "/verificationMaterial/certificate/rawBytes"
                try scanner.skipValue()
            }
        }
        guard type == Self.payloadType else { throw SignatureFault("the signature is not an OpenSSF model signature") }
        guard !isKeyless else {
            throw SignatureFault("the signature comes from Sigstore's public service, not from a key or a certificate")
        }
    }

    /// Which of the signers made this signature. Certificates must be valid at this time.
    func endorsement(
        by signers: [ReplicaCore.ModelPolicy.Signer], atMilliseconds time: UInt64
    ) throws(SignatureFault) -> Endorsement {
        let message =
            Array("DSSEv1 \(Self.payloadType.utf8.count) \(Self.payloadType) \(payload.count) ".utf8) + payload
        func isMade(by der: [UInt8]) -> Bool {
            chf_signer_verify(der, der.count, message, message.count, signature, signature.count) == 1
        }
        guard certificates.first.map(isMade) ?? true else {
            throw SignatureFault("the signature was changed, or made by model_signing 0.2")
        }
        let chain = Array(certificates.joined())
        var untrusted = SignatureFault("the signature was not made with a trusted key")
        let found = signers.filter { signer in
            // A client has written the ID. With that of another signer, its own key would sign for that one.
            guard signer.id == SHA256.digest(of: signer.der) else { return false }
            if chf_signer_kind(signer.der, signer.der.count) == CHF_SIGNER_KEY { return isMade(by: signer.der) }
            guard !chain.isEmpty else { return false }
            let fault = chf_signer_chain_fault(signer.der, signer.der.count, chain, chain.count, Int64(time / 1_000))
            // Of several authorities, the one that vouches for an ended certificate has the reason that helps.
            if let words = fault.map({ String(cString: $0) }), !untrusted.isExpiry {
                // The words are OpenSSL's.
                untrusted = SignatureFault(
                    "the signature's certificate is not trusted (\(words))",
                    isExpiry: words == "certificate has expired")
            }
            return fault == nil
        }
        guard !found.isEmpty else { throw untrusted }
        var keys: [Digest] = []
        for der in certificates + found.map(\.der) {
            guard let key = Self.keyID(of: der) else { throw SignatureFault("a key of the signature is damaged") }
            if !keys.contains(key) { keys.append(key) }
        }
        return Endorsement(signers: found.map(\.id), keys: keys)
    }

    /// The SHA-256 of a public key, or of the key in a certificate.
    static func keyID(of der: [UInt8]) -> Digest? {
        var bytes = [UInt8](repeating: 0, count: Digest.byteCount)
        guard chf_signer_key_id(der, der.count, &bytes) == 1 else { return nil }
        return bytes.withUnsafeBytes { Digest($0) }
    }
}

/// The list of files and hashes that a signature covers: an in-toto statement.
struct SignedFiles {
    /// The SHA-256 of each file by the bytes of its path, or of each shard by `PATH:START:END`. A model that is one file
    /// has the path `.`.
    private(set) var digests: [[UInt8]: Digest] = [:]
    /// The length of a shard; nil if whole files were hashed.
    private(set) var shardBytes: UInt64?

    init(_ payload: [UInt8]) throws(SignatureFault) {
        var texts: [String: [String]] = [:]
        try JSONScanner.fields(of: payload) { (path, scanner) throws(JSONFault) in
            if scanner.next == UInt8(ascii: "\"") { return texts[path, default: []].append(try scanner.string()) }
            let start = scanner.position
            try scanner.skipValue()
            texts[path] = [String(decoding: payload[start..<scanner.position], as: UTF8.self)]
        }
        guard texts["/predicateType"] == ["https://model_signing/signature/v1.0"] else {
            throw SignatureFault("the signature is not a model signature of version 1.0")
        }
        let damaged = SignatureFault("the signature's list of files is damaged")
        let method = texts["/predicate/serialization/method"]
        if method == ["shards"] {
            shardBytes = texts["/predicate/serialization/shard_size"]?.first.flatMap(Double.init).flatMap(
                UInt64.init(exactly:))
        }
        guard method == ["files"] || shardBytes ?? 0 > 0, let names = texts["/predicate/resources/name"],
            let hashes = texts["/predicate/resources/digest"], let algorithms = texts["/predicate/resources/algorithm"],
            hashes.count == names.count, algorithms.count == names.count
        else { throw damaged }
        if let other = algorithms.first(where: { $0 != "sha256" && !$0.hasPrefix("sha256-sharded-") }) {
            throw SignatureFault("the signature uses the hash \(other.prefix(32)), and Holdfast knows only SHA-256")
        }
        var all: [UInt8] = []
        for (name, hex) in zip(names, hashes) {
            guard let digest = Digest(hex: hex), digests.updateValue(digest, forKey: Array(name.utf8)) == nil else {
                throw damaged
            }
            all += digest.bytes
        }
        guard texts["/subject/digest/sha256"] == [SHA256.digest(of: all).hex] else { throw damaged }
    }
}

extension JSONScanner {
    fileprivate typealias Field = (_ path: String, _ scanner: inout JSONScanner) throws(JSONFault) -> Void

    /// Has `field` read every value that is no object or array. The elements of an array share one path.
    fileprivate static func fields(of bytes: [UInt8], _ field: Field) throws(SignatureFault) {
        var scanner = JSONScanner(bytes)
        do throws(JSONFault) {
            try scanner.walk("", field)
            scanner.skipSpace()
            guard scanner.next == nil else { throw scanner.fault("has bytes after its end") }
        } catch {
            throw SignatureFault("the signature is damaged: its JSON \(error.reason)")
        }
    }

    private mutating func walk(_ path: String, _ field: Field) throws(JSONFault) {
        guard path.utf8.count <= 256 else { throw fault("has a key that is too long") }
        skipSpace()
        switch next {
        case UInt8(ascii: "{"): try object { (key, inner) throws(JSONFault) in try inner.walk("\(path)/\(key)", field) }
        case UInt8(ascii: "["): try array { (inner) throws(JSONFault) in try inner.walk(path, field) }
        default: try field(path, &self)
        }
    }

    fileprivate mutating func base64() throws(JSONFault) -> [UInt8] {
        guard let bytes = JSONForm.bytes(base64: try string()) else { throw fault("has a value that is not base64") }
        return bytes
    }
}
