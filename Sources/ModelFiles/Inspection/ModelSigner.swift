internal import CHoldfast
public import HoldfastBase
package import ReplicaCore
internal import Storage

/// A public key that signs models, or a certificate that such keys lead to.
public struct ModelSigner: Sendable, Hashable {
    package let stored: ReplicaCore.ModelPolicy.Signer

    /// What people call it.
    public var name: String { stored.name }
    /// The SHA-256 of the public key, in hex.
    public var keyID: String { (SignatureBundle.keyID(of: stored.der) ?? stored.id).hex }

    package init(_ stored: ReplicaCore.ModelPolicy.Signer) { self.stored = stored }

    /// Reads one `PUBLIC KEY` of an elliptic curve, or one `CERTIFICATE`. Throws `invalidArgument` for anything else.
    public init(name: String, pem: String) throws(HoldfastError) {
        let parts = pem.split(separator: "-----", omittingEmptySubsequences: false)
        guard parts.count == 5, let der = JSONForm.bytes(base64: String(parts[2].filter { !$0.isWhitespace })),
            chf_signer_kind(der, der.count) != CHF_SIGNER_NONE
        else {
            throw HoldfastError(
                .invalidArgument,
                pem.contains("PRIVATE KEY")
                    ? "The signer '\(name)' is a private key. Give its public key, which 'openssl pkey -pubout' prints."
                    : "The signer '\(name)' cannot be read. Give one ECDSA public key or one certificate, as PEM.")
        }
        stored = ReplicaCore.ModelPolicy.Signer(id: SHA256.digest(of: der), name: name, der: der)
    }

    /// Reads every block of a PEM text, such as a chain of certificates. Each is a signer of its own, and the second one
    /// is called `NAME-2`. Throws `invalidArgument` if there is none, or if one is neither a public key nor a certificate.
    public static func all(name: String, pem: String) throws(HoldfastError) -> [ModelSigner] {
        let begin = "-----BEGIN"
        let blocks = pem.split(separator: begin, omittingEmptySubsequences: false).dropFirst()
        guard blocks.count > 1 else { return [try ModelSigner(name: name, pem: pem)] }
        var signers: [ModelSigner] = []
        for block in blocks {
            let numbered = signers.isEmpty ? name : "\(name.prefix(58))-\(signers.count + 1)"
            signers.append(try ModelSigner(name: numbered, pem: begin + String(block)))
        }
        return signers
    }
}
