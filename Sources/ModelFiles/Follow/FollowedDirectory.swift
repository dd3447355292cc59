internal import Glibc
package import HoldfastBase
internal import NIOPosix
internal import ReplicaCore
internal import Synchronization

/// The directory of a follower: versions side by side, of which one is in force. It knows nothing of the network.
///
/// Invariants:
/// 1. One process at a time has the directory.
/// 2. A version comes into force by one rename, and only after all its files are checked and fsynced.
/// 3. A folder stays while it is in force, or while a reader holds a shared `flock` on it. It loses its name before it
///    loses a file.
/// 4. The state and the set of folders change only on the thread `changes`. So a switch never waits for hashing, and a
///    cancelled task can still switch back.
package final class FollowedDirectory: Sendable {
    private struct Memory {
        var state: FollowerState
        /// The state before the last switch.
        var undo: FollowerState?
        /// The version whose files were wrong at their last check.
        var damaged: String?
        var preparing: Set<String> = []
        /// Nil after `close`.
        var lock: FollowerLock?
    }

    private static let changes = WorkThreads(count: 1)

    private let home: FollowerHome
    private let shelf: VersionShelf
    private let memory: Mutex<Memory>

    /// The folder of the model, as an absolute path without links.
    package var path: String { home.folder.path }
    /// The version in force; nil if there is none, or its files are damaged.
    package var current: ServedVersion? {
        absolute(memory.withLock { $0.state.current?.id == $0.damaged ? nil : $0.state.current })
    }
    /// The last version with other files, while it is kept.
    package var previous: ServedVersion? { absolute(memory.withLock { $0.state.previous }) }
    package var position: FollowerPosition? { memory.withLock { $0.state.position } }
    /// Why the version on disk cannot be used until it is prepared again; nil if it can.
    package var damage: String? {
        absolute(memory.withLock { $0.state.current?.id == $0.damaged ? $0.state.current : nil }).map {
            "Files of \($0.name)@\($0.version) in '\($0.path)' are missing or changed. The follower fetches them again."
        }
    }

    /// Takes the directory, finishes what a crash has interrupted, and reads the version in force to check it.
    ///
    /// - Throws: with the detail `reason`, which is `foreign` for a directory of somebody else, and `followed` if another
    ///   follower runs there.
    package static func open(
        _ path: String, following reference: ModelReference, layout: FollowerLayout, isGuest: Bool = false
    ) async throws(HoldfastError) -> FollowedDirectory {
        try NameRules.check(reference.name)
        let directory = try await changes.run { () throws(HoldfastError) in
            try FollowedDirectory(
                FollowerHome(path, model: reference.name, layout: layout), following: reference, isGuest: isGuest)
        }
        try await directory.checkCurrent()
        return directory
    }

    /// Whether the version in force still has its folder and its links. It reads none of the version's files.
    package func isInPlace() async throws(HoldfastError) -> Bool {
        try await change { [home] () throws(HoldfastError) in
            guard let id = self.current?.id else { return true }
            return try home.shows(id)
        }
    }

    /// Checks the files of the version in force. If they are right, it repairs the links to them.
    /// Otherwise no version is in force until this one is prepared again. Keeps (2).
    package func checkCurrent() async throws(HoldfastError) {
        guard let id = current?.id else { return }
        let isSound = try await shelf.isSound(id)
        try await change { [home] () throws(HoldfastError) in
            guard isSound else {
                self.memory.withLock { $0.damaged = id }
                self.memory.withLock { $0.lock }?.sign("starting\n")
                return
            }
            guard try home.pointer() == id else { return try self.commit(self.memory.withLock { $0.state }) }
            try home.point(at: id)
            try home.sync()
        }
    }

    private init(_ home: FollowerHome, following reference: ModelReference, isGuest: Bool) throws(HoldfastError) {
        let lock = try FollowerLock(home, isGuest: isGuest)  // Keeps (1).
        try FollowerState.syncFound(in: home)
        let saved = try FollowerState.read(in: home)
        var state = FollowerState(reference: reference.description, layout: home.layout.rawValue)
        if let saved, let current = saved.current {
            guard current.name == reference.name, saved.layout == state.layout else {
                throw FollowerHome.foreign(
                    home.folder.path, "it follows \(saved.reference) in the layout \(saved.layout)")
            }
            (state.current, state.previous, state.position) = (current, saved.previous, saved.position)
            state.twin = saved.twin
        } else if let position = saved?.position {
            // No version is in force, perhaps because the first one was refused.
            state.position = saved?.reference == state.reference ? position : FollowerPosition(revision: 0)
        }
        if state.position?.refusal?.isOfReader == true, try !Checkers(home).areExpected() {
            state.position?.refusal = nil
        }
        // A pointer that has lost its state stays, because engines use it. The next switch gives it a name again.
        let (pointer, isUnsettled) = (try home.pointer(), try FollowerState.isUnsettled(in: home))
        if saved != nil || pointer == nil {
            if let id = state.current?.id, try home.versions().existing(id) == nil { state.current = nil }
            if let id = state.previous?.id, try home.versions().existing(id) == nil { state.previous = nil }
            if state != saved || pointer != state.current?.id || isUnsettled {
                try state.enact(in: home, movingPointer: state.current == nil)  // Keeps (2): nothing is checked yet.
                try FollowerState.settle(in: home)
            }
        }
        self.home = home
        shelf = VersionShelf(home)
        memory = Mutex(Memory(state: state, lock: lock))
    }

    /// Makes a version whole and durable beside the others, and mends it if it is damaged. For a version that is there,
    /// it asks `source` nothing. What a failed or cancelled call has fetched is used by the next one.
    @discardableResult
    package func prepare(
        _ version: ModelVersion, from source: any ChunkSource, progress: (@Sendable (TransferProgress) -> Void)? = nil
    ) async throws(HoldfastError) -> (fetchedBytes: UInt64, wireBytes: UInt64, files: [ModelFile]) {
        guard Digest(hex: version.root) != nil else {
            throw HoldfastError(.corrupted, "The node gave a damaged description of \(version.reference).")
        }
        let id = String(version.root.prefix(40))
        try await change { () throws(HoldfastError) in
            guard self.memory.withLock({ $0.preparing.insert(id).inserted }) else {
                throw HoldfastError(.overloaded, "The follower is preparing \(version.reference) already.")
            }
        }
        defer { memory.withLock { _ = $0.preparing.remove(id) } }
        do throws(HoldfastError) {
            let result = try await shelf.build(version, as: id, like: current?.id, from: source, progress: progress)
            memory.withLock { if $0.damaged == id { $0.damaged = nil } }
            return result
        } catch {
            throw ChunkFault.reading(version, error)
        }
    }

    /// Puts a version in force that was just prepared.
    @discardableResult
    package func switchTo(
        _ version: ModelVersion, position: FollowerPosition? = nil
    ) async throws(HoldfastError) -> ServedVersion {
        try await change { [home] () throws(HoldfastError) -> ServedVersion in
            let before = self.memory.withLock { $0.state }
            var served = ServedVersion(
                name: version.name, version: version.version, root: version.root, path: "",
                sinceMilliseconds: WallClock.milliseconds)
            served.path = home.place(of: served.id)
            guard try home.versions().existing(served.id) != nil else {  // Keeps (2).
                throw HoldfastError(.notFound, "'\(self.path)/\(served.path)' was removed before the switch.")
            }
            var state = before
            if let old = before.current, old.root == served.root, old.version == served.version {
                served = old
            } else {
                self.memory.withLock { $0.undo = before }
                state.twin = before.current?.root == served.root ? before.current : nil
            }
            if let old = before.current, old.root != served.root { state.previous = old }
            (state.current, state.position) = (served, position ?? before.position)
            try self.commit(state)
            return self.absolute(served) ?? served
        }
    }

    /// Undoes the last switch, also one from before the start. The version that returns is accepted, and its command is
    /// owed. If there is nothing sound to go back to, no version is in force.
    @discardableResult
    package func switchBack() async throws(HoldfastError) -> ServedVersion? {
        let (back, behind) = memory.withLock { memory -> (ServedVersion?, ServedVersion?) in
            if let undo = memory.undo { return (undo.current, undo.previous) }
            return memory.state.twin.map { ($0, memory.state.previous) } ?? (memory.state.previous, nil)
        }
        // The check has a task of its own, because the caller's may be cancelled. Files that cannot be read are not sound.
        let isSound = await Task { [shelf] () -> Bool in
            guard let back else { return false }
            return (try? await shelf.isSound(back.id)) == true
        }.value
        try await change { () throws(HoldfastError) in
            var state = self.memory.withLock { $0.state }
            (state.current, state.previous, state.twin) = (isSound ? back : nil, behind, nil)
            // After a crash, it must not count as untried, or the follower would go back from it too.
            let accepted = state.current?.identity
            state.position?.accepted = accepted
            state.position?.isCommandOwed = true
            state.position?.rollout = nil
            try self.commit(state)
            self.memory.withLock { $0.undo = nil }
        }
        return current
    }

    /// Keeps the position for the next start.
    package func save(_ position: FollowerPosition) async throws(HoldfastError) {
        try await change { () throws(HoldfastError) in
            var state = self.memory.withLock { $0.state }
            guard state.position != position, state.current != nil else { return }
            state.position = position
            try self.commit(state, movingPointer: false)
        }
    }

    /// Removes versions and unfinished work, except for `roots`, the version in force, and those that readers hold.
    package func prune(keeping roots: Set<String>) async throws(HoldfastError) {
        let trash = try await change { [home] () throws(HoldfastError) -> DirectoryHandle? in
            guard let manifests = try home.own.existing("manifests") else { return nil }
            let (state, preparing) = self.memory.withLock { ($0.state, $0.preparing) }
            let kept = preparing.union(roots.map { String($0.prefix(40)) })
                .union([state.current?.id, try home.pointer()].compactMap { $0 })
            let (trash, versions) = (try home.own.directory("trash", creating: true), try home.versions())
            func discard(_ id: String, of place: DirectoryHandle?) throws(HoldfastError) {
                guard let place, try place.status(id) != nil else { return }
                try place.move(id, to: String(UInt64.random(in: 0...UInt64.max)), in: trash, replacing: true)
            }
            for id in try manifests.names() where !kept.contains(id) || home.layout == .triton {
                let folder = try versions.existing(id)
                guard folder?.lock() != false else { continue }  // Keeps (3).
                defer { folder?.unlock() }
                try home.removeNumbers(of: id, exceptHighest: kept.contains(id))
                if kept.contains(id) { continue }
                try discard(id, of: versions)
                try discard(id, of: home.own.existing("work"))
                try manifests.unlink(id)
                self.shelf.forget(id)
                self.memory.withLock { if $0.state.previous?.id == id { $0.state.previous = nil } }
            }
            return trash
        }
        guard let trash else { return }
        try await WorkThreads.models.run { () throws(HoldfastError) in
            try trash.removeAll()
        }
    }

    /// Lets the readers check the version in force, and throws if one refuses it.
    package func askReaders(about version: ServedVersion, patience: Duration) async throws(HoldfastError)
        -> ReadersAnswer
    {
        try await ask(Checkers.Subject(version.name, version.version, root: version.root), isFirst: false, patience)
            ?? .ended
    }

    /// Lets the readers check a prepared version. Throws if one refuses it, or if readers are expected and none is there.
    package func requireReadersToPass(_ version: ModelVersion, patience: Duration) async throws(HoldfastError) {
        let answer: ReadersAnswer?
        do throws(HoldfastError) {
            let subject = Checkers.Subject(version.name, version.version, root: version.root)
            answer = try await ask(subject, isFirst: true, patience)
        } catch {
            let isRefusal = error.code == .preconditionFailed && error.details.isEmpty && !Task.isCancelled
            throw isRefusal ? .ofReader(error.message) : error
        }
        if answer == .ended { throw .ofReader("All readers have ended during their checks.") }
        guard answer == nil else { return }
        let refusal = position?.refusal.flatMap { $0.identity == "\(version.version) \(version.root)" ? $0 : nil }
        throw Checkers(home).lack(after: refusal?.reason)
    }

    /// Returns nil if readers are expected, and none is there.
    ///
    /// - Parameter isFirst: it also waits for readers that are loading the version.
    private func ask(
        _ subject: Checkers.Subject, isFirst: Bool, _ patience: Duration
    ) async throws(HoldfastError) -> ReadersAnswer? {
        let (checkers, end) = (Checkers(home), ContinuousClock.now + patience)
        let asked = try await change { () throws(HoldfastError) -> [String]? in
            guard try checkers.areExpected() else { return nil }
            let living = try checkers.living(checking: subject.root)
            if !living.isEmpty { try checkers.ask(about: subject) }
            return living
        }
        guard var silent = asked else { return .nobody }
        if silent.isEmpty { return nil }
        var result = ReadersAnswer.ended
        while !silent.isEmpty {
            guard .now < end, (try? await Task.sleep(for: .milliseconds(20))) != nil else {
                throw HoldfastError(.preconditionFailed, "A reader's check did not end in time.")
            }
            let answers = try await change { [silent] () throws(HoldfastError) in
                try checkers.answers(of: silent, excusingLoadsOf: isFirst ? nil : subject.root)
            }
            silent = answers.silent
            if result != .passed, answers.best != .ended { result = answers.best }
        }
        return result
    }

    /// The reason for a guest to leave, if another follower waits for the directory.
    package var claim: HoldfastError? { FollowerLock.isClaimed(home) ? FollowerLock.followed(home, by: "") : nil }

    /// Tells other processes that the version in force is checked, and is the one to begin with. Until then, the lock
    /// ends with the line `starting`. This call does not wait.
    package func markReady() {
        Self.changes.pool.submit { _ in
            self.memory.withLock { $0.lock }?.sign("")
        }
    }

    /// Lets the next follower in.
    package func close() async {
        // What stays behind does no harm: any follower may take a directory that never had a version.
        try? await change { [home] () throws(HoldfastError) in try home.removeIfUnused() }
        memory.withLock { $0.lock = nil }
    }

    /// Keeps (4), and (1) if somebody has removed the lock with the directory.
    private func change<Value: Sendable>(
        _ body: @escaping @Sendable () throws(HoldfastError) -> Value
    ) async throws(HoldfastError) -> Value {
        try await Self.changes.run { [home] () throws(HoldfastError) -> Value in
            guard let lock = self.memory.withLock({ $0.lock }), try lock.isNamed() else {
                throw HoldfastError(
                    .preconditionFailed, "Somebody has removed or moved '\(home.own.path)' while the follower ran.",
                    details: ["reason": "removed", "file": home.own.path])
            }
            return try body()
        }
    }

    private func commit(_ state: FollowerState, movingPointer: Bool = true) throws(HoldfastError) {
        try state.enact(in: home, movingPointer: movingPointer)
        memory.withLock { $0.state = state }
        do throws(HoldfastError) {
            try FollowerState.settle(in: home)
        } catch {
            throw HoldfastError(.outcomeUnknown, "The switch is made, but may not survive a crash. \(error.message)")
        }
    }

    private func absolute(_ version: ServedVersion?) -> ServedVersion? {
        guard var version else { return nil }
        version.path = "\(path)/\(home.place(of: version.id))"
        return version
    }
}
