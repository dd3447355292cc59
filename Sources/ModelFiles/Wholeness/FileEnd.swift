internal import HoldfastBase

/// Whether a file that begins as a known format also ends as one. It reads the two ends, and no weights.
enum FileEnd {
    /// The format is not known, or does not tell.
    case unknown
    case whole
    /// With what is wrong, as the rest of a sentence.
    case cut(String)

    /// The beginning that shows the format.
    static let headBytes = 1_024

    private static let neverEmpty: Set<Substring> = [
        "tokenizer.json", "tokenizer_config.json", "vocab.json", "tokenizer.model", "generation_config.json",
    ]

    init(of file: FileBytes, head: [UInt8], named name: FileName) throws(HoldfastError) {
        guard !head.isEmpty else {
            let needsBytes =
                ["pt", "pth", "ckpt", "onnx", "h5", "keras", "npz", "sft"].contains(name.ending) || name.asksForWeights
                || Self.neverEmpty.contains(name.name)
                || name.ending == "bin" && name.name.firstRange(of: "_model") != nil
            self = needsBytes ? .cut("is empty.") : .unknown
            return
        }
        guard let (format, isWhole) = try Self.format(of: file, head, name) else {
            self = .unknown
            return
        }
        self = isWhole ? .whole : .cut("begins as \(format), but does not end as one.")
    }

    private static func format(
        of file: FileBytes, _ head: [UInt8], _ name: FileName
    ) throws(HoldfastError) -> (String, Bool)? {
        func tail(_ count: Int) throws(HoldfastError) -> [UInt8] {
            try file.read(count, at: file.count - min(file.count, UInt64(count)))
        }
        func fits(_ format: String, _ length: UInt64?) -> (String, Bool)? { length.map { (format, $0 <= file.count) } }
        if head.starts(with: [0x50, 0x4B, 3, 4]) { return ("a zip archive", endsAsZip(try tail(22 + 65_535))) }
        if head.starts(with: "GGUF".utf8) { return try isWholeGGUF(file).map { ("a GGUF file", $0) } }
        if SafetensorsHeader.begins(head), TensorTable.isSuggested(byName: name.path) || head.contains("\"dtype\"".utf8)
        {
            return ("a safetensors file", try TensorTable.ofContent(name.path, file.count, file.read).fault == nil)
        }
        if head.starts(with: "PAR1".utf8), name.ending == "parquet" {
            return ("a Parquet file", try tail(4).elementsEqual("PAR1".utf8) && file.count >= 12)
        }
        if head.dropFirst(257).starts(with: "ustar".utf8), [0, 0x20].contains(head.number(1, at: 262)) {
            return ("a tar archive", try tail(512).allSatisfy { $0 == 0 } && file.count % 512 == 0)
        }
        if head.number(8, at: 0) == 0x0A1A_0A0D_4644_4889 { return fits("an HDF5 file", length(ofHDF5: head)) }
        if head.starts(with: [0x93] + "NUMPY".utf8) { return fits("an array of NumPy", length(ofArray: head)) }
        if OldTorchFile.begins(head) { return fits("a file of PyTorch", try OldTorchFile.length(of: file)) }
        switch name.ending {
        case "pkl", "pickle", "joblib", "pt", "pth", "ckpt", "pdparams", "metadata":
            guard head.count > 2, head[0] == 0x80, (2...5).contains(head[1]), (0x28...0x98).contains(head[2]) else {
                return nil
            }
            return ("a pickle", try tail(1) == [UInt8(ascii: ".")])
        case "json":
            let bytesMax = name.name == "tokenizer.json" ? InspectionLimits.wholeBytesMax : InspectionLimits.headBytes
            if file.count <= UInt64(bytesMax) {
                let text = try file.count <= UInt64(head.count) ? head : file.read(Int(file.count), at: 0)
                if endsInsideJSON(text) { return ("JSON", false) }
            }
            guard head.lazy.filter({ $0 > 0x20 }).starts(with: "{\"".utf8) else { return nil }
            return try tail(256).last { $0 > 0x20 }.map { ("a JSON object", $0 == UInt8(ascii: "}")) }
        case "onnx": return fits("an ONNX model", try length(ofGraph: file, head))
        default: return nil
        }
    }

