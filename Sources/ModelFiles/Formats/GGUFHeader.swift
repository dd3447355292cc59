package import HoldfastBase

/// The tensor table of a GGUF file of version 2 or 3 (ggml, docs/gguf.md).
///
/// The file holds a head, metadata, the table, and then the tensors' data. Every number in it may be hostile.
///
/// Invariants: (1) tensors have different names, ascend by offset, do not overlap and lie within the file; (2) no more
/// than `ModelLimits.headerBytesMax` are read, and no count is believed before its items were read.
package struct GGUFHeader: Sendable {
    /// Reads bytes of the file; fewer where it ends.
    package typealias Source = (_ count: Int, _ offset: UInt64) throws(HoldfastError) -> [UInt8]

    /// The tensors. Shapes have the outermost dimension first, as in safetensors; GGUF writes them the other way round.
    package var tensors: [Manifest.Tensor]
    /// Whether the metadata has a chat template.
    package var hasTemplate = false
    /// Whether more than padding follows the last tensor, or may follow it.
    package var hasTrailingBytes = false
    /// Why `tensors` is empty although the metadata was read, as a part of a sentence.
    package var absence: String?
    /// Whether the file ends before its table or its tensors do, although their types may not be those of ggml.
    package var isCut = false

    /// Whether a file of this path is read as GGUF.
    package static func isNamed(_ path: String) -> Bool { path.utf8.suffix(5).elementsEqual(".gguf".utf8) }

    /// Reads the table; throws `invalidArgument` for a damaged file. The format grows often, and a newer file must still
    /// be stored. So this returns nil if it does not know the version or the metadata, and a header with an `absence` if
    /// it knows only the metadata.
    package static func read(
        file: String, fileBytes: UInt64, from source: @escaping Source
    ) throws(HoldfastError) -> GGUFHeader? {
        var reader = GGUFReader(file: file, fileBytes: fileBytes, source: source)
        guard try reader.take(4).elementsEqual("GGUF".utf8) else { throw reader.fault("it does not begin with 'GGUF'") }
        let version = UInt32(try reader.number(4))
        reader.isBigEndian = (2...3).contains(version.byteSwapped)
        guard reader.isBigEndian || (2...3).contains(version) else { return nil }
        let count: UInt64
        let alignment: UInt64
        do throws(HoldfastError) {
            count = try reader.number(8)
            guard count <= ModelLimits.ggufTensorsMax else { throw reader.fault("it claims to have \(count) tensors") }
            alignment = try reader.alignmentOfMetadata()
        } catch {
            guard error.code == .invalidArgument, reader.isBigEndian || reader.hasUnknownValue else { throw error }
            return nil
        }
        // A `Tensor` promises little-endian bytes.
        if reader.isBigEndian { return reader.header(without: "it is big-endian") }
        do throws(HoldfastError) {
            return try table(of: count, alignment: alignment, &reader)
        } catch {
            // Forks of ggml give the newest numbers to types of other sizes.
            guard let type = reader.recentType, let fault = error.details[TensorTable.faultDetail] else { throw error }
            return reader.header(without: "it is damaged, or its type \(type.rawValue) is not that of ggml (\(fault))")
        }
    }

    private static func table(
        of count: UInt64, alignment: UInt64, _ reader: inout GGUFReader
    ) throws(HoldfastError) -> GGUFHeader {
        let fileBytes = reader.fileBytes
        var tensors: [Manifest.Tensor] = []
        for _ in 0..<count {
            guard let tensor = try reader.tensor() else {
                return reader.header(
                    without: "this release of Holdfast does not know the GGUF type \(reader.typeNumber)")
            }
            tensors.append(tensor)
        }
        tensors.sort { ($0.offset, $0.bytes, $0.name) < ($1.offset, $1.bytes, $1.name) }
        let dataStart = (reader.position + alignment - 1) / alignment * alignment
        var names: Set<[UInt8]> = []
        var end: UInt64 = 0
        for (index, tensor) in tensors.enumerated() {  // Keeps (1).
            let what = "tensor '\(tensor.name)'"
            guard names.insert(Array(tensor.name.utf8)).inserted else { throw reader.fault("\(what) is there twice") }
            guard tensor.offset >= end else { throw reader.fault("\(what) overlaps the tensor before it") }
            guard dataStart <= fileBytes, tensor.offset <= fileBytes - dataStart,
                tensor.bytes <= fileBytes - dataStart - tensor.offset
            else { throw reader.end("before \(what) does") }
            end = tensor.offset + tensor.bytes
            tensors[index].offset += dataStart
        }
        return GGUFHeader(
            tensors: tensors, hasTemplate: reader.hasTemplate,
            hasTrailingBytes: fileBytes >= dataStart + end + alignment)
    }
}

