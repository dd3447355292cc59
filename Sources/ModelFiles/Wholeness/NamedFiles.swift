internal import Glibc
internal import HoldfastBase

/// Files that a pipeline or a graph names.
enum NamedFiles {
    /// The first folders without weights for which `model_index.json` of diffusers names a model, as in
    /// `"unet": ["diffusers", "UNet2DConditionModel"]`.
    static func emptyComponents(
        of file: FileBytes, in folder: Substring, among files: VersionFiles
    ) throws(HoldfastError) -> [String] {
        func weights(below folder: some StringProtocol) -> some Sequence<FileName> {
            files.below(folder).prefix(InspectionLimits.neighboursMax).lazy.map(FileName.init).filter(\.isOfWeights)
        }
        // One file beside it may hold the whole pipeline.
        guard file.count <= InspectionLimits.headBytes, !weights(below: folder).contains(where: { $0.folder == folder })
        else { return [] }
        var scanner = JSONScanner(try file.read(Int(file.count), at: 0))
        var models: Set<String> = []
        do throws(JSONFault) {
            try scanner.object { (key, scanner) throws(JSONFault) in
                scanner.skipSpace()
                // `_class_name` of a custom pipeline is a list too.
                guard scanner.next == UInt8(ascii: "["), !key.hasPrefix("_") else { return try scanner.skipValue() }
                try scanner.array { (scanner) throws(JSONFault) in
                    scanner.skipSpace()
                    guard scanner.next == UInt8(ascii: "\"") else { return try scanner.skipValue() }
                    let type = try scanner.string()
                    if type.contains("Model") || type.hasPrefix("Autoencoder") { models.insert(folder + key + "/") }
                }
            }
        } catch {
            return []  // Python reads more than strict JSON, and a cut file has its own finding.
        }
        return models.sorted().prefix(InspectionLimits.findingsMax).filter {
            !weights(below: $0).contains { _ in true }
        }
    }

    /// The first files that the tensors of an ONNX model lie in, and that the version lacks. Each such tensor has an
    /// entry with the key `location` (onnx.proto, `TensorProto.external_data`). A larger graph holds its weights itself.
    static func missingData(
        ofGraph file: FileBytes, in folder: Substring, among files: VersionFiles
    ) throws(HoldfastError) -> [String] {
        guard file.count <= InspectionLimits.wholeBytesMax else { return [] }
        var missing: Set<String> = []
        try search(file, for: [0x0A, 8] + "location".utf8 + [0x12]) { before, after in
            guard before.dropLast().last == 0x6A, let length = after.first.map(Int.init), length < 0x80,
                after.count > length
            else { return }
            let named = String(decoding: after.dropFirst().prefix(length), as: UTF8.self)
            let path = VersionFiles.path(named, in: folder)
            if !files.hasContent(path), missing.count < InspectionLimits.findingsMax { missing.insert(path) }
        }
        return missing.sorted()
    }

    /// Calls `found` with the bytes on both sides of each occurrence of `pattern`: at least 128, if the file has them.
    static func search(
        _ file: FileBytes, for pattern: [UInt8],
        found: (_ before: ArraySlice<UInt8>, _ after: ArraySlice<UInt8>) -> Void
    ) throws(HoldfastError) {
        let (block, margin) = (ModelLimits.blockBytes, 128 + pattern.count)
        for offset in stride(from: 0, to: file.count, by: block) {
            let lead = Int(min(offset, UInt64(margin)))
            let bytes = try file.read(lead + block + margin, at: offset - UInt64(lead))
            var next = lead
            while let place = position(of: pattern[0], in: bytes, next..<min(bytes.count, lead + block)) {
                if bytes[place...].starts(with: pattern) { found(bytes[..<place], bytes[(place + pattern.count)...]) }
                next = place + 1
            }
        }
    }

    private static func position(of byte: UInt8, in bytes: [UInt8], _ range: Range<Int>) -> Int? {
        bytes.withUnsafeBytes { bytes in
            guard let base = bytes.baseAddress else { return nil }
            return memchr(base + range.lowerBound, Int32(byte), range.count).map { base.distance(to: $0) }
        }
    }
}
