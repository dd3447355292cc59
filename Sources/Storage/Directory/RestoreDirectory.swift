internal import Glibc

/// A directory that a restore is filling. Everything lies in its folder `restoring` until the directory is formatted.
///
/// Invariants:
/// 1. One process at a time restores into a directory.
/// 2. Chunks that an interrupted restore has fetched stay, and so does the key of its bucket. So the next one goes on.
///    Everything else begins anew.
/// 3. Formatting moves the chunks to their place, and removes the folder after it has written the identity.
package final class RestoreDirectory: Sendable {
    static let name = "restoring"

    /// Where the rows and the chunks are gathered.
    package let work: DataLayout
    package let chunks: ChunkStore
    private let layout: DataLayout
    private let lock: OpenFile

    /// Takes a directory that is absent or empty, or that a restore has left unfinished. Blocks.
    ///
    /// - Parameter keepsChunks: false for a restore into a bucket. An earlier attempt may have filled the disk.
    package init(at path: String, keepsChunks: Bool = true) throws {
        let layout = DataLayout(path)
        let work = DataLayout(layout.restoring)
        (self.layout, self.work) = (layout, work)
        let isHalfFormatted =
            try DataDirectory.lacksIdentity(layout) && FileTree.isDirectory(work.root)
            && DataDirectory.exists(layout.formatting)
        if !isHalfFormatted { try DataDirectory.requireUnformatted(layout, isPrepared: false, isRestored: true) }
        do throws(FileError) {
            try FileTree.makeDirectories(work.root)
            let lock = try OpenFile(work.root, O_RDONLY | O_DIRECTORY)
            guard try OpenLock.lock(lock, pauses: 0) else {
                throw FileError(action: "lock", path: work.root, number: EWOULDBLOCK)
            }
            // Keeps (2).
            if isHalfFormatted { try Self.undoFormatting(of: layout, work: work) }
            let kept = [work.backupSecrets] + (keepsChunks ? [work.chunks] : [])
            for name in try FileTree.names(in: work.root) where !kept.contains(work.root + "/" + name) {
                try FileTree.removeTree(work.root + "/" + name)
            }
            self.lock = lock
        } catch {
            guard error.number == EWOULDBLOCK else { throw DirectoryError(error, doing: "restore into \(layout.root)") }
            throw DirectoryError(.locked(nil), "Another restore is filling \(layout.root). Wait until it has ended.")
        }
        chunks = try ChunkStore(path: work.chunks, quarantine: work.quarantine)
    }

    private static func undoFormatting(of layout: DataLayout, work: DataLayout) throws(FileError) {
        if !FileTree.isDirectory(work.chunks), FileTree.isDirectory(layout.chunks) {
            try FileTree.rename(layout.chunks, to: work.chunks)
        }
        for name in try FileTree.names(in: layout.root) where ![Self.name, "formatting", "lost+found"].contains(name) {
            try FileTree.removeTree(layout.root + "/" + name)
        }
        try FileTree.syncDirectory(layout.root)
        try FileTree.remove(layout.formatting)
    }

    /// Free bytes on the directory's disk.
    package func freeBytes() throws(FileError) -> UInt64 { try FileTree.space(of: work.root).free }

    /// Formats the directory with the chunks, and with rows of the folder that are closed. Keeps (3).
    package func format(
        _ request: FormatRequest, rows: String, prepare: (DataLayout, NodeIdentity) throws -> Void
    ) throws(DirectoryError) {
        var request = request
        request.isRestored = true
        _ = try DataDirectory.format(at: layout.root, request) { layout, identity throws(DirectoryError) in
            do {
                try FileTree.removeTree(layout.rows)
                try FileTree.rename(rows, to: layout.rows)
                try prepare(layout, identity)
            } catch let error as DirectoryError {
                throw error
            } catch {
                throw DirectoryError(.inputOutput, "\(layout.root) could not be filled: \(error)")
            }
        }
    }

    /// Removes a directory that was only a place to work in, or what a crash has left of it.
    package static func remove(_ path: String) throws(FileError) { try FileTree.removeTree(path) }
}