    /// Whether the text ends before its first object or array is closed. It is false for text that Python would not
    /// read as the beginning of JSON.
    private static func endsInsideJSON(_ text: [UInt8]) -> Bool {
        let ofWords = Array("+-.,:eE true false null NaN Infinity".utf8)
        var (depth, isInString, isEscaped) = (0, false, false)
        for byte in text {
            if isInString {
                guard byte >= 0x20 else { return false }
                isInString = isEscaped || byte != UInt8(ascii: "\"")
                isEscaped = !isEscaped && byte == UInt8(ascii: "\\")
                continue
            }
            switch byte {
            case 0x20, 0x09, 0x0A, 0x0D: break
            case UInt8(ascii: "{"), UInt8(ascii: "["): depth += 1
            case _ where depth == 0: return false
            case UInt8(ascii: "}"), UInt8(ascii: "]"):
                depth -= 1
                if depth == 0 { return false }
            case UInt8(ascii: "\""): isInString = true
            case 0x30...0x39: break
            default: if !ofWords.contains(byte) { return false }
            }
        }
        return depth > 0
    }

    /// An archive ends with the record that leads to its list of members (PKWARE, APPNOTE.TXT, 4.3.16). Readers pass over
    /// other bytes behind it. But if another record follows, this was an earlier archive of a row, or a member.
    private static func endsAsZip(_ tail: [UInt8]) -> Bool {
        guard let record = ZipDirectory.lastEndRecord(in: tail) else { return false }
        let end = record + 22 + Int(tail.number(2, at: record + 20))
        return end == tail.count || end < tail.count && tail[end] != 0x50
    }

    /// Nil for a file of a newer kind.
    private static func isWholeGGUF(_ file: FileBytes) throws(HoldfastError) -> Bool? {
        do throws(HoldfastError) {
            guard let header = try GGUFHeader.read(file: "", fileBytes: file.count, from: file.read) else { return nil }
            return header.isCut ? false : header.absence == nil ? true : nil
        } catch {
            guard error.details[TensorTable.faultDetail] != nil else { throw error }
            return false
        }
    }

    /// The superblock has the address of the end (HDF5 File Format Specification, II.A).
    private static func length(ofHDF5 head: [UInt8]) -> UInt64? {
        let version = Int(head.number(1, at: 8))
        guard version <= 3, head.number(1, at: version < 2 ? 13 : 9) == 8 else { return nil }
        return head.number(8, at: [40, 44, 28, 28][version])
    }

    /// The header reads like `{'descr': '<f4', 'fortran_order': False, 'shape': (3, 4), }` (numpy.lib.format).
    private static func length(ofArray head: [UInt8]) -> UInt64? {
        let width = head.number(1, at: 6) == 1 ? 2 : 4
        let start = UInt64(8 + width) + head.number(width, at: 8)
        let words = String(decoding: head.prefix(Int(start)).dropFirst(8 + width), as: UTF8.self).split(separator: "'")
        guard words.count == 9, words[1] == "descr", words[7] == "shape", let size = UInt64(words[3].dropFirst(2))
        else { return nil }
        let factors = words[8].split { !$0.isNumber }.map { UInt64($0) ?? .max }
        let bytes = (factors + [words[3].contains("U") ? 4 : 1]).reduce(min(size, 1 << 60)) {
            let (product, overflow) = $0.multipliedReportingOverflow(by: $1)
            return overflow ? 1 << 60 : min(product, 1 << 60)
        }
        return start + bytes
    }

    /// A model is a message of protobuf. It begins with its version, and one long field holds the graph.
    private static func length(ofGraph file: FileBytes, _ head: [UInt8]) throws(HoldfastError) -> UInt64? {
        guard head.count > 2, head[0] == 0x08, (1...32).contains(head[1]),
            [0x12, 0x1A, 0x22, 0x28, 0x32, 0x3A, 0x42].contains(head[2])
        else { return nil }
        var position: UInt64 = 0
        while position < file.count {
            var bytes = try file.read(20, at: position)[...]
            func varint() -> UInt64? {
                guard let last = bytes.prefix(9).firstIndex(where: { $0 < 0x80 }) else { return nil }
                defer { bytes = bytes[(last + 1)...] }
                return bytes[...last].reversed().reduce(0) { $0 << 7 | UInt64($1 & 0x7F) }
            }
            guard let tag = varint(), let value = varint() else { return bytes.endIndex < 20 ? .max : nil }
            guard tag & 7 == 0 || tag & 7 == 2 else { return nil }
            position += UInt64(bytes.startIndex) + (tag & 7 == 2 ? value : 0)
        }
        return position
    }
}
