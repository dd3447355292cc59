internal import ReplicaCore

/// What `BucketKeeper` has of a simulated node.
///
/// It is `Sendable` because everything in a world runs on one thread.
struct BucketHost<Node: Services>: BucketServices, @unchecked Sendable {
    let node: Node
    /// The node whose timers this host uses. A clone uses those of its original.
    let timers: SimulatedServices
    let bucket: SimulatedBucket

    private var clone: ClonedCluster? { node as? ClonedCluster }
    private var runs: Bool { timers.ended == nil && clone?.runs != false }

    func start() {
        let keeper = BucketKeeper(at: self, settings: bucket.settings, writers: RecordWriters())
        timers.run { await keeper.run() }
        timers.run { await keepPurging(with: keeper) }
    }

    /// An operator erases and purges now and then, and names every version that only the bucket has.
    private func keepPurging(with keeper: BucketKeeper<Self>) async {
        var calmRounds = 0
        while await node.sleeps(.seconds(1)), runs {
            guard node.leads, let record = node.state.bucket, record.takesChunks,
                timers.world.isCalm || clone != nil || bucket.dice.chance(perMille: 300)
            else { continue }
            var (dry, sweep) = (BucketSweep(.all), BucketSweep(bucket.dice.chance(perMille: 300) ? .erased : .all))
            dry.isDry = true
            if timers.world.isCalm { calmRounds += 1 }
            // The bucket comes to rest only after such a purge, so chance must not put it off for ever.
            let isThorough = calmRounds % 4 == 3
            if isThorough { sweep = BucketSweep(.all) }
            do throws(Refusal) {
                if bucket.dice.chance(perMille: 500) || isThorough {
                    let left = try await keeper.sweep(dry, record).versions.values.map(\.stored)
                    (sweep.names, sweep.contents) = (left.map(\.fullName).sorted(), left.map(\.contentID).sorted())
                }
                let held = try await keeper.sweep(sweep, record).heldObjects
                bucket.tally.held += Int(held)
            } catch {
                node.log(.debug, "a purge gives up", ["reason": error.message])
            }
        }
    }

    func random() -> UInt64 { bucket.dice.next() }

    func open(_ record: BucketRecord) throws(Refusal) -> any OpenBucket { Opened(host: self, url: record.url) }

    func obtainable(_ chunks: [ChunkID]) throws(Refusal) -> [ChunkID] {
        guard runs else { throw .stopping }
        if let clone { return chunks.filter(clone.files.contains) }
        let members = node.state.members.everyone.map(timers.world.node).filter(\.isRunning)
        return chunks.filter { chunk in members.contains { $0.chunks.holds(chunk) } }
    }

    func isHeld(_ chunk: ChunkID) -> Bool { false }
    func isCopy(of record: BucketRecord) -> Bool? { false }
    func backups(lacking versions: [StoredVersion]) -> [[String]] { versions.map { _ in [] } }
    func noteRenewal(_ result: Result<BucketLedger, Refusal>, of record: BucketRecord, forImport: Bool) {}
    func noteSweep(_ failure: Refusal?) {}
    func noteRecording(_ failure: Refusal?) {}
    func needsFullRead(_ chunk: ChunkID) -> Bool { false }
    var isImporting: Bool { false }

    func hasEverything(_ member: UInt64, leaving: [UInt64]) async -> Bool {
        guard clone == nil else { return false }
        let answer = try? await timers.ask(member, patience: .milliseconds(500)) { there throws(Refusal) in
            guard there.ended == nil, let record = there.state.bucket else { return false }
            return record.leaving == leaving && there.process.evictedChunks().isEmpty
        }
        return answer == true
    }

    private struct Opened: OpenBucket {
        let host: BucketHost
        let url: String

        private var bucket: SimulatedBucket { host.bucket }
        private var node: SimulatedServices { host.timers }
        var serverMilliseconds: UInt64? { nil }

        func name(of object: BucketObject) -> String { SimulatedBucket.name(of: object) }
        func name(of claim: BucketClaim) -> String { SimulatedBucket.name(of: claim) }

        func claims() async throws(Refusal) -> [BucketClaim] {
            try await look { $0.claims.values.sorted() }
        }

        func put(_ claim: BucketClaim) async throws(Refusal) {
            try await change("puts \(name(of: claim))") { $0.claims[SimulatedBucket.name(of: claim)] = claim }
        }

        func store(_ object: BucketObject, from source: BucketObject?) async throws(Refusal) -> BucketRow? {
            if let source, try await row(of: source) == nil { return nil }
            if source == nil, try host.obtainable([object.chunk]).isEmpty { return nil }
            if !bucket.places[url, default: SimulatedBucket.Place()].everPut.insert(object).inserted {
                node.world.fail("the name \(name(of: object)) is used twice, so a late deletion could hit it")
            }
            try await change("puts \(name(of: object))") { $0.objects[SimulatedBucket.name(of: object)] = object }
            guard let row = try await row(of: object) else {
                throw Refusal(.unavailable, "the bucket did not keep an object")
            }
            bucket.tally.puts += 1
            return row
        }

