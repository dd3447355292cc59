internal import Primitives
internal import Glibc
package import NIOCore
package import NIOPosix
package import ReplicaCore
internal import Storage
internal import Synchronization

/// Keeps each object as a file below a directory, which may be on NFS.
///
/// 1. Only `makeRoot` makes the root. A missing root may be a disk that is not mounted.
/// 2. A file gets its name only when its bytes are durable. Until then it is a draft, whose name no object can have.
/// 3. Below the root, no symbolic link is followed, and only plain files are objects.
package final class DirectoryStore: ObjectStore {
    private static let draftPrefix = ".draft~"

    private let path: String
    private let threads: NIOThreadPool
    /// Folders whose entry this store has synced. A folder that merely exists may be one that a crash still undoes.
    private let durableFolders = Mutex<Set<String>>([])

    package init(path: String, threads: NIOThreadPool) {
        self.path = path
        self.threads = threads
    }

    /// Makes the root and the directories above it, if they are missing.
    package func makeRoot() async throws(Refusal) {
        try await changing { try FileTree.makeDirectories(self.path) }
    }

    /// Throws unless this process may write to the root.
    package func requireWritable() async throws(Refusal) {
        try await changing { if access(self.path, W_OK) != 0 { throw FileError.now("write to", self.path) } }
    }

    package func list(_ prefix: String) async throws(Refusal) -> [StoredObject] {
        let found = Mutex<[StoredObject]>([])
        try await list(prefix) { object in found.withLock { $0.append(object) } }
        return try await threads.perform { found.withLock { $0 }.sorted { $0.name < $1.name } }
    }

    package func list(_ prefix: String, each: @escaping @Sendable (StoredObject) -> Void) async throws(Refusal) {
        try ObjectName.check(prefix: prefix)
        try await threads.perform {
            let (folders, start) = ObjectName.split(prefix)
            guard let folder = try self.open(folders) else { return }
            var count = 0
            try self.collect(in: folder, named: String(prefix.dropLast(start.count)), start: start) { object in
                count += 1
                guard count <= StoreLimits.listedNamesMax else { throw Refusal.tooManyObjects(in: self.path) }
                each(object)
            }
        }
    }

    package func get(_ name: String, bytesMax: Int) async throws(Refusal) -> ByteBuffer? {
        try ObjectName.check(name)
        return try await threads.perform {
            let (folders, last) = ObjectName.split(name)
            guard let folder = try self.open(folders) else { return nil }
            do {
                let file = try OpenFile(last, in: folder, O_RDONLY | O_NONBLOCK | O_NOCTTY)
                let (bytes, isRegular) = try file.status()
                guard isRegular else { return nil }
                let bytesMax = min(bytesMax, Int(Int32.max))
                guard bytes <= bytesMax else { throw Refusal.tooLarge(name, in: self.path, bytesMax: bytesMax) }
                return try file.buffer(at: 0, count: bytes)
            } catch let error as FileError where error.findsNothing {
                return nil
            }
        }
    }

    package func put(_ name: String, _ bytes: ByteBuffer, replacing: Bool) async throws(Refusal) {
        try ObjectName.check(name)
        try await changing {
            let (folders, last) = ObjectName.split(name)
            let folder = try self.make(folders)
            let draft = Self.draftPrefix + Hex.encode([UInt8].random(count: 12))
            do {
                try self.write(bytes, to: draft, in: folder)
                guard try Self.publish(draft, as: last, in: folder, replacing: replacing) else {
                    throw Refusal.taken(name, in: self.path)
                }
            } catch {
                _ = unlinkat(folder.descriptor, draft, 0)
                throw error
            }
            try Self.syncChange(of: folder)
        }
    }

    package func delete(_ names: [String]) async throws(Refusal) {
        for name in names { try ObjectName.check(name) }
        try await threads.perform {
            _ = try self.openRoot()
            var hasRemoved = false
            do {
                for (folders, group) in Dictionary(grouping: names.map(ObjectName.split), by: \.folders) {
                    guard let folder = try self.open(folders) else { continue }
                    for (_, name) in group where try Self.remove(name, in: folder) { hasRemoved = true }
                    try Self.syncChange(of: folder)
                }
            } catch let error as FileError where hasRemoved && Refusal(file: error).code == .unavailable {
                throw Refusal(undecided: error)
            }
        }
    }

    /// Removes the drafts that crashed writers have left. A writer that still lives fails if it loses its draft.
    package func removeLeftovers(olderThanSeconds seconds: Int) async throws(Refusal) {
        try await threads.perform {
            try Self.removeDrafts(in: self.openRoot(), named: "", writtenUntil: time(nil) - max(seconds, 0))
        }
    }

    package func close() async {}

    /// Runs work that writes. Under the unit of systemd, a disk that everybody else can write is read-only for a node.
    private func changing(_ work: @escaping @Sendable () throws -> Void) async throws(Refusal) {
        try await threads.perform { [path] in
            do {
                try work()
            } catch let error as FileError where error.number == EROFS {
                throw Refusal(
                    .permissionDenied,
                    "Cannot write to \(path): Read-only file system. If the node runs under systemd, make the directory, "
                        + "run 'systemctl edit holdfast.service', add the lines '[Service]' and 'ReadWritePaths=-\(path)', "
                        + "and restart the node. Otherwise, mount the disk for writing.")
            } catch let error as FileError
                where error.number == EACCES && ["/home/", "/root/"].contains(where: path.hasPrefix)
            {
                throw Refusal(
                    .permissionDenied,
                    Refusal(file: error).message + " Under systemd, a node cannot see home directories at all.")
            }
        }
    }

    // MARK: Folders

    private func openRoot() throws -> OpenFile {
        do throws(FileError) {
            return try OpenFile(path, O_RDONLY | O_DIRECTORY)
        } catch {
            guard error.findsNothing else { throw error }
            throw Refusal(.unavailable, "The directory \(path) does not exist. Check the path: is it mounted?")
        }
    }

    /// Opens a folder below the root; nil if there is none.
    private func open(_ folders: [String]) throws -> OpenFile? {
        var folder = try openRoot()
        for name in folders {
            guard let next = try Self.open(name, in: folder) else {
                // A link is not followed, and must not pass for an empty folder.
                guard try folder.entry(name).map({ $0.st_mode & S_IFMT }) == S_IFLNK else { return nil }
                throw Refusal(.unavailable, "\(folder.path)/\(name) is a link. Put the directory itself there.")
            }
            folder = next
        }
        return folder
    }

    private static func open(_ name: String, in folder: borrowing OpenFile) throws(FileError) -> OpenFile? {
        do throws(FileError) {
            return try OpenFile(name, in: folder, O_RDONLY | O_DIRECTORY)
        } catch {
            guard error.findsNothing else { throw error }
            return nil
        }
    }

    /// Opens a folder below the root, and makes it durably if it is missing.
    private func make(_ folders: [String]) throws -> OpenFile {
        var folder = try openRoot()
        for name in folders {
            let path = folder.path + "/" + name
            let isNew = try folder.entry(name) == nil
            if isNew {
                durableFolders.withLock { _ = $0.remove(path) }
                guard mkdirat(folder.descriptor, name, 0o700) == 0 || errno == EEXIST else {
                    throw FileError.now("make the directory", path)
                }
            }
            let next = try OpenFile(name, in: folder, O_RDONLY | O_DIRECTORY)
            if isNew { try handOver(next) }
            if !durableFolders.withLock({ $0.contains(path) }) {
                try folder.sync()
                durableFolders.withLock {
                    if $0.count >= StoreLimits.durableFoldersMax { $0.removeAll() }
                    $0.insert(path)
                }
            }
            folder = next
        }
        return folder
    }

    private func collect(
        in folder: borrowing OpenFile, named prefix: String, start: String, each: (StoredObject) throws -> Void
    ) throws {
        try folder.forEachName { name in
            guard name.hasPrefix(start), ObjectName.isValid(prefix + name), let entry = try folder.entry(name) else {
                return
            }
            if entry.st_mode & S_IFMT == S_IFREG {
                try each(StoredObject(name: prefix + name, bytes: UInt64(clamping: entry.st_size)))
            } else if !Self.belongsToFileSystem(name), let inner = try Self.open(name, in: folder) {
                try collect(in: inner, named: prefix + name + "/", start: "", each: each)
            }
        }
    }

    /// NFS servers show old copies of a folder under these names.
    private static func belongsToFileSystem(_ name: String) -> Bool { name == ".snapshot" || name == ".zfs" }

    private static func removeDrafts(in folder: borrowing OpenFile, named prefix: String, writtenUntil: Int) throws {
        try folder.forEachName { name in
            if name.hasPrefix(draftPrefix) {
                guard let entry = try folder.entry(name), entry.st_mtim.tv_sec <= writtenUntil else { return }
                _ = try remove(name, in: folder)
            } else if ObjectName.isValid(prefix + name), !belongsToFileSystem(name) {
                guard let inner = try open(name, in: folder) else { return }
                try removeDrafts(in: inner, named: prefix + name + "/", writtenUntil: writtenUntil)
            }
        }
    }

    // MARK: Files

    private func write(_ bytes: ByteBuffer, to draft: String, in folder: borrowing OpenFile) throws {
        let file = try OpenFile(draft, in: folder, O_WRONLY | O_CREAT | O_EXCL)
        try handOver(file)
        try file.writeOut(bytes, at: 0)
        try file.sync()
    }

    /// Gives what root has made to the owner of the repository, who could not read it otherwise.
    private func handOver(_ file: borrowing OpenFile) throws {
        var head = stat()
        guard geteuid() == 0, lstat(path + "/repository", &head) == 0, head.st_uid != 0 else { return }
        if fchown(file.descriptor, head.st_uid, head.st_gid) == 0 { return }
        let error = FileError.now("change the owner of", file.path)
        // Where root may not give files away, the file system chooses their owner.
        guard [EPERM, EINVAL, ENOSYS, EOPNOTSUPP].contains(error.number) else { throw error }
    }

    /// Gives a draft its name; false if the name is taken.
    private static func publish(
        _ draft: String, as name: String, in folder: borrowing OpenFile, replacing: Bool
    ) throws -> Bool {
        do throws(FileError) {
            guard replacing else { return try folder.renameExclusive(draft, to: name) }
            if renameat(folder.descriptor, draft, folder.descriptor, name) == 0 { return true }
            throw FileError.now("write", folder.path + "/" + name)
        } catch {
            // A file server may have done what it could not confirm.
            let refusal = Refusal(file: error)
            throw refusal.code == .unavailable && error.number != EISDIR ? Refusal(undecided: error) : refusal
        }
    }

    private static func remove(_ name: String, in folder: borrowing OpenFile) throws(FileError) -> Bool {
        if unlinkat(folder.descriptor, name, 0) == 0 { return true }
        if errno == ENOENT || errno == EISDIR { return false }
        throw FileError.now("remove", folder.path + "/" + name)
    }

    private static func syncChange(of folder: borrowing OpenFile) throws(Refusal) {
        do throws(FileError) { try folder.sync() } catch { throw Refusal(undecided: error) }
    }
}
