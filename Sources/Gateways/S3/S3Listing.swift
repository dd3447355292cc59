internal import Primitives
internal import FoundationEssentials
internal import Holdfast
internal import NIOHTTP1

extension Limits {
    /// The keys and common prefixes on one page of a listing. S3 gives as many.
    static let pageKeysMax = 1_000
    /// After this time a page opens no further version. The rest of a request's time is for the one that it is opening.
    static let pageTime = Duration.seconds(4)
}

/// A request of ListObjects or ListObjectsV2.
struct S3Listing: Sendable {
    private let query: Query
    private let isSecondForm: Bool
    private let prefix: String
    private let after: String
    private let keysMax: Int

    init(_ query: Query) throws {
        func wrong(_ message: String) -> Refusal { Refusal(.badRequest, code: "InvalidArgument", message) }
        self.query = query
        (isSecondForm, prefix) = (query["list-type"] == "2", query["prefix"] ?? "")
        guard let asked = query["max-keys"].map({ Int($0) }) ?? Limits.pageKeysMax, asked >= 0 else {
            throw wrong("max-keys must be a whole number that is not negative.")
        }
        keysMax = min(asked, Limits.pageKeysMax)
        guard query["encoding-type"] ?? "url" == "url" else { throw wrong("The only encoding-type is 'url'.") }
        if isSecondForm, let token = query["continuation-token"], !token.isEmpty {
            let bytes = Data(base64Encoded: token.replacing("-", with: "+"))
            guard let key = bytes.flatMap({ String(validating: $0, as: UTF8.self) }) else {
                throw wrong("The continuation token is not one that Holdfast gave. Begin the listing again.")
            }
            after = key
        } else {
            after = query[isSecondForm ? "start-after" : "marker"] ?? ""
        }
    }

    /// Reads the page. A model or a version that is not there gets an error, because a sync would empty its target.
    func answer(from catalog: Catalog, for caller: Caller) async throws -> WebResponse {
        var page = S3Page(prefix: prefix, delimiter: query["delimiter"] ?? "", after: after, entriesMax: keysMax)
        // A prefix that ends in a word means that word only, so `m@1` does not list `m@10`.
        let key = S3Key(prefix) ?? S3Key(prefix + "/")
        var store = caller.lister
        if let key { store = try await caller.reader(of: HubUploads.name(of: key.name), in: catalog) }
        if let key, !key.word.isEmpty {
            guard let version = try await key.version(in: catalog, as: store) else {
                throw try await refusal(ofAbsent: key, catalog, store)
            }
            if keysMax > 0 { try await add(version, as: key.folder, to: &page, catalog, store) }
        } else if keysMax > 0 {
            let (empty, end) = (page, ContinuousClock.now + Limits.pageTime)
            for view in caller.views {
                var seen = empty
                try await addVersions(to: &seen, catalog, seenBy: view, until: end)
                page.merge(seen)
            }
            if page.entries.isEmpty, !prefix.isEmpty, after.isEmpty {
                if key == nil, !caller.sees(prefix) { throw Caller.stranger }
                throw Refusal(
                    .notFound, code: "NoSuchKey",
                    "No version that the token may read has this prefix. Keys are NAME@VERSION/PATH. List the "
                        + "versions with: holdfast model list")
            }
        }
        return document(page).response()
    }

    /// Adds the versions whose folders begin with the prefix, in order.
    private func addVersions(
        to page: inout S3Page, _ catalog: Catalog, seenBy caller: Caller, until end: ContinuousClock.Instant
    ) async throws {
        let store = caller.lister
        var (from, delimiter) = (Optional(S3Key(after)?.folder ?? after), query["delimiter"] ?? "")
        var limit = min(keysMax + 2, NamedVersion.pageMax)
        while let start = from.take(), !page.isTruncated {
            let names = try await catalog.named(as: store) {
                try await $0.namedVersions(
                    startingWith: prefix, from: start, limit: limit, ending: "/", delimiter: delimiter, consistency: $1)
            }
            if names.count == limit { from = names.last.map { $0.text + "/\0" } }
            let skipping = delimiter
            delimiter = query["delimiter"] ?? ""
            for named in names where !page.isTruncated {
                if ContinuousClock.now > end { page.takeNoMore() }
                if named.word == named.version.version, caller.sees(named.version.name) {
                    try await add(named.version, as: named.text + "/", to: &page, catalog, store)
                } else if !skipping.isEmpty, (named.text + "/").dropFirst(prefix.count).dropLast().contains(skipping) {
                    // The cluster has left out the other names of this common prefix, and one of them may be shown.
                    (from, delimiter, limit) = (named.text + "/\0", "", NamedVersion.pageMax)
                    break
                }
            }
        }
    }

