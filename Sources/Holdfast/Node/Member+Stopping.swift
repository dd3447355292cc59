internal import NIOCore
internal import Storage

// The end of a member: leadership first, then whoever waits, then the connections, then the stores.
extension Member {
    /// Frees the space that a running node frees now and then. A local node may never live long enough for that.
    func tidyUp() async {
        await housekeeping.round()
        replica.applyLane.finishSweep()
        do throws(HoldfastError) {
            try await chunks.sweepIfDue()
        } catch {
            logger.error("The space of deleted models could not be freed.", metadata: ["error": "\(error)"])
        }
    }

    /// Hands leadership over, answers what can be answered, and closes everything.
    func stop() async {
        // Only a leader knows what the others hold. So the node tells and records this before it hands leadership over.
        await replica.loop.run { [recollection, replica, state] in
            recollection.tellAcknowledged()
            recollection.check(state.now)
            replica.turn()
        }
        await handOver()
        for clock in running.withLock({ exchange(&$0, with: Running()) }).clocks { clock.cancel() }
        await jobs.stop(meanwhile: stopServing)
        await chunks.stop()
        await shelf.stop()
        await fetchThreads.stop()
        await accessLog.stop()
        fault.end()
        await LaneThread.run("hf-stop") { [self] in
            replica.applyLane.stop()
            replica.readLane.stop()
            replica.scanLane.stop()
            replica.stopFlushing()
            recollection.stop()
            space.stop()
            stores.log.close()
            stores.chunks.markSynced()
            do throws(RowStoreError) {
                try stores.rows.flush()
            } catch {
                logger.error(
                    "This node could not save its database before it stopped. The next start catches up from the log.",
                    metadata: ["error": "\(error)"])
            }
        }
    }

    /// Answers everybody who waits, and closes the connections.
    private func stopServing() async {
        site.stop()
        damage.stop()
        rebuild.stop()
        // First, so that a watch of this process ends instead of beginning anew here.
        router.close()
        let replica = self.replica
        let stopping = HoldfastError(.unavailable, "The node is stopping.")
        await drain()
        state.update { $0.isStopped = true }
        // Whoever still waits is answered before the connections go: it asks another node.
        await replica.loop.run { [watches] in
            watches.stopAll(stopping)
            replica.stop()
            replica.replies.flush()
        }
        await listener.close()
        await replica.loop.run { [peers] in
            // Lets go of the connections that were answered last.
            replica.replies.flush()
            replica.replies.close()
            peers.stop()
        }
    }

    /// Lets the best follower take over while it is still served; tries again, and gives up after a while.
    private func handOver() async {
        for _ in 0..<2 {
            let successor = await replica.loop.run { [replica] in replica.raft.role == .leader ? replica.successor : nil
            }
            guard let successor else { return }
            replica.figures.handOvers.increment()
            // If nobody takes over, the others elect a leader when this one is gone.
            if (try? await replica.ask { .transfer($0, to: successor) }) != nil { return }
        }
    }

    /// Takes nothing new and waits until what is under way is answered, for at most two seconds: without a quorum it never would be.
    private func drain() async {
        let deadline = NIODeadline.now() + .seconds(2)
        await replica.loop.run { [replica] in replica.take(.drain) }
        while NIODeadline.now() < deadline {
            if await replica.loop.run({ [replica] in replica.isQuiet }) { return }
            // Detached, so that a cancelled caller waits as well.
            await Task.detached { try? await Task.sleep(nanoseconds: 2_000_000) }.value
        }
    }
}
