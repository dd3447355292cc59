/// Where the audit trail of one site can be read. The site may lie.
package protocol TrailSource: Sendable {
    /// See `Trail.page`.
    func page(after: UInt64, through: UInt64, fromEnd: Bool) async throws(Refusal) -> TrailPage
    /// The next signatures above a revision; none at the end.
    func signatures(after revision: UInt64) async throws(Refusal) -> [TrailSignature]
}

/// Recomputes the chain of a site, and compares each record with the copy at the other site, its *witness*, and with
/// the signatures that either site keeps. It runs in the client, and holds a few pages at a time.
package struct TrailCheck: Sendable {
    /// What a site has said about its trail. Ask the witness first: then the checked site has all that the witness has.
    package struct Site: Sendable {
        var source: any TrailSource
        var base: SitePosition
        var head: SitePosition
        /// The revision of its last signature. After a rewind, this may lie above the head.
        var signedRevision: UInt64

        package init(_ source: any TrailSource, base: SitePosition, head: SitePosition, signedRevision: UInt64) {
            self.source = source
            self.base = base
            self.head = head
            self.signedRevision = signedRevision
        }
    }

    package enum Flaw: Sendable, Hashable {
        /// The record does not have the hash that it states, or a record before it is missing.
        case brokenChain
        /// The witness has another record.
        case otherRecord
        /// The witness has a record, and the checked site has none.
        case missingRecord
        /// A revision from here through this one is not what was signed.
        case otherSigned(through: UInt64)
        /// The signature of the revision is not valid.
        case falseSignature
    }

    /// How many records were recomputed.
    package private(set) var checked: UInt64 = 0
    /// The newest signature that fits. If there is a witness, it is one that the witness itself has shown.
    package private(set) var signed: TrailSignature?
    /// The first revision that is wrong.
    package private(set) var difference: (revision: UInt64, flaw: Flaw)?

    /// - Parameter keptSince: records that are younger than this time must not have expired at the checked site.
    package init(
        _ site: Site, witness: Site?, keptSince: UInt64, hash: (some HashFunction).Type,
        isValid: (TrailSignature) -> Bool
    ) async throws(Refusal) {
        var (records, copies) = (Cursor(recordsOf: site), Cursor(recordsOf: witness))
        var lists = [site, witness].compactMap { $0 }.map { Cursor(signaturesOf: $0) }
        var position = site.base
        var confirmed = site.base.revision
        var record: TrailRecord?
        var isOver = false
        while true {
            // At the end, whatever is left of the copies and signatures is more than the site has.
            let limit = isOver ? .max : position.revision
            while let copy = try await copies.next(through: limit) {
                let hasExpired = copy.revision <= site.base.revision
                if copy.revision == position.revision, copy.position != position || copy != record ?? copy {
                    difference = (copy.revision, .otherRecord)
                } else if hasExpired ? (try? copy.content().time) ?? .max >= keptSince : copy.position != position {
                    difference = (copy.revision, .missingRecord)
                }
                if difference != nil { return }
            }
            for list in lists.indices {
                while let signature = try await lists[list].next(through: limit) {
                    let revision = signature.position.revision
                    if revision < site.base.revision { continue }
                    if !isValid(signature) {
                        difference = (revision, .falseSignature)
                    } else if signature.position != position {
                        difference = (min(confirmed, revision - 1) + 1, .otherSigned(through: revision))
                    }
                    if difference != nil { return }
                    if list == lists.count - 1 { (signed, confirmed) = (signature, revision) }
                }
            }
            if isOver { return }
            record = try await records.next(through: .max)
            guard record?.follows(position, SeedReader.digest(hash)) ?? (position == site.head) else {
                difference = (record?.revision(after: position) ?? position.revision &+ 1, .brokenChain)
                return
            }
            isOver = record == nil
            if let record { (position, checked) = (record.position, checked + 1) }
        }
    }
}

extension TrailRecord {
    /// The revision that should follow a position, if this record is the next one that is there.
    fileprivate func revision(after position: SitePosition) -> UInt64 {
        Leaps.isFar(revision, above: position.revision) ? revision : position.revision &+ 1
    }
}

/// Goes through items in the order of their revisions, page by page.
private struct Cursor<Item: Sendable>: Sendable {
    var last: UInt64
    var end: UInt64
    let revision: @Sendable (Item) -> UInt64
    let fetch: @Sendable (_ after: UInt64) async throws(Refusal) -> [Item]
    var page: ArraySlice<Item> = []

    /// The next item, unless its revision is above the limit.
    mutating func next(through limit: UInt64) async throws(Refusal) -> Item? {
        if page.isEmpty, last < end { page = try await fetch(last)[...] }
        guard let item = page.first else {
            end = last
            return nil
        }
        guard revision(item) > last else {
            throw Refusal(.corrupted, "A site sends its audit trail in the wrong order after revision \(last).")
        }
        guard revision(item) <= min(limit, end) else { return nil }
        last = revision(item)
        return page.removeFirst()
    }
}

extension Cursor<TrailRecord> {
    init(recordsOf site: TrailCheck.Site?) {
        let end = site?.head.revision ?? 0
        self.init(
            last: site?.base.revision ?? 0, end: end, revision: { $0.revision },
            fetch: { after throws(Refusal) in
                try await site?.source.page(after: after, through: end, fromEnd: false).records ?? []
            })
    }
}

extension Cursor<TrailSignature> {
    init(signaturesOf site: TrailCheck.Site) {
        self.init(
            last: 0, end: site.signedRevision, revision: { $0.position.revision },
            fetch: { after throws(Refusal) in try await site.source.signatures(after: after) })
    }
}