        func row(of object: BucketObject) async throws(Refusal) -> BucketRow? {
            let isWhole = try await look { $0.objects[name(of: object)] != nil && !goesWrong(10) }
            return isWhole ? BucketRow(object, rawBytes: 1, storedBytes: 1) : nil
        }

        func isReadable(_ row: BucketRow) async throws(Refusal) -> Bool { try await self.row(of: row.object) != nil }

        func list(of chunk: ChunkID) async throws(Refusal) -> [ListedObject] {
            try await list(nil).filter { tag(inName: $0.name) == keyedHash(chunk.bytes) }
        }

        func keyedHash(_ bytes: [UInt8]) -> UInt64 { SimulatedBucket.hash(bytes) }
        func tag(inName name: String) -> UInt64 { name.split(separator: ".").last.flatMap { UInt64($0) } ?? 0 }

        func names(below prefix: String) async throws(Refusal) -> [String] {
            try await look { $0.documents.keys.filter { $0.hasPrefix(prefix) }.sorted() }
        }

        func document(at name: String) async throws(Refusal) -> [UInt8]? { try await look { $0.documents[name] } }

        func put(_ document: [UInt8], at name: String) async throws(Refusal) {
            let isHold = name.hasPrefix("holds/")
            try await change("puts \(name)", isHold: isHold) { $0.documents[name] = document }
            guard isHold, bucket.places[url]?.documents[name] == document else { return }
            if let clone = host.clone { clone.noteHold() } else { bucket.places[url]?.heldAt.append(node.world.now) }
        }

        func list(_ part: BucketPart?) async throws(Refusal) -> [ListedObject] {
            try await look { place in
                place.objects.sorted { $0.key < $1.key }.filter { _ in !goesWrong(10) }.map {
                    ListedObject(name: $0, generation: $1.generation, random: $1.random, readableBytes: 1)
                }
            }
        }

        func delete(_ names: [String]) async throws(Refusal) {
            for name in names where host.runs && host.clone == nil && bucket.clone?.needs(name) == true {
                node.world.fail("node \(node.process.id) deletes \(name), which a clone holds")
            }
            let isHold = names.allSatisfy { $0.hasPrefix("holds/") }
            try await change("deletes \(names)", isHold: isHold) { [unowned bucket] place in
                for name in names {
                    (place.claims[name], place.documents[name]) = (nil, nil)
                    if place.objects.removeValue(forKey: name) != nil { bucket.tally.deletions += 1 }
                }
            }
        }

        private func goesWrong(_ perMille: Int) -> Bool {
            !node.world.isCalm && node.world.faultsMax > 0 && bucket.dice.chance(perMille: perMille)
        }

        /// One way between the node and the server. Some take long.
        private func travel() async throws(Refusal) {
            guard host.runs else { throw .stopping }
            let time = bucket.dice.between(500, goesWrong(bucket.slowPerMille) ? 1_500_000 : 30_000)
            guard await node.sleeps(.microseconds(time)), host.runs else { throw .stopping }
            if goesWrong(1) { bucket.downUntil = node.world.now + bucket.dice.between(100_000, 5_000_000) }
            guard node.world.isCalm || node.world.now >= bucket.downUntil else {
                throw Refusal(.unavailable, "the bucket is down")
            }
        }

        private func look<Value>(_ body: (SimulatedBucket.Place) -> Value) async throws(Refusal) -> Value {
            try await travel()
            let value = body(bucket.places[url] ?? SimulatedBucket.Place())
            try await travel()
            return value
        }

        private func change(
            _ text: String, isHold: Bool = false, _ body: @escaping (inout SimulatedBucket.Place) -> Void
        )
            async throws(Refusal)
        {
            guard host.runs else { throw .stopping }
            if !bucket.mayChange, !isHold { node.world.fail("node \(node.process.id) of a copy \(text)") }
            try await travel()
            let (world, rate) = (node.world, bucket.faultsPerMille)
            let land = { [unowned world, unowned bucket, url, body] in
                world.note { "the bucket \(text)" }
                body(&bucket.places[url, default: SimulatedBucket.Place()])
                world.checkHolders(of: world.newestMembers)
            }
            let (isLost, isLate) = (goesWrong(rate), goesWrong(rate))
            if !isLost, !isLate { land() }
            // It comes only later, or once more.
            if isLate || goesWrong(rate) {
                bucket.tally.lateChanges += 1
                world.schedule(.bucket(land), after: bucket.dice.between(1_000, bucket.lateness))
            }
            try await travel()
            if isLate, goesWrong(500) { throw Refusal(.outcomeUnknown, "the bucket gave no answer") }
        }
    }
}
