internal import Holdfast
internal import NIOCore
internal import NIOHTTP1

/// A manifest and its blobs. They depend only on the files of a version, so every node makes the same.
///
/// People pin images by digest, so the texts here must never change.
struct OCIImage: Sendable {
    /// Something that has a digest.
    struct Part: Sendable {
        enum Content: Sendable {
            case text(ByteBuffer)
            case layer(TarLayer)
            case file(ModelFile)
        }

        let mediaType: String
        /// `sha256:` and 64 hex digits.
        let digest: String
        let content: Content

        var bytes: UInt64 {
            switch content {
            case .text(let text): UInt64(text.readableBytes)
            case .layer(let layer): layer.bytes
            case .file(let file): file.bytes
            }
        }
    }

    let manifest: Part
    /// The configuration, and then the layers.
    let blobs: [Part]

    /// An ordinary image.
    ///
    /// - Parameter hashes: the SHA-256 of each layer, in hex.
    init(layers: [TarLayer], hashes: [String]) {
        let type = "application/vnd.oci.image"
        let parts = zip(layers, hashes).map {
            Part(mediaType: "\(type).layer.v1.tar", digest: "sha256:\($1)", content: .layer($0))
        }
        self.init(
            parts, type: "\(type).manifest.v1+json", configType: "\(type).config.v1+json", settings: #""config":{}"#)
    }

    /// An image as ollama wants it: each layer is a plain file, with a role such as `model`.
    init(forOllama files: [(role: String, file: ModelFile)]) {
        let parts = files.map {
            Part(
                mediaType: "application/vnd.ollama.image.\($0.role)", digest: "sha256:\($0.file.sha256)",
                content: .file($0.file))
        }
        self.init(
            parts, type: "application/vnd.docker.distribution.manifest.v2+json",
            configType: "application/vnd.docker.container.image.v1+json", settings: #""model_format":"gguf""#)
    }

    private init(_ layers: [Part], type: String, configType: String, settings: String) {
        func part(_ mediaType: String, _ text: String) -> Part {
            let buffer = ByteBuffer(string: text)
            return Part(mediaType: mediaType, digest: "sha256:\(buffer.sha256)", content: .text(buffer))
        }
        func descriptor(_ part: Part) -> String {
            #"{"mediaType":"\#(part.mediaType)","digest":"\#(part.digest)","size":\#(part.bytes)}"#
        }
        let digests = layers.map { "\"\($0.digest)\"" }.joined(separator: ",")
        let config = part(
            configType,
            #"{"architecture":"amd64","os":"linux",\#(settings),"rootfs":{"type":"layers","diff_ids":[\#(digests)]}}"#)
        let list = layers.map(descriptor).joined(separator: ",")
        manifest = part(
            type, #"{"schemaVersion":2,"mediaType":"\#(type)","config":\#(descriptor(config)),"layers":[\#(list)]}"#)
        blobs = [config] + layers
    }

    /// Why these files cannot be an ordinary image; nil if they can.
    static func obstacle(in files: [ModelFile]) -> Refusal? {
        let whiteout = files.first { file in
            file.path.utf8.split(separator: .slash).contains { $0.starts(with: ".wh.".utf8) }
        }
        return whiteout.map {
            Refusal(
                .unprocessableEntity, code: "UNSUPPORTED",
                "This version cannot be an image, because it has '\($0.path)'. In an image, a name that begins with "
                    + "'.wh.' deletes a file. Push a version without that name.")
        }
    }
}
