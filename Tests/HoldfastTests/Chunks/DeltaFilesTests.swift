import Foundation
import NIOCore
import ReplicaCore
import Storage
import TestSupport
import Testing

@testable import ChunkReplication

@Suite struct DeltaFilesTests {
    @Test(arguments: ["chunk", "base", "room", "cut"])
    func `a kept delta leaves no file once it is of no use`(reason: String) async throws {
        let scratch = try ScratchDirectory()
        let store = try ChunkStore(path: scratch.path + "/chunks", quarantine: scratch.path + "/quarantine")
        let (files, folder) = (DeltaFiles(store: store) { _ in true }, scratch.path + "/chunks/incoming/")
        let (id, base, delta) = (ChunkID(0, 0, 0, 1), ChunkID(0, 0, 0, 2), ByteBuffer(string: "delta"))
        files.keep(delta, of: id, base: base, rawBytes: 9)
        #expect(await files.packing(of: id, base: base)?.bytes == delta)
        #expect(await files.packing(of: id, base: id) == nil)
        let name = try #require(try FileManager.default.contentsOfDirectory(atPath: folder).first)
        switch reason {
        case "chunk": files.forget(id)
        case "base": files.forget(base)
        case "room": files.clear()
        default: #expect(truncate(folder + name, 2) == 0)
        }
        #expect(await files.packing(of: id, base: base) == nil)
        withExtendedLifetime(scratch) { #expect(!FileManager.default.fileExists(atPath: folder + name)) }
    }
}
