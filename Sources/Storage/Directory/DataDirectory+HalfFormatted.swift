internal import Glibc

// No node has ever run on a directory that has `formatting` and no identity. So what lies there may be removed.
extension DataDirectory {
    /// All that formatting makes, the mark of an interrupted formatting last.
    static func formattedPaths(_ layout: DataLayout) -> [String] {
        let keys = KeyFiles(layout)
        return [
            layout.log, layout.rows, layout.quarantine, layout.chunks, layout.peers, layout.reserve, layout.lineage,
            layout.address, layout.identity, keys.trust, keys.authority, keys.token, layout.formatting,
        ].flatMap { [$0 + ".new", $0] }
    }

    /// Whether the directory holds only what a process has left that died while it formatted the directory.
    static func isHalfFormatted(_ layout: DataLayout) -> Bool {
        do throws(FileError) {
            // Whoever still formats has this lock.
            let mark = try OpenFile(layout.formatting, O_RDWR)
            guard try OpenLock.lock(mark, pauses: 0), try mark.size() == 0, lacksIdentity(layout) else { return false }
            let own = formattedPaths(layout) + Preparation.names.map { layout.root + "/" + $0 }
            return try FileTree.names(in: layout.root).allSatisfy {
                $0 == "lost+found" || own.contains(layout.root + "/" + $0)
            }
        } catch {
            return false  // Opening the directory reports what is wrong with it.
        }
    }

    /// Empties a directory that `isHalfFormatted`, unless it is a server's, which goes on by itself. Call it `inTurn`.
    package static func undoInterruptedFormatting(at path: String) throws(DirectoryError) {
        let layout = DataLayout(path)
        guard isHalfFormatted(layout), try !exists(layout.preparing) else { return }
        do throws(FileError) {
            for made in Preparation.names.map({ layout.root + "/" + $0 }) + formattedPaths(layout).dropLast() {
                try FileTree.removeTree(made)
            }
            try FileTree.syncDirectory(layout.root)
            try FileTree.remove(layout.formatting)
        } catch {
            throw DirectoryError(error, doing: "empty \(layout.root)")
        }
    }
}
