internal import Primitives
internal import Logging
internal import NIOCore
internal import RaftCore
internal import ReplicaCore
internal import Storage

/// A state snapshot on its way into this node.
struct IncomingSnapshot {
    /// Fetches it.
    var task: Task<Void, Never>?
    /// Its verified rows, until they are in force.
    var rows: StagedRows?
    /// Grows with every failure in a row, so that a full disk is not filled in a circle.
    var pause = RetryPause()
}

/// A follower's word that it will not install a state snapshot that it was offered.
struct SnapshotRefusal: Sendable, Equatable {
    /// The log index of the snapshot.
    var index: LogIndex
    /// What came was not what its manifest names: the same one should not be offered again.
    var isBad: Bool

    func encode(into buffer: inout ByteBuffer) {
        buffer.writeMultipleIntegers(index, isBad ? 1 : 0 as UInt8, endianness: .little)
    }

    static func decode(_ buffer: inout ByteBuffer) -> SnapshotRefusal? {
        guard let (index, bad) = buffer.readMultipleIntegers(endianness: .little, as: (UInt64, UInt8).self) else {
            return nil
        }
        return SnapshotRefusal(index: index, isBad: bad != 0)
    }
}

// Making, fetching and installing state snapshots; the engine says when.
extension Replica {
    // MARK: Leader

    func makeCheckpoint(for node: NodeID, atLeast index: LogIndex) {
        logger.info("A follower needs a state snapshot.", metadata: ["node": "\(node)", "log-start": "\(index)"])
        Task { [shelf, logger, inbox] in
            var snapshot: Snapshot?
            do throws(HoldfastError) {
                let checkpoint = try await shelf.checkpoint(atLeast: index)
                let head = checkpoint.manifest.head
                snapshot = Snapshot(
                    index: head.state.index, term: head.state.term, configuration: head.members.confState,
                    data: checkpoint.encoded)
            } catch {
                logger.warning(
                    "No checkpoint could be made for a follower.",
                    metadata: ["node": "\(node)", "error": "\(error.message)"])
            }
            inbox.post { [snapshot] in $0.replica.take(.checkpoint(snapshot)) }
        }
    }

    // MARK: Follower

    /// Fetches the state that a leader offers, or a newer one.
    func fetchSnapshot(_ message: Message) {
        let manifest: SnapshotManifest
        do throws(HoldfastError) {
            manifest = try SnapshotManifest.decode(message.snapshot?.data ?? [])
            try fetch.check(manifest)
        } catch {
            logger.error("A state snapshot was refused.", metadata: ["from": "\(message.from)", "error": "\(error)"])
            return take(.fetchFailed(isBad: true))
        }
        logger.notice("Fetching a state snapshot.", metadata: ["index": "\(manifest.head.state.index)"])
        incoming.task = Task { [fetch, inbox] in
            let result: Result<StagedRows, HoldfastError>
            do throws(HoldfastError) {
                let rows = try await fetch.run(.exactly(manifest, from: message.from))
                guard await inbox.member?.mayReplaceRows(with: rows, from: message.from) ?? false else {
                    rows.discard()
                    fetch.counters.count { $0.failed += 1 }
                    throw HoldfastError(.unavailable, "The snapshot may lack writes that are committed here.")
                }
                result = .success(rows)
            } catch {
                result = .failure(error)
            }
            inbox.post { $0.replica.fetched(result) }
        }
    }

    private func fetched(_ result: Result<StagedRows, HoldfastError>) {
        incoming.task = nil
        switch result {
        case .success(let rows):
            guard !isStopped else { return rows.discard() }
            incoming.rows = rows
            take(.fetched(rows.manifest.head))
        case .failure(let error):
            guard !isStopped else { return }
            logger.warning("A state snapshot could not be fetched.", metadata: ["error": "\(error.message)"])
            let isBad = error.code == .corrupted || error.code == .notFound || error.code == .incompatible
            loop.assumeIsolated().scheduleTask(in: TimeAmount(incoming.pause.next())) {
                self.take(.fetchFailed(isBad: isBad))
            }
        }
    }

    func dropFetched() {
        incoming.rows?.discard()
        incoming.rows = nil
    }

    func installSnapshot() {
        guard let rows = incoming.rows else { preconditionFailure("a snapshot was accepted whose rows are not here") }
        incoming.rows = nil
        fetch.counters.count { $0.installed += 1 }
        applyLane.install(rows)
    }

    func installEnded() {
        incoming.pause.reset()
        fetch.staging.onStep(.done)
    }
}