    private func add(
        _ version: ModelVersion, as folder: String, to page: inout S3Page, _ catalog: Catalog, _ store: Store
    )
        async throws
    {
        guard version.files > 0, page.needsFiles(of: folder) else { return }
        let files = try await catalog.open(version, as: store).files
        page.add(files, of: folder, milliseconds: version.publishedMilliseconds / 1_000 * 1_000)
    }

    /// Why S3 has no such folder.
    private func refusal(ofAbsent key: S3Key, _ catalog: Catalog, _ caller: Store) async throws -> Refusal {
        let name = HubUploads.name(of: key.name)
        let missing = Refusal(
            .notFound, code: "NoSuchKey", "There is no such version. List the versions with: holdfast model list")
        guard Names.isModel(name) else { return missing }
        // A missing model gets the same 403, so the answer does not reveal which models exist.
        guard let history = try await catalog.history(of: name, as: caller) else {
            return Refusal(.forbidden, code: "AccessDenied", "The token may not pull \(name).")
        }
        guard history.isCurrent else {
            return Refusal(
                .serviceUnavailable,
                "A standby has answered. It lacks \(key.folder), but the primary may have it. See: holdfast site status"
            )
        }
        // The full name of a ref has two slashes.
        let parts = [key.word] + key.path.split(separator: "/").prefix(2).map(String.init)
        let revision = key.word == "refs" ? parts.joined(separator: "/") : key.word
        if let found = history.version(at: revision) {
            return Refusal(
                .notFound, code: "NoSuchKey",
                "Only Hub clients know \(key.name)@\(revision). Name its version: \(found.reference)/")
        }
        guard !history.wasPushed, history.home.fetched != nil else { return missing }
        return Refusal(
            .notFound, code: "NoSuchKey",
            "There is no such version. Only Hub clients read the cache. To make a version, type: holdfast model import "
                + "hf://\(history.asked)@REVISION")
    }

    private func document(_ page: S3Page) -> S3Document {
        let isEncoded = query["encoding-type"] != nil
        func shown(_ text: String?) -> String? { isEncoded ? text?.percentEncoded(keeping: "/@") : text }
        let next = page.isTruncated ? page.entries.last?.text : nil
        var document = S3Document("ListBucketResult")
        document.add("Name", S3Door.bucket)
        document.add("Prefix", shown(prefix))
        document.add("Delimiter", shown(query["delimiter"].flatMap { $0.isEmpty ? nil : $0 }))
        document.add("MaxKeys", "\(keysMax)")
        document.add("EncodingType", query["encoding-type"])
        document.add("IsTruncated", "\(page.isTruncated)")
        if isSecondForm {
            document.add("KeyCount", "\(page.entries.count)")
            document.add("StartAfter", shown(query["start-after"]))
            document.add("ContinuationToken", query["continuation-token"])
            // A plus becomes a space if the client does not encode it.
            let token = next.map { Data($0.utf8).base64EncodedString().replacing("+", with: "-") }
            document.add("NextContinuationToken", token)
        } else {
            document.add("Marker", shown(after))
            document.add("NextMarker", shown(next), isKey: true)
        }
        for entry in page.entries {
            guard let file = entry.file else { continue }
            document.group("Contents") {
                $0.add("Key", shown(entry.text), isKey: true)
                $0.add("LastModified", UTCTime(milliseconds: entry.milliseconds).rfc3339)
                $0.add("ETag", "\"\(file.sha256)\"")
                $0.add("Size", "\(file.bytes)")
                $0.add("StorageClass", "STANDARD")
            }
        }
        for entry in page.entries where entry.file == nil {
            document.group("CommonPrefixes") { $0.add("Prefix", shown(entry.text), isKey: true) }
        }
        return document
    }
}
