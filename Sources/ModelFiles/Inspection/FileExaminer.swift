internal import CHoldfast
internal import HoldfastBase
internal import ReplicaCore

/// Finds out what a file is, by its bytes (`Docs/Design/Models.md`).
///
/// Invariants: (1) a file that is two things at once gets the more dangerous mark; (2) a name never makes a file look
/// safer; (3) a file that would cost too much is `unchecked`, which counts as code.
final class FileExaminer {
    /// Bytes that may still be examined in this version.
    var work = InspectionLimits.workBytes
    private var fileWork = 0

    /// What the file is. Throws only if its bytes cannot be read.
    func mark(of file: FileBytes, named path: String) throws(HoldfastError) -> FileMark {
        fileWork = InspectionLimits.fileWorkBytes
        return try mark(of: counted(file), named: path, depth: 0)
    }

    /// What a file holds that is named as safetensors or GGUF. Throws `invalidArgument` if it is something else.
    func table(of file: FileBytes, named path: String) throws(HoldfastError) -> TensorTable {
        fileWork = InspectionLimits.fileWorkBytes
        return try TensorTable(path: path, fileBytes: file.count, from: counted(file).read)
    }

    private func mark(of file: FileBytes, named path: String, depth: Int) throws(HoldfastError) -> FileMark {
        do throws(HoldfastError) {
            if try PickleWalk.isPickle(file) { return .pickle }
            let head = try file.read(InspectionLimits.headBytes, at: 0)
            let format = try format(of: file, head)
            var mark =
                Self.mark(ofMagic: head)?.worse(format ?? .unknown) ?? format ?? SourceText.mark(of: head) ?? .unknown
            // Keeps (1) and (2). Jinja and a shell also find their code inside a file of data.
            if let named = SourceText.mark(ofName: path),
                mark == .unknown || mark == .template && named != .notJSON || named == .template
                    || named == .script && !mark.isCode
            {
                mark = mark.worse(named)
            }
            if ModelPath.ends(path, in: CodeSettings.yamlEndings), try CodeSettings.areIn(yaml: file) {
                mark = mark.worse(.remoteCode)
            }
            let inside = try contents(of: file, head, depth: depth)
            return inside.isCode ? mark.worse(inside) : mark
        } catch {
            guard error == FileBytes.tooMuch else { throw error }
            return .unchecked  // Keeps (3).
        }
    }

    /// ELF, and two kinds of Mach-O.
    private static let programs: [[UInt8]] = [
        [0x7F, 0x45, 0x4C, 0x46], [0xCF, 0xFA, 0xED, 0xFE], [0xCA, 0xFE, 0xBA, 0xBE],
    ]
    /// What Holdfast does not unpack: bzip2, xz, LZMA, LZ4, zstd, 7z, RAR, and the oldest files of joblib.
    private static let archives: [[UInt8]] = [
        [0x42, 0x5A, 0x68], [0xFD, 0x37, 0x7A, 0x58], [0x5D, 0x00], [0x04, 0x22, 0x4D, 0x18], [0x28, 0xB5, 0x2F, 0xFD],
        [0x37, 0x7A, 0xBC, 0xAF], [0x52, 0x61, 0x72, 0x21], [0x5A, 0x46, 0x30, 0x78],
    ]

    private static func mark(ofMagic head: [UInt8]) -> FileMark? {
        if isTar(head) { return .archive }
        // HDF5 may begin at any power of two. Keras keeps its layers anywhere in it.
        if ([0] + (9...15).map { 1 << $0 }).contains(where: { head.number(8, at: $0) == 0x0A1A_0A0D_4644_4889 }) {
            return head.contains("Lambda".utf8) ? .keras : .archive
        }
        if programs.contains(where: head.starts) { return .program }
        if head.starts(with: "MZ".utf8), head.number(4, at: Int(head.number(4, at: 60))) == 0x4550 { return .program }
        // The length of a safetensors header can look like a short magic number.
        if SafetensorsHeader.begins(head) { return nil }
        if archives.contains(where: head.starts) { return .archive }
        if head.starts(with: "#!".utf8) { return .script }
        if head.number(2, at: 2) == 0x0A0D, (0x0B...0x0F).contains(head[1]) || head[1] == 0xF3 { return .python }
        return head.starts(with: [0x93] + "NUMPY".utf8) ? mark(ofArray: head) : nil
    }

    /// PyTorch tries every file as a tar archive, which needs nothing but the checksum of its first block.
    private static func isTar(_ head: [UInt8]) -> Bool {
        guard head.count >= 512 else { return false }
        let field = head[148..<156]
        let digits = field.prefix { $0 != 0 }.filter { (0x30...0x37).contains($0) }
        let isBinary = field.first == 0x80 || field.first == 0xFF
        let stated =
            isBinary ? field.suffix(3).reduce(0) { $0 << 8 | Int($1) } : digits.reduce(0) { $0 << 3 | Int($1 & 7) }
        guard
            isBinary || field.prefix(while: { $0 != 0 }).allSatisfy({ $0 <= 0x20 || "01234567oO_+-".utf8.contains($0) })
        else { return false }
        let others = head[..<148] + head[156..<512]
        let sums = [others.reduce(256) { $0 + Int($1) }, others.reduce(256) { $0 + Int(Int8(bitPattern: $1)) }]
        return sums.contains { abs($0) == stated || $0 & 0xFF_FFFF == stated }
    }

