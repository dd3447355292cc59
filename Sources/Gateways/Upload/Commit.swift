internal import Primitives
internal import FoundationEssentials
internal import Holdfast
internal import NIOCore

/// What a Hub client asks to change. Its body has one JSON object on each line.
struct Commit: Sendable {
    /// A file of the new version.
    struct File: Sendable {
        var path: String
        var sha256: String
        /// A copy does not state it.
        var bytes: UInt64?
        /// Nil unless the commit brings the bytes itself.
        var content: [UInt8]?
    }

    enum Change: Sendable {
        case put(File)
        case deleteFile(String)
        case deleteFolder(String)
    }

    /// What the changes make of a version.
    struct Outcome: Sendable {
        var files: [File]
        var isUnchanged: Bool
        /// A file or folder that should be deleted, and is not there.
        var missing: String?
    }

    private(set) var message = ""
    /// The commit that the branch must point at, or its first digits.
    private(set) var parent: String?
    private(set) var changes: [Change] = []

    private struct Line: Decodable {
        struct Value: Decodable {
            var summary, description, parentCommit, path, content, encoding, oid, algo: String?
            var size: UInt64?
        }
        var key: String
        var value: Value
    }

    init(_ body: ByteBuffer) throws {
        var (rest, hasHeader) = (body, false)
        while rest.readableBytes > 0 {
            let length = rest.withUnsafeReadableBytes {
                $0.firstIndex(of: UInt8(ascii: "\n")).map { $0 + 1 } ?? $0.count
            }
            guard let text = rest.readSlice(length: length), !text.readableBytesView.allSatisfy({ $0 <= 32 }) else {
                continue
            }
            let line = try Visit.decode(Line.self, from: text)
            guard (line.key == "header") != hasHeader else { throw Self.malformed("it must begin with one header") }
            if hasHeader {
                guard changes.count < Limits.commitChangesMax else {
                    throw Refusal(
                        .payloadTooLarge, "A commit may have \(Limits.commitChangesMax) changes. Make several commits.")
                }
                changes.append(try Self.change(line))
            } else {
                hasHeader = true
                message = Self.message(line.value.summary, line.value.description)
                parent = line.value.parentCommit?.lowercased()
            }
        }
        guard hasHeader else { throw Self.malformed("it is empty") }
        if let parent, !(5...40).contains(parent.utf8.count) || !Hex.isDigits(parent) {
            throw Self.malformed("its parent is no commit ID")
        }
    }

    /// The hashes of the files that the commit names and does not bring.
    var hashes: Set<String> {
        Set(changes.compactMap { if case .put(let file) = $0, file.content == nil { file.sha256 } else { nil } })
    }

    /// Makes the changes in their order. The time grows with the files and the changes, not with their product.
    func applied(to base: [ModelFile]) -> Outcome {
        // Paths are compared as bytes: two spellings of one letter are two files.
        var files: [ArraySlice<UInt8>: (file: File, step: Int)] = [:]
        for file in base { files[ArraySlice(file.path.utf8)] = (File(path: file.path, sha256: file.sha256), -1) }
        var folders: [ArraySlice<UInt8>: Int] = [:]
        var missing: String?
        for (step, change) in changes.enumerated() {
            switch change {
            case .put(let file): files[ArraySlice(file.path.utf8)] = (file, step)
            case .deleteFile(let path) where files.removeValue(forKey: ArraySlice(path.utf8)) != nil: break
            // As at the Hub, a folder may be named without its slash.
            case .deleteFile(let path), .deleteFolder(let path):
                folders[ArraySlice(path.utf8)] = step
                if base.below(path + "/").isEmpty { missing = path }
            }
        }
        let kept = files.filter { path, entry in
            folders.isEmpty || !path.indices.contains { path[$0] == .slash && folders[path[..<$0]] ?? -1 > entry.step }
        }.map(\.value.file)
        let isUnchanged =
            kept.count == base.count
            && kept.allSatisfy { new in
                base.file(at: new.path).map { $0.sha256 == new.sha256 && $0.bytes == new.bytes ?? $0.bytes } == true
            }
        return Outcome(files: kept, isUnchanged: isUnchanged, missing: missing)
    }

