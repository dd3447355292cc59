internal import RaftCore
package import ReplicaCore
internal import Storage

// The apply thread, and the thread that flushes the rows.
extension Process {
    func apply(_ entries: [Entry]) {
        for entry in entries {
            applyQueue.append(CommittedEntry(entry))
            world.checkApplied(entry, self)
        }
        startApplying()
    }

    /// Lets the apply thread take what is queued: entries first, and then the rows of a state snapshot.
    func startApplying() {
        guard !isApplying else { return }
        if !applyQueue.isEmpty {
            isApplying = true
            world.schedule(.applied(id, life), after: world.dice.between(20, 400))
        } else if isInstallDue {
            isApplying = true
            isInstallDue = false
            world.schedule(.rowsSwapped(id, life), after: world.dice.between(500, 20_000))
        }
    }

    /// The apply thread has written a group.
    func applied() {
        isApplying = false
        let group = applyQueue
        applyQueue.removeAll(keepingCapacity: true)
        guard let last = group.last else { return }
        if let first = group.first, node.durable.last < last.index || raft.persistedIndex < last.index {
            world.fail("node \(id) applies \(first.index) to \(last.index), durable is \(node.durable.last)")
        }
        let output: ApplyOutput
        do throws(RowError) {
            output = try rows.apply(group, with: &applier)
        } catch {
            return world.fail("node \(id) cannot apply: \(error.message)")
        }
        world.checkState(self, group, output)
        // What was committed until now was committed under the old configuration.
        if !output.configurations.isEmpty { world.observe(self) }
        take(
            .applied(
                Engine.Applied(
                    state: applier.replicated, outcomes: output.outcomes, configurations: output.configurations)))
        let isNewest = world.bucket.map { appliedIndex > $0.newest.index } == true
        if isNewest { world.bucket?.take(rows, record: applier.bucket, at: appliedIndex) }
        noteChunks(output)
        if isNewest, output.hasForgotten { world.checkHolders(of: world.newestMembers) }
        for outcome in output.configurations { world.checkConfigured(outcome, self) }
        sweep.applied(output)
        sweepStep()
        turn()
        startApplying()
    }

    private func sweepStep() {
        guard sweep.isDue else { return }
        do throws(RowError) {
            var batch = WriteBatch()
            _ = try sweep.step(at: applier.readPoint, rowsMax: 16, rows: rows, into: &batch)
            try rows.write(batch)
        } catch {
            world.fail("node \(id) cannot sweep: \(error.message)")
        }
    }

    // MARK: Flushes

    func flushRows(_ index: LogIndex) {
        flushing = (rows, index)
        world.schedule(.rowsFlushed(id, life), after: world.dice.between(1_000, 60_000))
    }

    func rowsFlushed() {
        if let flushing { node.durableRows = flushing.rows }
        take(.flushed(through: flushing?.index))
        flushing = nil
        turn()
    }

    /// Looks after rows, log and chunks now and then.
    func care() {
        tell(.care(writtenBytes: .max / 2, bytesPoint: 0))
        sweepStep()
        careForMemory()
        careForChunks()
    }
}

extension SimulatedRows {
    /// Applies a group of entries, and writes what it changes.
    mutating func apply(_ entries: [CommittedEntry], with applier: inout Applier) throws(RowError) -> ApplyOutput {
        var output = ApplyOutput()
        var batch = WriteBatch()
        try applier.apply(entries, reader: self, hash: QuickHash.self, into: &batch, output: &output)
        try write(batch)
        return output
    }
}

/// A quick hash in the place of SHA-256, which the state machine takes as a parameter.
package struct QuickHash: HashFunction {
    private var words: (UInt64, UInt64) = (0x0123_4567_89AB_CDEF, 0xFEDC_BA98_7654_3210)

    package init() {}

    package mutating func update(_ bytes: UnsafeRawBufferPointer) {
        words.0 = mix(words.0, bytes: bytes)
        words.1 = mix(words.1, words.0)
    }

    package mutating func finish() -> Digest { Digest(words.0, words.1, ~words.0, ~words.1) }
}
