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

    /// Reads the page.
    func answer(from catalog: Catalog, as caller: Store) async throws -> WebResponse {
        let end = ContinuousClock.now + Limits.pageTime
        var page = S3Page(prefix: prefix, delimiter: query["delimiter"] ?? "", after: after, entriesMax: keysMax)
        for (folder, version) in keysMax == 0 ? [] : try await folders(from: catalog, as: caller) {
            if page.isTruncated { break }
            if ContinuousClock.now > end { page.takeNoMore() }
            guard version.files > 0, page.needsFiles(of: folder) else { continue }
            let files = try await catalog.open(version, as: caller).files
            page.add(files, of: folder, milliseconds: version.publishedMilliseconds / 1_000 * 1_000)
        }
        return document(page).response()
    }

    /// The folders that may hold keys with the prefix, in order. The cluster is asked no more than the prefix needs.
    private func folders(from catalog: Catalog, as caller: Store) async throws -> [(String, ModelVersion)] {
        if let key = S3Key(prefix) {
            return try await catalog.version(of: key.name, key.word, as: caller).map { [(key.folder, $0)] } ?? []
        }
        let name = prefix.utf8.firstIndex(of: UInt8(ascii: "@")).map { String(prefix[..<$0]) }
        return Dictionary(grouping: try await catalog.versions(of: name, as: caller), by: \.name)
            .flatMap { name, versions in versions.byWord.map { ("\(name)@\($0.key)/", $0.value) } }
            .sorted { $0.0 < $1.0 }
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

extension [ModelVersion] {
    /// The sorted versions of one model, by every word that names one: its version, an alias or `latest`.
    var byWord: [String: ModelVersion] {
        var found: [String: ModelVersion] = [:]
        found["latest"] = newest
        for version in self {
            for word in [version.version] + version.aliases { found[word] = version }
        }
        return found
    }
}