    /// An array of NumPy holds a pickle if its elements are objects. Its header is Python, and can say so in many ways.
    private static func mark(ofArray head: [UInt8]) -> FileMark {
        let width = head.number(1, at: 6) == 1 ? 2 : 4
        let length = Int(head.number(width, at: 8))
        let header = head.dropFirst(8 + width).prefix(length)
        if header.contains(UInt8(ascii: "O")) { return .pickle }
        let words = header.split { "{}()[]':,<>|= \n0123456789".utf8.contains($0) }
        let isPlain = words.allSatisfy { word in
            word.count == 1 && word.allSatisfy("biufcSUV".utf8.contains)
                || ["descr", "fortran_order", "shape", "True", "False"].contains { word.elementsEqual($0.utf8) }
        }
        return isPlain && header.count == length ? .unknown : .unchecked
    }

    /// The mark of a file that is GGUF, safetensors or JSON.
    private func format(of file: FileBytes, _ head: [UInt8]) throws(HoldfastError) -> FileMark? {
        let isGGUF = head.starts(with: "GGUF".utf8)
        guard isGGUF || SafetensorsHeader.begins(head) else { return try JSONWalk.mark(of: file) }
        do throws(HoldfastError) {
            guard isGGUF else {
                let table = try TensorTable.safetensors("", file.count, file.read)
                return table.kind == .plain ? .unchecked : CodeSettings.areIn(table.notes) ? .remoteCode : .safetensors
            }
            guard let header = try GGUFHeader.read(file: "", fileBytes: file.count, from: file.read) else {
                return .unchecked
            }
            return header.hasTemplate ? .template : header.hasTrailingBytes ? .unknown : .gguf
        } catch {
            guard error.code == .invalidArgument else { throw error }
            // Another reader may accept it, and find a template or unpack it.
            return .unchecked
        }
    }

    /// The most dangerous mark of what is packed into the file.
    private func contents(of file: FileBytes, _ head: [UInt8], depth: Int) throws(HoldfastError) -> FileMark {
        var worst = FileMark.unknown
        let isZlib = head.count > 2 && head[0] == 0x78 && (0x7800 + Int(head[1])) % 31 == 0 && head[1] & 0x20 == 0
        if isZlib || head.starts(with: [0x1F, 0x8B]) {
            worst = try mark(ofDeflated: file, named: "", isRaw: false, depth: depth + 1)
        }
        switch file.count == FileBytes.endless ? .absent : try ZipDirectory(of: file) {
        case .absent: return head.starts(with: [0x50, 0x4B, 3, 4]) ? .unchecked : worst
        case .odd: return worst.worse(.archive)
        case .members(let members):
            guard depth < InspectionLimits.archiveDepthMax else { return .unchecked }
            for member in members where worst.rawValue < FileMark.pickle.rawValue {
                let bytes = try member.bytes(in: file)
                worst = worst.worse(
                    member.isDeflated
                        ? try mark(ofDeflated: bytes, named: member.name, isRaw: true, depth: depth + 1)
                        : try mark(of: bytes, named: member.name, depth: depth + 1))
            }
            return worst
        }
    }

    /// Unpacks a little, which is enough for most files, and then as much as may be held.
    private func mark(
        ofDeflated file: FileBytes, named path: String, isRaw: Bool, depth: Int
    ) throws(HoldfastError) -> FileMark {
        guard depth <= InspectionLimits.archiveDepthMax else { return .unchecked }
        for limit in [2 * InspectionLimits.headBytes, InspectionLimits.wholeBytesMax] {
            let packed = try file.read(limit, at: 0)
            var status = 0
            let bytes = [UInt8](unsafeUninitializedCapacity: limit) { buffer, count in
                status = chf_inflate(buffer.baseAddress, UInt32(limit), packed, UInt32(packed.count), isRaw ? 1 : 0)
                count = max(status, 0)
            }
            guard status >= 0 else { return status == CHF_NOT_DEFLATED ? .unknown : .unchecked }
            try spend(bytes.count)
            let unpacked = FileBytes(bytes, isWhole: bytes.count < limit && packed.count < limit)
            let mark = try mark(of: counted(unpacked), named: path, depth: depth)
            if mark != .unchecked { return mark }
        }
        return .unchecked
    }

    private func counted(_ file: FileBytes) -> FileBytes {
        FileBytes(count: file.count) { (wanted, offset) throws(HoldfastError) in
            try self.spend(max(wanted, InspectionLimits.readBytesMin))
            return try file.source(wanted, offset)
        }
    }

    private func spend(_ bytes: Int) throws(HoldfastError) {
        guard bytes <= min(work, fileWork) else { throw FileBytes.tooMuch }
        work -= bytes
        fileWork -= bytes
    }
}
