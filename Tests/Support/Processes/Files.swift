package import Foundation
internal import TestSupport

/// Every regular file below a directory, with its bytes, by its relative path. A pull's own list is left out.
package func tree(_ path: String) throws -> [String: [UInt8]] { try dataTree(path).mapValues { Array($0) } }

/// The same as `tree`, for large files: unoptimised code compares `Data` at once, and arrays byte by byte.
package func dataTree(_ path: String) throws -> [String: Data] {
    var files: [String: Data] = [:]
    for name in try FileManager.default.subpathsOfDirectory(atPath: path) where name != ".holdfast-pull" {
        let attributes = try FileManager.default.attributesOfItem(atPath: "\(path)/\(name)")
        guard attributes[.type] as? FileAttributeType == .typeRegular else { continue }
        files[name] = try Data(contentsOf: URL(fileURLWithPath: "\(path)/\(name)"))
    }
    return files
}

/// Bytes that look random and depend on the seed alone.
package func noise(_ count: Int, seed: UInt64) -> [UInt8] {
    // The tests make hundreds of megabytes. Ranges and `append` would be too slow without optimisation.
    var words = [UInt64](repeating: 0, count: count / 8 + 1)
    words.withUnsafeMutableBufferPointer { words in
        var (state, index) = (seed &+ 0x9E37_79B9_7F4A_7C15, 0)
        let end = words.count
        while index < end {
            state ^= state &<< 13
            state ^= state &>> 7
            state ^= state &<< 17
            words[index] = state
            index += 1
        }
    }
    return words.withUnsafeBytes { Array(UnsafeRawBufferPointer(rebasing: $0[..<count])) }
}

/// A safetensors file of one header and its data.
package func safetensors(_ header: String, data: [UInt8] = [UInt8](repeating: 0, count: 16), length: UInt64? = nil)
    -> [UInt8]
{
    let size = length ?? UInt64(header.utf8.count)
    return withUnsafeBytes(of: size.littleEndian) { Array($0) } + Array(header.utf8) + data
}

/// Flips one byte of a chunk file of this length, and returns its path and its right bytes.
@discardableResult
package func damageChunk(below directory: String, length: Int) throws -> (path: String, bytes: Data) {
    let path = try chunkFile(below: directory, length: length)
    let bytes = try Data(contentsOf: URL(fileURLWithPath: path))
    try FileManager.default.setAttributes([.posixPermissions: 0o600], ofItemAtPath: path)
    guard let handle = FileHandle(forWritingAtPath: path) else { throw Unexpected("cannot write \(path)") }
    try handle.seek(toOffset: 1_000)
    try handle.write(contentsOf: [bytes[1_000] ^ 1])
    try handle.close()
    return (path, bytes)
}

/// Removes a chunk file of this length, and returns its path and its bytes.
package func removeChunk(below directory: String, length: Int) throws -> (path: String, bytes: Data) {
    let path = try chunkFile(below: directory, length: length)
    let bytes = try Data(contentsOf: URL(fileURLWithPath: path))
    try FileManager.default.removeItem(atPath: path)
    return (path, bytes)
}

private func chunkFile(below directory: String, length: Int) throws -> String {
    for name in try FileManager.default.subpathsOfDirectory(atPath: directory).sorted() {
        let path = "\(directory)/\(name)"
        let attributes = try FileManager.default.attributesOfItem(atPath: path)
        if attributes[.type] as? FileAttributeType == .typeRegular, attributes[.size] as? Int == length { return path }
    }
    throw Unexpected("no chunk file of \(length) bytes below \(directory)")
}
