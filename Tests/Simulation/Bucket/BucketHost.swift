internal import ReplicaCore

/// What `BucketKeeper` has of a simulated node.
///
/// It is `Sendable` because everything in a world runs on one thread.
struct BucketHost: BucketServices, @unchecked Sendable {
    let node: SimulatedServices
    let bucket: SimulatedBucket

    func start() { node.run { await BucketKeeper(at: self, settings: bucket.settings).run() } }

    func random() -> UInt64 { bucket.dice.next() }

    func open(_ record: BucketRecord) throws(Refusal) -> any OpenBucket { Opened(host: self, url: record.url) }

    func obtainable(_ chunks: [ChunkID]) throws(Refusal) -> [ChunkID] {
        guard node.ended == nil else { throw .stopping }
        let members = node.state.members.everyone.map(node.world.node).filter(\.isRunning)
        return chunks.filter { chunk in members.contains { $0.chunks.holds(chunk) } }
    }

    func isHeld(_ chunk: ChunkID) -> Bool { false }
    func isCopy(of record: BucketRecord) -> Bool? { false }

    func hasEverything(_ member: UInt64, leaving: [UInt64]) async -> Bool {
        let answer = try? await node.ask(member, patience: .milliseconds(500)) { there throws(Refusal) in
            guard there.ended == nil, let record = there.state.bucket else { return false }
            return record.leaving == leaving && there.process.evictedChunks().isEmpty
        }
        return answer == true
    }

    private struct Opened: OpenBucket {
        let host: BucketHost
        let url: String

        private var bucket: SimulatedBucket { host.bucket }
        private var node: SimulatedServices { host.node }

        func name(of object: BucketObject) -> String { SimulatedBucket.name(of: object) }
        func name(of claim: BucketClaim) -> String { SimulatedBucket.name(of: claim) }

        func claims() async throws(Refusal) -> [BucketClaim] {
            try await look { $0.claims.values.sorted() }
        }

        func put(_ claim: BucketClaim) async throws(Refusal) {
            try await change("puts \(name(of: claim))") { $0.claims[SimulatedBucket.name(of: claim)] = claim }
        }

        func store(_ object: BucketObject) async throws(Refusal) -> BucketRow? {
            guard try !host.obtainable([object.chunk]).isEmpty else { return nil }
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

        func objects(of chunk: ChunkID) async throws(Refusal) -> [BucketObject] {
            try await look { place in
                place.objects.sorted { $0.key < $1.key }.map(\.value).filter { $0.chunk == chunk && !goesWrong(100) }
            }
        }

        func list(_ part: BucketPart?) async throws(Refusal) -> [ListedObject] {
            try await look { place in
                place.objects.sorted { $0.key < $1.key }.filter { _ in !goesWrong(10) }.map {
                    ListedObject(name: $0, generation: $1.generation, random: $1.random, readableBytes: 1)
                }
            }
        }

        func delete(_ names: [String]) async throws(Refusal) {
            for name in names where node.ended == nil {
                guard let object = bucket.places[url]?.objects[name], node.process.mayAdopt(object) else { continue }
                node.world.fail("node \(node.process.id) deletes \(name), which an inherited version needs")
            }
            try await change("deletes \(names)") { [unowned bucket] place in
                for name in names {
                    place.claims[name] = nil
                    if place.objects.removeValue(forKey: name) != nil { bucket.tally.deletions += 1 }
                }
            }
        }

        private func goesWrong(_ perMille: Int) -> Bool {
            !node.world.isCalm && node.world.faultsMax > 0 && bucket.dice.chance(perMille: perMille)
        }

        /// One way between the node and the server. Some take long.
        private func travel() async throws(Refusal) {
            guard node.ended == nil else { throw .stopping }
            let time = bucket.dice.between(500, goesWrong(100) ? 1_500_000 : 30_000)
            guard await node.sleeps(.microseconds(time)), node.ended == nil else { throw .stopping }
            if goesWrong(3) { bucket.downUntil = node.world.now + bucket.dice.between(100_000, 5_000_000) }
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

        private func change(_ text: String, _ body: @escaping (inout SimulatedBucket.Place) -> Void)
            async throws(Refusal)
        {
            guard node.ended == nil else { throw .stopping }
            if !bucket.mayChange { node.world.fail("node \(node.process.id) of a copy \(text)") }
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
