internal import CHoldfast
internal import Glibc

extension DataDirectory {
    /// Whether a server has the directory, or waits for it.
    package static func isClaimedByServer(_ layout: DataLayout) -> Bool {
        do throws(FileError) {
            return OpenLock.isClaimed(try OpenFile(layout.claim, O_RDONLY))
        } catch {
            return false  // A server makes the file before it claims the directory.
        }
    }

    /// Whether the directory's files belong to another user than the one of this process.
    package static func belongsToAnotherUser(_ layout: DataLayout) -> Bool {
        var status = stat()
        return stat(layout.identity, &status) == 0 && status.st_uid != geteuid()
    }

    /// Whether no formatting of the directory has ended.
    package static func lacksIdentity(_ layout: DataLayout) -> Bool { access(layout.identity, F_OK) != 0 }

    /// Runs `body` while no other process does so for this directory. So of several processes that find no store, one
    /// formats it and the others wait. Blocks.
    ///
    /// - Parameter creating: makes the directory if it is absent.
    package static func inTurn(at path: String, creating: Bool, _ body: () throws -> Void) throws {
        guard lacksIdentity(DataLayout(path)), creating || FileTree.isDirectory(path) else {
            return try body()
        }
        do {
            try FileTree.makeDirectories(path)
            let directory = try OpenFile(path, O_RDONLY | O_DIRECTORY)
            // Some file systems cannot lock a directory. Formatting itself then refuses the second process.
            _ = try? OpenLock.lock(directory)
            defer { chf_unlock(directory.descriptor) }
            try body()
        } catch let error as FileError {
            throw DirectoryError(error, doing: "open the store")
        }
    }

    /// Whether a directory may be formatted at `path`: there is none, or an empty one.
    package static func isAbsentOrEmpty(_ path: String) -> Bool {
        do throws(FileError) {
            return try FileTree.names(in: path).allSatisfy { $0 == "lost+found" }
        } catch {
            return error.isMissing
        }
    }
}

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