    /// The message of a version. A long one is cut, because the files are uploaded by now.
    static func message(_ summary: String?, _ description: String? = nil) -> String {
        let parts = [summary ?? "", description ?? ""].filter { !$0.isEmpty }
        let text = parts.map { String($0.unicodeScalars.prefix(Limits.commitMessageBytesMax)) }.joined(
            separator: "\n\n")
        var bytes = 0
        let kept = text.unicodeScalars.prefix {
            bytes += UTF8.width($0)
            return bytes <= Limits.commitMessageBytesMax
        }
        return String(kept)
    }

    /// Throws unless a path stays within its model. The push checks the finer rules.
    static func check(path: String) throws {
        // The length comes first, because the parts take many times as much memory.
        guard path.utf8.count <= 4_096, !path.utf8.contains(0),
            !path.utf8.split(separator: .slash, omittingEmptySubsequences: false)
                .contains(where: { $0.count <= 2 && $0.allSatisfy { $0 == UInt8(ascii: ".") } })
        else {
            throw Refusal(
                .badRequest,
                "'\(String(path.unicodeScalars.prefix(200)))' is not a path within a model. It may have 4,096 bytes, "
                    + "and no part may be empty, '.' or '..'.")
        }
    }

    /// Throws for the path of a new file that would leave the model's folder on Windows. Hub clients refuse to download
    /// a model that has one.
    static func check(newPath path: String) throws {
        try check(path: path)
        let parts = path.utf8.split(omittingEmptySubsequences: false, whereSeparator: "/\\".utf8.contains)
        let hasDrive = path.utf8.first?.isLetter == true && path.utf8.dropFirst().first == UInt8(ascii: ":")
        guard hasDrive || parts[0].isEmpty || parts.contains(where: { $0.elementsEqual("..".utf8) }) else { return }
        throw Refusal(
            .unprocessableEntity,
            "'\(String(path.unicodeScalars.prefix(200)))' is not a path within a model on Windows. Use '/' between its parts, "
                + "and neither '..' nor a drive.")
    }

    private static func change(_ line: Line) throws -> Change {
        var path = line.value.path ?? ""
        if line.key == "deletedFolder", path.utf8.last == .slash { path.unicodeScalars.removeLast() }
        if line.key.hasPrefix("deleted") { try check(path: path) } else { try check(newPath: path) }
        switch line.key {
        case "deletedFile": return .deleteFile(path)
        case "deletedFolder": return .deleteFolder(path)
        case "lfsFile":
            guard line.value.algo ?? "sha256" == "sha256", let oid = line.value.oid, oid.isHash else {
                throw malformed("'\(path)' has no SHA-256")
            }
            let content: [UInt8]? = oid == ByteBuffer().sha256 && line.value.size ?? 0 == 0 ? [] : nil
            return .put(File(path: path, sha256: oid, bytes: line.value.size, content: content))
        case "file":
            let content: [UInt8]? =
                switch line.value.encoding {
                case "base64": line.value.content.flatMap { Data(base64Encoded: $0) }.map(Array.init)
                case "utf-8", nil: line.value.content.map { Array($0.utf8) }
                default: nil
                }
            guard let content else { throw malformed("'\(path)' has no content in base64") }
            return .put(
                File(
                    path: path, sha256: ByteBuffer(bytes: content).sha256, bytes: UInt64(content.count),
                    content: content))
        default: throw malformed("a line has an unknown key")
        }
    }

    private static func malformed(_ reason: String) -> Refusal { Refusal(.badRequest, "This is no commit: \(reason).") }
}

extension String {
    /// Whether it is 64 small hex digits.
    var isHash: Bool { Hex.isDigits(self, count: 64) }
}
