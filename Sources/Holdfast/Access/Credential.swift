internal import NIOCore
internal import ReplicaCore

/// For whom a `Store` acts. It stands before each of the store's requests, in a frame of the kind `acting` or
/// `actingBulk`; see `ActingRequests` for the node's side.
struct Credential: Sendable {
    /// What proves who the caller is.
    enum Proof {
        case token(String)
        case signature(S3Signature)
    }

    /// The longest text of a proof. A string to sign has about 150 bytes.
    private static let textBytesMax = 1_024

    /// The token that it claims to be.
    let id: TokenID?
    private var encoded = ByteBuffer()

    init(_ token: Token, address: String) { self.init(TokenID(token.id), form: 1, address, [token.text]) }

    init(_ signed: S3Signature, address: String) throws(HoldfastError) {
        let texts = [signed.accessKey, signed.scope, signed.stringToSign, signed.signature]
        guard texts.allSatisfy({ $0.utf8.count <= Self.textBytesMax }) else { throw S3Secrets.mismatch }
        self.init(S3Keys.tokenID(of: signed.accessKey), form: 2, address, texts)
    }

    private init(_ id: TokenID?, form: UInt8, _ address: String, _ texts: [String]) {
        self.id = id
        encoded.writeInteger(form)
        for text in [Sender(.stranger, address: address).address] + texts {
            encoded.writeInteger(UInt16(text.utf8.count), endianness: .little)
            encoded.writeString(text)
        }
    }

    /// The request that carries another one for this caller.
    func wrap(_ kind: FrameKind, _ body: ByteBuffer) -> (FrameKind, ByteBuffer) {
        var (wrapped, body) = (encoded, body)
        // Only a chunk brings its own timeout.
        if kind == .putChunk { body.moveReaderIndex(forwardBy: MemoryLayout<UInt32>.size) }
        wrapped.writeInteger(kind.rawValue)
        wrapped.writeBuffer(&body)
        return (kind.purpose == .bulk ? .actingBulk : .acting, wrapped)
    }

    /// Reads what `wrap` has put in front; what remains in `payload` is the inner request, without a timeout.
    static func unwrap(_ payload: inout ByteBuffer) throws(HoldfastError) -> (Proof, address: String, FrameKind) {
        let malformed = HoldfastError(.invalidArgument, "The request does not say for whom it is. Check the client.")
        func text() throws(HoldfastError) -> String {
            guard let count = payload.readInteger(endianness: .little, as: UInt16.self), count <= textBytesMax,
                let text = payload.readString(length: Int(count))
            else { throw malformed }
            return text
        }
        let form = payload.readInteger(as: UInt8.self)
        let address = try text()
        let proof: Proof
        switch form {
        case 1: proof = .token(try text())
        case 2:
            proof = .signature(
                S3Signature(accessKey: try text(), scope: try text(), stringToSign: try text(), signature: try text()))
        default: throw malformed
        }
        guard let kind = payload.readInteger(as: UInt8.self).flatMap(FrameKind.init) else { throw malformed }
        return (proof, address, kind)
    }
}