/// Reads a header from front to back through a small window, because a header does not state its length.
private struct GGUFReader {
    let file: String
    let fileBytes: UInt64
    let source: GGUFHeader.Source
    var position: UInt64 = 0
    var window: [UInt8] = []
    var windowStart: UInt64 = 0
    var hasTemplate = false
    var isBigEndian = false
    var isCut = false
    /// Whether the metadata has a value of an unknown type.
    var hasUnknownValue = false
    /// The type of the last tensor.
    var typeNumber: UInt64 = 0
    /// A type in the table that does not fit a manifest.
    var recentType: ElementType?

    /// The window holds the longest key that the format allows.
    private static let windowBytes = 1 << 16
    /// The bytes of a metadata value, by its type. Strings and arrays state their own length.
    private static let widths: [UInt64] = [1, 1, 2, 2, 4, 4, 4, 1, 0, 0, 8, 8, 8]
    private static let uint32Type: UInt64 = 4
    private static let stringType: UInt64 = 8

    func fault(_ reason: String) -> HoldfastError {
        TensorTable.damage(reason, of: file, format: "GGUF")
    }

    /// The fault of a file that ends too early.
    mutating func end(_ place: String) -> HoldfastError {
        isCut = true
        return fault("the file ends \(place)")
    }

    /// What the metadata says, without a table.
    func header(without absence: String) -> GGUFHeader {
        GGUFHeader(tensors: [], hasTemplate: hasTemplate, hasTrailingBytes: true, absence: absence, isCut: isCut)
    }

    /// Passes the metadata, and returns the alignment of the tensors' data.
    mutating func alignmentOfMetadata() throws(HoldfastError) -> UInt64 {
        var alignment: UInt64 = 32
        for _ in 0..<(try number(8)) {
            let key = try name()
            if key.starts(with: "tokenizer.chat_template".utf8) { hasTemplate = true }
            let isAlignment = key.elementsEqual("general.alignment".utf8)
            let type = try number(4)
            guard isAlignment else {
                try skipValues(1, of: type, depth: 0)
                continue
            }
            alignment = try number(4)
            guard type == Self.uint32Type, alignment > 0 else { throw fault("'general.alignment' is not usable") }
        }
        return alignment
    }

    /// One entry of the table, with its offset in the data; nil if its type is unknown.
    mutating func tensor() throws(HoldfastError) -> Manifest.Tensor? {
        guard let name = String(validating: try name(), as: UTF8.self) else {
            throw fault("a tensor's name is not UTF-8")
        }
        let dimensions = try number(4)
        guard dimensions <= 8 else { throw fault("tensor '\(name)' claims to have \(dimensions) dimensions") }
        var shape: [UInt64] = []
        for _ in 0..<dimensions { shape.insert(try number(8), at: 0) }
        typeNumber = try number(4)
        guard let type = ElementType(gguf: typeNumber) else { return nil }
        if !type.fitsManifest { recentType = type }
        guard case .bytes(let bytes) = type.size(of: shape) else {
            throw fault("tensor '\(name)' of type \(type.rawValue) cannot have the shape \(shape)")
        }
        return Manifest.Tensor(name: name, type: type, shape: shape, file: 0, offset: try number(8), bytes: bytes)
    }

    /// A number of so many bytes.
    mutating func number(_ bytes: Int) throws(HoldfastError) -> UInt64 {
        let number: UInt64 = try take(bytes).reversed().reduce(0) { $0 << 8 | UInt64($1) }
        return isBigEndian ? number.byteSwapped >> (64 - 8 * bytes) : number
    }

    mutating func take(_ count: Int) throws(HoldfastError) -> ArraySlice<UInt8> {
        let start = position
        try skip(UInt64(count))
        if position > windowStart + UInt64(window.count) {
            (window, windowStart) = (try source(Self.windowBytes, start), start)
            guard window.count >= count else { throw end("inside its header") }
        }
        return window[Int(start - windowStart)..<Int(position - windowStart)]
    }

    private mutating func name() throws(HoldfastError) -> ArraySlice<UInt8> {
        let length = try number(8)
        guard length <= Self.windowBytes else { throw fault("a name claims to have \(length) bytes") }
        return try take(Int(length))
    }

    private mutating func skipValues(_ count: UInt64, of type: UInt64, depth: Int) throws(HoldfastError) {
        guard type < Self.widths.count else {
            hasUnknownValue = true
            throw fault("its metadata has the unknown type \(type)")
        }
        guard depth <= ModelLimits.headerDepthMax else { throw fault("its metadata is nested too deeply") }
        guard count <= ModelLimits.headerBytesMax else { throw fault("a list claims to have \(count) values") }
        if Self.widths[Int(type)] > 0 { return try skip(count * Self.widths[Int(type)]) }
        for _ in 0..<count {
            if type == Self.stringType {
                try skip(try number(8))
            } else {
                let inner = try number(4)
                try skipValues(try number(8), of: inner, depth: depth + 1)
            }
        }
    }

    /// Keeps (2).
    private mutating func skip(_ bytes: UInt64) throws(HoldfastError) {
        guard bytes <= fileBytes - position else { throw end("inside its header") }
        position += bytes
        guard position <= ModelLimits.headerBytesMax else { throw fault("its header is longer than 100 MB") }
    }
}
