internal import Primitives
package import HoldfastBase

/// The rules of paths inside a model, the same when a directory is read and when a manifest is decoded.
///
/// A path that passes can be created below any directory without leaving it.
package enum ModelPath {
    /// The directory of a pull's temporary files. No part of a model's path may have this name.
    package static let stagingName = ".holdfast-partial"
    /// The file in which pulls list what they wrote. No part of a model's path may have this name.
    package static let recordName = ".holdfast-pull"

    /// The parts between the slashes. It splits bytes, because a slash and a combining mark are one `Character`.
    package static func parts(of path: String) -> [String] {
        path.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
            .map { String(decoding: $0, as: UTF8.self) }
    }

    /// A typed path as a manifest spells it: without `./`, and without slashes that are doubled or stand at the end.
    static func tidied(_ typed: String) -> String {
        let kept = parts(of: typed).filter { !$0.isEmpty && $0 != "." }.joined(separator: "/")
        return typed.utf8.first == UInt8(ascii: "/") ? "/" + kept : kept
    }

    /// Whether a path has one of these endings, in small or capital letters.
    static func ends(_ path: String, in endings: [String]) -> Bool {
        let backwards = path.lowercased().utf8.reversed()
        return endings.contains { backwards.starts(with: $0.utf8.reversed()) }
    }

    /// Why `path` may not stand in a model, or nil if it may.
    package static func fault(in path: String) -> String? {
        let bytes = path.utf8
        if bytes.isEmpty { return "is empty" }
        if bytes.count > ModelLimits.pathBytesMax {
            return "is longer than \(ModelLimits.pathBytesMax) bytes"
        }
        if bytes.contains(0) { return "contains a zero byte" }
        if bytes.first == UInt8(ascii: "/") { return "is absolute" }
        for part in bytes.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false) {
            if part.isEmpty { return "has an empty part" }
            if part.elementsEqual(".".utf8) { return "has a part '.'" }
            if part.elementsEqual("..".utf8) { return "has a part '..'" }
            if part.count > ModelLimits.pathPartBytesMax {
                return "has a part longer than \(ModelLimits.pathPartBytesMax) bytes"
            }
            // Some file systems ignore the case of letters.
            if part.first == UInt8(ascii: "."),
                [stagingName, recordName].contains(String(decoding: part, as: UTF8.self).lowercased())
            {
                return "uses a name that Holdfast keeps for itself"
            }
        }
        return nil
    }

    /// The order of files in a manifest: by the bytes of their paths.
    package static func precedes(_ left: String, _ right: String) -> Bool {
        left.utf8.lexicographicallyPrecedes(right.utf8)
    }

    /// The first path that is also a directory of another one; `paths` are distinct.
    package static func conflict(in paths: [String]) -> String? {
        // With a slash behind each, a directory sorts just before what is in it. No path is hashed once for each part.
        let sorted = paths.map { $0 + "/" }.sorted(by: precedes)
        return zip(sorted, sorted.dropFirst()).first { $1.utf8.starts(with: $0.utf8) }
            .map { String(decoding: $0.0.utf8.dropLast(), as: UTF8.self) }
    }
}

/// Turns a name that breaks the rules of `Names` into an error.
package enum NameRules {
    /// Throws `invalidArgument` unless a model can have this name.
    package static func check(_ name: String) throws(HoldfastError) {
        if let fault = Names.fault(ofModel: name) { throw HoldfastError(.invalidArgument, fault) }
    }

    /// Throws `invalidArgument` unless a version can have this name.
    package static func check(version: String) throws(HoldfastError) {
        if let fault = Names.fault(ofVersion: version) { throw HoldfastError(.invalidArgument, fault) }
    }
}
