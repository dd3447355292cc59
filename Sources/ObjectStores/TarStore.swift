internal import CHoldfast
internal import Glibc
package import NIOCore
package import NIOPosix
package import ReplicaCore
internal import Storage
internal import Synchronization

/// Keeps all objects in one tar file, which `tar xf` unpacks into what a `DirectoryStore` reads.
///
/// 1. The file has its name only when it is whole and durable. Until then it is the draft, `PATH.new`.
/// 2. Only the holder of the draft's lock writes, renames or removes the draft. Without locks, only its maker does.
/// 3. Each write reserves its own range of the file. A failed write leaves a hole, so the draft is never finished.
/// 4. Objects outside `objects/` stay in memory until the end, so they can be replaced and deleted.
package final class TarStore: ObjectStore {
    private enum Phase {
        case writing, finishing, complete, abandoned
        case failed(Refusal)
    }

    private struct State {
        var phase: Phase
        var size = 0
        var extents: [String: TarFormat.Extent] = [:]
        var namesInWriting: Set<String> = []
        var held: [String: ByteBuffer] = [:]
    }

    private let path: String
    private let threads: NIOThreadPool
    private let file: OpenFile
    private let state: Mutex<State>

    /// Starts a new file. Throws `alreadyExists` if the path is taken, and `unavailable` if another writer is at work.
    package init(creating path: String, threads: NIOThreadPool) throws(Refusal) {
        var status = stat()
        guard lstat(path, &status) != 0 else { throw Self.exists(path) }
        let file: OpenFile
        do { file = try Self.openDraft(of: path) } catch { throw Refusal(thrown: error) }
        self.file = file
        self.path = path
        self.threads = threads
        state = Mutex(State(phase: .writing))
    }

    /// Opens a finished file, and checks everything in it except for the content of the objects.
    package init(reading path: String, threads: NIOThreadPool) throws(Refusal) {
        var state = State(phase: .complete)
        let file: OpenFile
        do { file = try Self.openFinished(path, into: &state) } catch { throw Refusal(thrown: error) }
        self.file = file
        self.path = path
        self.threads = threads
        self.state = Mutex(state)
    }

    /// The size of the file.
    package var bytes: UInt64 { state.withLock { UInt64($0.size) } }

    package func list(_ prefix: String) async throws(Refusal) -> [StoredObject] {
        try ObjectName.check(prefix: prefix)
        let found = state.withLock { state in
            state.extents.filter { $0.key.hasPrefix(prefix) }.map { ($0.key, $0.value.bytes) }
                + state.held.filter { $0.key.hasPrefix(prefix) }.map { ($0.key, $0.value.readableBytes) }
        }
        return found.map { StoredObject(name: $0, bytes: UInt64($1)) }.sorted { $0.name < $1.name }
    }

    package func get(_ name: String, bytesMax: Int) async throws(Refusal) -> ByteBuffer? {
        try ObjectName.check(name)
        let (held, extent) = state.withLock { ($0.held[name], $0.extents[name]) }
        guard let size = held?.readableBytes ?? extent?.bytes else { return nil }
        guard size <= min(bytesMax, Int(Int32.max)) else { throw .tooLarge(name, in: path, bytesMax: bytesMax) }
        guard let extent else { return held }
        return try await threads.perform {
            let buffer = try self.file.buffer(at: extent.offset, count: size)
            guard buffer.readableBytes == size else { throw TarFormat.damaged(self.path) }
            return buffer
        }
    }

    package func put(_ name: String, _ bytes: ByteBuffer, replacing: Bool) async throws(Refusal) {
        try ObjectName.check(name)
        guard name.utf8.count <= TarFormat.nameBytesMax else {
            throw Refusal(.invalidArgument, "The name \(name) is too long for a tar file. Use at most 100 bytes.")
        }
        try await threads.perform {
            let offset: Int? = try self.state.withLock { state in
                try self.checkWritable(state)
                guard name.hasPrefix("objects/") else {
                    guard replacing || state.held[name] == nil else { throw Refusal.taken(name, in: self.path) }
                    state.held[name] = bytes
                    return nil
                }
                guard state.extents[name] == nil, state.namesInWriting.insert(name).inserted else {
                    throw replacing ? self.fixed(name) : Refusal.taken(name, in: self.path)
                }
                defer { state.size += Self.room(for: bytes) }
                return state.size
            }
            guard let offset else { return }
            try self.failingForGood { try self.write(name, bytes, at: offset) }
            self.state.withLock {
                $0.namesInWriting.remove(name)
                $0.extents[name] = TarFormat.Extent(offset: offset + TarFormat.blockBytes, bytes: bytes.readableBytes)
            }
        }
    }

    /// Removes objects outside `objects/`. Throws `permissionDenied` for an object that is in the file already.
    package func delete(_ names: [String]) async throws(Refusal) {
        for name in names { try ObjectName.check(name) }
        try state.withLock { state throws(Refusal) in
            try checkWritable(state)
            for name in names where state.extents[name] != nil { throw fixed(name) }
            for name in names { state.held[name] = nil }
        }
    }

    /// Makes the file durable under its name, and returns its size. Call it after all puts have returned.
    package func finish() async throws(Refusal) -> UInt64 {
        try await threads.perform {
            let (held, start) = try self.state.withLock { state in
                try self.checkWritable(state)
                guard state.namesInWriting.isEmpty else {
                    throw Refusal(.unavailable, "\(self.path) is still being written. Wait for the writes to end.")
                }
                state.phase = .finishing
                return (state.held, state.size)
            }
            try self.failingForGood { try self.complete(with: held, at: start) }
            do throws(FileError) {
                try FileTree.syncDirectory(FileTree.parent(of: self.path))
            } catch {
                throw Refusal(undecided: error)
            }
            return self.bytes
        }
    }

    /// Removes the draft, also in a cancelled task. A finished file stays.
    package func abandon() async {
        let hasDraft = state.withLock { state in
            switch state.phase {
            case .writing, .failed: state.phase = .abandoned
            case .finishing, .complete, .abandoned: return false
            }
            return true
        }
        guard hasDraft else { return }
        let removal = Task {
            try await threads.perform {
                let folder = try Self.openFolder(of: self.path)
                let draft = Self.lastName(of: self.path) + ".new"
                if try folder.holds(self.file, as: draft) { _ = unlinkat(folder.descriptor, draft, 0) }
            }
        }
        _ = await removal.result
    }

    /// Does nothing: the file stays open as long as the store exists, because it holds the lock (invariant 2).
    package func close() async {}

    // MARK: Writing

    private static func room(for bytes: ByteBuffer) -> Int {
        TarFormat.blockBytes + bytes.readableBytes + TarFormat.padding(after: bytes.readableBytes)
    }

    /// The padding is not written: a gap in a new file reads as zeros.
    private func write(_ name: String, _ bytes: ByteBuffer, at offset: Int) throws {
        try file.write(TarFormat.header(name: name, bytes: bytes.readableBytes), at: offset)
        try file.writeOut(bytes, at: offset + TarFormat.blockBytes)
    }

    private func complete(with held: [String: ByteBuffer], at start: Int) throws {
        var offset = start
        for (name, bytes) in held.sorted(by: { $0.key < $1.key }) {
            try write(name, bytes, at: offset)
            offset += Self.room(for: bytes)
        }
        try file.write(TarFormat.end, at: offset)
        try file.sync()
        let folder = try Self.openFolder(of: path)
        let name = Self.lastName(of: path)
        guard try folder.holds(file, as: name + ".new") else {
            throw Refusal(.unavailable, "Somebody removed \(path).new while it was written. Try again.")
        }
        guard try folder.renameExclusive(name + ".new", to: name) else { throw Self.exists(path) }
        chf_unlock(file.descriptor)
        state.withLock { ($0.phase, $0.size) = (.complete, offset + TarFormat.end.count) }
    }

    /// Invariant 3.
    private func failingForGood(_ work: () throws -> Void) throws(Refusal) {
        do {
            try work()
        } catch {
            let refusal = Refusal(thrown: error)
            state.withLock { $0.phase = .failed(refusal) }
            throw refusal
        }
    }

    private func checkWritable(_ state: State) throws(Refusal) {
        switch state.phase {
        case .writing: return
        case .failed(let refusal): throw refusal
        case .finishing, .complete, .abandoned:
            throw Refusal(.permissionDenied, "\(path) cannot be changed. Write a new file.")
        }
    }

    private func fixed(_ name: String) -> Refusal {
        Refusal(.permissionDenied, "The object \(name) in \(path) cannot be changed. Write a new file.")
    }

    // MARK: Opening

    private static func exists(_ path: String) -> Refusal {
        Refusal(.alreadyExists, "\(path) exists already. Choose another name, or remove the file.")
    }

    private static func lastName(of path: String) -> String { ObjectName.split(path).last }

    private static func openFolder(of path: String) throws(FileError) -> OpenFile {
        try OpenFile(FileTree.parent(of: path), O_RDONLY | O_DIRECTORY)
    }

    private static func openDraft(of path: String) throws -> OpenFile {
        let folder = try openFolder(of: path)
        let draft = lastName(of: path) + ".new"
        let busy = Refusal(.unavailable, "Another program is writing \(path). Wait for it, or choose another name.")
        /// False if the file system has no locks.
        func lock(_ file: borrowing OpenFile) throws -> Bool {
            errno = chf_lock_exclusive(file.descriptor)
            if [ENOLCK, ENOSYS, EOPNOTSUPP, EINVAL].contains(errno) { return false }
            guard errno == 0 || errno == EWOULDBLOCK else { throw FileError.now("lock", file.path) }
            // The last holder may have renamed the file between our open and our lock.
            guard errno == 0, try folder.holds(file, as: draft) else { throw busy }
            return true
        }
        // A leftover is removed and not emptied: after a crash, it may be a second name of a finished file.
        if try folder.entry(draft) != nil {
            let leftover = try OpenFile(draft, in: folder, O_RDWR | O_NONBLOCK | O_NOCTTY)
            guard try lock(leftover) else {
                throw Refusal(
                    .unavailable,
                    "\(leftover.path) exists, and this file system has no locks. Remove it if nobody is writing it.")
            }
            guard unlinkat(folder.descriptor, draft, 0) == 0 else { throw FileError.now("remove", leftover.path) }
        }
        do {
            let file = try OpenFile(draft, in: folder, O_RDWR | O_CREAT | O_EXCL)
            _ = try lock(file)
            return file
        } catch let error as FileError where error.number == EEXIST {
            throw busy
        }
    }

    private static func openFinished(_ path: String, into state: inout State) throws -> OpenFile {
        do {
            let file = try OpenFile(path, O_RDONLY | O_NONBLOCK | O_NOCTTY)
            let (size, isRegular) = try file.status()
            guard isRegular else { throw TarFormat.foreign(path) }
            (state.size, state.extents) = (size, try TarFormat.index(file, size: size))
            return file
        } catch let error as FileError where error.isMissing {
            throw Refusal(.notFound, "\(path) does not exist. Check the name.")
        }
    }
}
