internal import Primitives
internal import Logging
internal import NIOCore
internal import NIOPosix
internal import ReplicaCore
internal import Storage
internal import Transport

/// Fetches the rows of a node anew whose own cannot be read, before the node starts. Its log stays as it is.
///
/// ```
///   mark repair-rows ─▶ a state snapshot of any peer, at or above the log's start ─▶ in force ─▶ the old rows to the
///   quarantine ─▶ mark removed ─▶ the node starts as ever: its log is applied on top
/// ```
/// A restart at any point begins at the front, and the fetch goes on where it was.
struct RowsRepair {
    let path: String
    let configuration: NodeConfiguration
    let budget: ResourceBudget
    let loops: ClientLoops
    let settings: TransportSettings
    let logger: Logger

    /// Returns when the rows of the directory are whole. Asks its peers again and again, for as long as it takes.
    ///
    /// - Throws: `corrupted` where there is no peer; `unavailable` when cancelled; what the disk refuses.
    func run() async throws(HoldfastError) {
        weak var opened: DataDirectory?
        do {
            let directory = try await LaneThread.run("hf-repair") { () throws(HoldfastError) in
                do throws(DirectoryError) {
                    return try DataDirectory.open(
                        at: path, formatVersionMax: Int(configuration.featureVersionKnown))
                } catch {
                    throw HoldfastError(opening: error, at: path)
                }
            }
            opened = directory
            try await repair(directory)
        }
        // The directory is opened again in a moment: everything that held it must be gone.
        let deadline = NIODeadline.now() + .seconds(5)
        while opened != nil, .now() < deadline {
            await Task.detached { try? await Task.sleep(nanoseconds: 1_000_000) }.value
        }
    }

    private func repair(_ directory: DataDirectory) async throws(HoldfastError) {
        let identity = directory.identity
        let others = await LaneThread.run("hf-repair") { directory.others }
        guard !others.isEmpty else {
            throw HoldfastError(
                .corrupted,
                "The database in \(path) cannot be read, and node \(identity.node) has no other node to "
                    + "copy it from. Restore a backup: holdfast snapshot restore FILE --data DIR")
        }
        let own = directory.address ?? identity.members.first { $0.node == identity.node }?.endpoint
        let endpoint = own.flatMap { Endpoint($0) } ?? Endpoint(host: "local", port: 0)
        let seal = FeatureSeal(directory: directory, configuration: configuration)
        let members = Members(voters: (Array(others.keys) + [identity.node]).sorted())
        let state = MemberState(
            MemberState.Values(
                ReplicatedState(members: members), lineage: directory.lineage, identity: identity, startIndex: 0))
        let keyring = try await LaneThread.run("hf-repair") { () throws(HoldfastError) in
            do {
                let keyring = try Keyring(directory, configuration, logger: logger)
                try keyring.show(on: settings.identity, host: nil, state.now.replicated)
                return keyring
            } catch {
                throw HoldfastError(opening: error, at: path)
            }
        }
        let rules = AdmissionRules(
            directory: directory, keyring: keyring, state: state, featureVersion: seal.known,
            activeFeatureVersion: { 0 })
        let peers = Peers(
            members: others.compactMapValues { Endpoint($0) }, self: identity.node, loops: loops, settings: settings,
            logger: logger,
            introduction: Introduction(rules: rules, endpoint: "\(endpoint)"))
        let threads = WorkThreads(count: 1)
        let fetch = SnapshotFetch(
            plane: PeerSnapshots(peers: peers, members: { state.now.members }),
            staging: SnapshotStaging(directory.layout), threads: threads,
            options: RowStoreOptions(configuration, budget, reserveBytes: directory.reserveBytes),
            cluster: identity.cluster, lineage: { directory.lineage },
            seal: { version throws(HoldfastError) in try await seal.seal(version) }, counters: SnapshotCounters(),
            logger: logger)
        let result: Result<Void, HoldfastError>
        do throws(HoldfastError) {
            result = .success(try await fetchAndAdopt(directory, fetch))
        } catch {
            result = .failure(error)
        }
        await loops.request.run { peers.stop() }
        await threads.stop()
        try result.get()
    }

    private func fetchAndAdopt(_ directory: DataDirectory, _ fetch: SnapshotFetch) async throws(HoldfastError) {
        let layout = directory.layout
        let least = try await LaneThread.run("hf-repair") { () throws(HoldfastError) in
            do throws(LogError) {
                return try LogStore.previousIndex(directory: layout.log) ?? 0
            } catch {
                throw HoldfastError(log: error, at: path)
            }
        }
        logger.critical(
            "The database cannot be read. This node copies it from the others before it starts.",
            metadata: ["found": "\(directory.repairMarks.first { $0.cause == .rows }?.detail ?? "")"])
        try await LaneThread.run("hf-repair") { () throws(HoldfastError) in
            do throws(DirectoryError) {
                try RowsPlace(layout).setDamagedPointerAside(below: layout.quarantine)
            } catch {
                throw HoldfastError(opening: error, at: path)
            }
        }
        let staged = try await fetched(atLeast: max(least, 1), fetch)
        try await LaneThread.run("hf-repair") { () throws(HoldfastError) in
            do {
                // Before the rows: a log whose term is below theirs would pass for one that lost its votes.
                try LogStore.enter(term: staged.manifest.head.state.term, directory: layout.log)
                try staged.putInForce()
                try RowsPlace(layout).setOthersAside(below: layout.quarantine)
                try directory.clearRepairMarks([.rows, .feed])
            } catch let error as SnapshotError {
                throw HoldfastError(error)
            } catch {
                throw HoldfastError(opening: error, at: path)
            }
        }
        logger.notice("The database was copied from another node.", metadata: ["index": "\(staged.index)"])
    }

    private func fetched(
        atLeast index: UInt64, _ fetch: SnapshotFetch
    ) async throws(HoldfastError) -> StagedRows {
        var pause = RetryPause()
        while true {
            do throws(HoldfastError) {
                return try await fetch.run(.atLeast(index))
            } catch {
                if Task.isCancelled {
                    throw HoldfastError(.unavailable, "The node was stopped during its repair. Start it again.")
                }
                if error.code == .resourceExhausted { throw error }
                logger.warning("No other node delivers the database yet.", metadata: ["reason": "\(error.message)"])
                await pause.wait()
            }
        }
    }
}
