package import HoldfastBase
internal import NIOCore
package import ReplicaCore
internal import Storage

/// What a signature is checked against.
package struct SignatureQuestion: Sendable {
    var signers: [ReplicaCore.ModelPolicy.Signer]
    /// When certificates must be valid, in milliseconds since 1970.
    var time: UInt64
    /// Nil for the signature in the version itself.
    var signature: [UInt8]?
    /// Files and directories that the one who asks does not care about. What the signer has ignored counts for nothing.
    var ignored: [String]
    /// Whether the caller has just compared every file with its hash in the manifest.
    var hasHashedFiles: Bool

    package init(
        signers: [ReplicaCore.ModelPolicy.Signer], time: UInt64, signature: [UInt8]? = nil, ignored: [String] = [],
        hasHashedFiles: Bool = false
    ) {
        self.signers = signers
        self.time = time
        self.signature = signature
        self.ignored = ignored
        self.hasHashedFiles = hasHashedFiles
    }
}

extension Inspection {
    /// What `model_signing` leaves out unless it is told otherwise. It leaves out `.git` too, but a setting in there makes
    /// `git status` run any program.
    private static let gitPaths = [".gitattributes", ".github", ".gitignore"]

    /// Who has signed exactly these files. It hashes them last, when all else holds, so a stranger's signature costs little.
    package func endorsement(
        _ asked: SignatureQuestion, marks: [FileMark]
    ) throws(HoldfastError) -> Result<Endorsement, SignatureFault> {
        do {
            let signature = try asked.signature ?? ownSignature()
            let bundle = try SignatureBundle(signature)
            let endorsement = try bundle.endorsement(by: asked.signers, atMilliseconds: asked.time)
            let own = SHA256.digest(of: signature)
            let ignored = asked.ignored.map(ModelPath.tidied)
            let optional = zip(manifest.files, marks).map { file, mark in
                func lies(in path: String) -> Bool { (file.path + "/").utf8.starts(with: (path + "/").utf8) }
                let isSignature = file.path == SignatureBundle.path || asked.signature != nil && file.sha256 == own
                return ignored.contains(where: lies)
                    || !mark.isCode && file.kind == .plain && (isSignature || Self.gitPaths.contains(where: lies))
            }
            let signed = try SignedFiles(bundle.payload)
            var repeats = Repeats()
            for (file, digests) in try match(signed, optional: optional) {
                if signed.shardBytes == nil, asked.hasHashedFiles { continue }
                guard try hashes(of: file, shardBytes: signed.shardBytes, &repeats) == digests else {
                    throw Self.changed(file)
                }
            }
            return .success(endorsement)
        } catch let fault as SignatureFault {
            return .failure(fault)
        } catch {
            throw HoldfastError(wrapping: error)
        }
    }

    private func ownSignature() throws -> [UInt8] {
        guard let file = manifest.files.first(where: { $0.path == SignatureBundle.path }) else {
            throw SignatureFault.missing
        }
        guard file.bytes <= InspectionLimits.wholeBytesMax else { throw SignatureFault("the signature is too long") }
        return try bytes(of: file).read(Int(file.bytes), at: 0)
    }

    /// The signed hashes of each file. No signed file may be missing, and only optional ones may be extra.
    private func match(_ signed: SignedFiles, optional: [Bool]) throws(SignatureFault) -> [(Manifest.File, [Digest])] {
        var left = signed.digests
        var matched: [(Manifest.File, [Digest])] = []
        let isSingle = optional.count { !$0 } == 1
        for (file, isOptional) in zip(manifest.files, optional) {
            var (digests, start) = ([Digest](), UInt64(0))
            repeat {
                let end = start + min(signed.shardBytes ?? .max, file.bytes - start)
                let range = signed.shardBytes == nil ? "" : ":\(start):\(end)"
                let names = ([file.path] + (isSingle && !isOptional ? ["."] : [])).map { Array(($0 + range).utf8) }
                guard let name = names.first(where: { left[$0] != nil }), let digest = left.removeValue(forKey: name)
                else { break }
                digests.append(digest)
                start = end
            } while start < file.bytes
            // An empty file has no shards.
            if digests.isEmpty, signed.shardBytes == nil || file.bytes > 0 {
                if isOptional { continue }
                throw SignatureFault("the signature does not cover '\(file.path)'")
            }
            guard start == file.bytes, signed.shardBytes != nil || digests == [file.sha256] else {
                throw Self.changed(file)
            }
            matched.append((file, digests))
        }
        if let missing = left.keys.min(by: { $0.lexicographicallyPrecedes($1) }) {
            let name = String(decoding: missing.prefix(ModelLimits.pathBytesMax), as: UTF8.self)
            throw SignatureFault("the signed file '\(name)' is missing")
        }
        return matched
    }

    /// The SHA-256 of the file, or of each of its shards. A pull goes by the manifest's hash, so that must be true too.
    private func hashes(of file: Manifest.File, shardBytes: UInt64?, _ repeats: inout Repeats) throws -> [Digest] {
        var (whole, shard, position) = (SHA256(), SHA256(), UInt64(0))
        var shards: [Digest] = []
        for chunk in manifest.chunks(of: file) {
            try repeats.count(chunk)
            var bytes = try read(chunk, of: file)
            bytes.withUnsafeReadableBytes { whole.update($0) }
            while let shardBytes, bytes.readableBytes > 0,
                let part = bytes.readSlice(
                    length: Int(min(UInt64(bytes.readableBytes), shardBytes - position % shardBytes)))
            {
                part.withUnsafeReadableBytes { shard.update($0) }
                position += UInt64(part.readableBytes)
                guard position % shardBytes == 0 || position == file.bytes else { continue }
                shards.append(shard.finish())
                shard = SHA256()
            }
        }
        guard whole.finish() == file.sha256 else { throw Self.lie("the SHA-256 of '\(file.path)'") }
        return shardBytes == nil ? [file.sha256] : shards
    }

    private static func changed(_ file: Manifest.File) -> SignatureFault {
        SignatureFault("'\(file.path)' was changed after it was signed")
    }
}

/// Limits how often the same chunks are hashed. With a borrowed signature, a manifest could name one chunk for terabytes.
struct Repeats {
    private var seen: Set<ChunkID> = []
    private var bytesLeft = InspectionLimits.repeatedBytes

    /// Throws if the chunk must not be hashed.
    mutating func count(_ chunk: Manifest.Chunk) throws(SignatureFault) {
        let bytes = Int(chunk.bytes)
        bytesLeft +=
            seen.insert(chunk.id).inserted
            ? InspectionLimits.repeatsOfChunk * bytes : -max(bytes, InspectionLimits.headBytes)
        guard bytesLeft >= 0 else { throw SignatureFault("its files repeat the same bytes too often to be checked") }
    }
}
