internal import Glibc

/// Keeps one user's files out of another user's store. They are private, so the owner could not read them.
package enum Ownership {
    /// Refuses a store in which this process would make files of another user than the store's owner.
    ///
    /// It makes a file to find out: NFS and mounts with `uid=` give even root's files to somebody else.
    package static func requireOwner(of layout: DataLayout) throws(DirectoryError) {
        guard let owner = owner(of: layout.identity), owner != geteuid() else { return }
        let probe = "\(layout.root)/owner-\(UInt64.random(in: 0...UInt64.max))"
        let descriptor = open(probe, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        // Whoever can make no file leaves none, and the next step says what it lacks.
        guard descriptor >= 0 else { return }
        let maker = self.owner(of: probe)
        close(descriptor)
        unlink(probe)
        guard maker != owner else { return }
        throw DirectoryError(
            .inputOutput,
            "\(layout.root) belongs to the user \(name(of: owner)), who could not read the files that "
                + "\(name(of: geteuid())) would leave there. Put 'sudo -u \(name(of: owner))' before the command. Or "
                + "take the store over with: \(chownCommand(layout.root))")
    }

    /// Refuses a store with files that this process may not use, and names the first. It does not look at each chunk.
    static func requireAccess(to layout: DataLayout) throws(DirectoryError) {
        // Whoever opens them later reports the directories that cannot be listed for another reason.
        func paths(in directory: String) -> [String] {
            ((try? FileTree.names(in: directory)) ?? []).map { directory + "/" + $0 }
        }
        guard geteuid() != 0 else { return }
        let folders = [layout.rows, layout.log, layout.chunks, layout.snapshots, layout.staging, layout.audit]
        for folder in paths(in: layout.root) where folders.contains(where: folder.hasPrefix) {
            for path in [folder] + paths(in: folder) where !path.hasSuffix("/lost+found") {
                let rights = FileTree.isDirectory(path) ? R_OK | W_OK | X_OK : R_OK
                guard faccessat(AT_FDCWD, path, rights, AT_EACCESS) != 0, errno == EACCES, owner(of: path) != geteuid()
                else { continue }
                throw DirectoryError(FileError(action: "open", path: path, number: EACCES), doing: "open the store")
            }
        }
    }

    /// What to do about a path that this process may not use.
    static func advice(about path: String) -> String {
        let usual = "Run the command as the user who owns the directory."
        var places = [path]
        while let last = places.last, FileTree.parent(of: last) != last { places.append(FileTree.parent(of: last)) }
        guard let other = places.lazy.compactMap(owner).first, other != geteuid() else { return usual }
        // Only a store is ever offered to `chown -R`, never a directory such as /var/lib.
        guard let store = places.first(where: { owner(of: DataLayout($0).identity) != nil }) else {
            return usual + " If it is meant to be your store, give it to yourself with chown -R."
        }
        guard owner(of: DataLayout(store).identity) == geteuid() else {
            return usual + " Or take the store over with: \(chownCommand(store))"
        }
        return "The user \(name(of: other)) has left files in your store. Take them back with: \(chownCommand(store))"
    }

    /// If this process is root's, gives what it has made at `path` to the owner of `directory`.
    static func handOver(_ path: String, toOwnerOf directory: String) throws(FileError) {
        var status = stat()
        guard geteuid() == 0, stat(directory, &status) == 0, status.st_uid != 0 else { return }
        // Where root may not give files away, the file system chooses their owner.
        guard lchown(path, status.st_uid, status.st_gid) == 0 || errno == EPERM || errno == EINVAL else {
            throw FileError.now("change the owner of", path)
        }
    }

    private static func owner(of path: String) -> uid_t? {
        var status = stat()
        return stat(path, &status) == 0 ? status.st_uid : nil
    }

    private static func chownCommand(_ store: String) -> String {
        let isPlain = store.allSatisfy { $0.isLetter || $0.isNumber || "/._-".contains($0) }
        let word = isPlain ? store : "'" + store.map { $0 == "'" ? #"'\''"# : String($0) }.joined() + "'"
        // With the slash, a store that is named by a link is changed, and not the link.
        return "sudo chown -R \(name(of: geteuid())) \(word)\(store.hasSuffix("/") ? "" : "/")"
    }

    private static func name(of user: uid_t) -> String {
        withUnsafeTemporaryAllocation(of: CChar.self, capacity: 4_096) { room in
            var entry = passwd()
            var found: UnsafeMutablePointer<passwd>?
            guard let start = room.baseAddress, getpwuid_r(user, &entry, start, room.count, &found) == 0, found != nil
            else { return String(user) }
            return String(cString: entry.pw_name)
        }
    }
}
