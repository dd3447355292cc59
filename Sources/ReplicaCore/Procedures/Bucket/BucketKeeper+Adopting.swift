// A restored or recovered cluster may have a version, and not the rows of the objects that the former owner stored later.
extension BucketKeeper {
    /// Looks in the bucket for the chunks of inherited versions that have neither a row nor a file, and gives rows to the
    /// objects that it finds. It changes nothing in the bucket. Returns their number.
    @discardableResult
    package func adopt(_ record: BucketRecord) async throws(Refusal) -> Int {
        guard record.isAdopting, !record.isLeaving else { return 0 }
        var count = 0
        for upload in try await read(record, { try $0.waitingHeirs(in: $1) }) {
            var next: UInt64? = 0
            while let first = next {
                let page = try await lacking(in: upload, from: first, since: upload.revision, record)
                next = page.next
                guard !page.chunks.isEmpty else { continue }
                let onDisks = Set(try await host.obtainable(page.chunks))
                for chunks in page.chunks.filter({ !onDisks.contains($0) }).pieces(of: settings.batch) {
                    count += try await adopt(chunks, of: upload, record)
                }
            }
        }
        return count
    }

    private func adopt(_ chunks: [ChunkID], of upload: LiveUpload, _ record: BucketRecord) async throws(Refusal) -> Int
    {
        let bucket = try await host.open(record)
        let (found, failure) = await chunks.gather(window: settings.window) { chunk throws(Refusal) in
            // The newest is the one that the former owner would delete last.
            for object in try await bucket.objects(of: chunk).sorted(by: { $0.generation > $1.generation })
            where record.hasInherited(object.generation) {
                if let row = try await bucket.row(of: object) { return row }
            }
            return nil
        }
        if let failure { throw failure }
        while !found.isEmpty {
            let (now, isLive) = try await read(record) { ($0, try upload.isLive(in: $1)) }
            guard isLive else { return 0 }
            guard now.isAdopting, !now.isLeaving, (now.era, now.isOwn) == (record.era, record.isOwn) else { return 0 }
            if try await propose(.adopt(losses: now.losses, found), now) { break }
        }
        return found.count
    }

    /// Ends the adopting when every inherited version is whole, and a listing has found their objects.
    func settleIfWhole(_ record: BucketRecord) async throws(Refusal) {
        guard record.isAdopting, record.takesChunks else { return }
        let (now, isWhole) = try await read(record) { ($0, try $0.waitingHeirs(in: $1).isEmpty) }
        if isWhole, now.isAdopting, now.listedAt > 0 {
            try await propose(.settle(era: now.era, losses: now.losses), now)
        }
    }
}
