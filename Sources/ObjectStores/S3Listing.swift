internal import Primitives

/// One page of a listing of a bucket: of its objects, or of all their versions if the address has `as-of`.
struct S3Listing {
    /// An object, or one of its versions.
    struct Entry {
        var object: StoredObject
        var version: String?
        var milliseconds = 0
        var isLatest = false
        /// Whether this is the marker that a deletion leaves.
        var isDeletion = false

        /// Times may be whole seconds. In doubt an object counts as present, because a restore may need it.
        fileprivate var rank: (Int, Int, Int) { (milliseconds, isLatest ? 1 : 0, isDeletion ? 0 : 1) }
    }

    /// The storage classes whose objects must be thawed before anybody can read them.
    private static let archiveClasses = ["GLACIER", "DEEP_ARCHIVE"]

    /// Without foreign names, and without versions that are too new.
    private(set) var entries: [Entry] = []
    /// The parameters that ask for the next page; nil after the last one.
    private(set) var next: [String: String]?

    /// The parameters that ask for the first page.
    static func query(prefix: String, at address: S3Address) -> [String: String] {
        let prefix = address.key(prefix)
        return address.asOf == nil ? ["list-type": "2", "prefix": prefix] : ["versions": "", "prefix": prefix]
    }

    /// The newest entry of each name, sorted by name. Of two equal ones, a server lists the newer one first.
    static func newest(of entries: [Entry]) -> [Entry] {
        entries.sorted { $0.object.name < $1.object.name }.reduce(into: []) { kept, entry in
            guard let last = kept.last, last.object.name == entry.object.name else { return kept.append(entry) }
            if entry.rank > last.rank { kept[kept.count - 1] = entry }
        }
    }

    /// Nil if anything is wrong: a listing that silently lacks names would make its reader delete what is still needed.
    init?(_ document: S3Document, prefix: String, at address: S3Address) {
        let until = address.asOf?.milliseconds
        guard let result = document[until == nil ? "ListBucketResult" : "ListVersionsResult"],
            let more = result["IsTruncated"]?.text
        else { return nil }
        let (wanted, rootBytes) = (address.key(prefix), address.key("").utf8.count)
        for kind in until == nil ? ["Contents"] : ["Version", "DeleteMarker"] {
            let isDeletion = kind == "DeleteMarker"
            for element in result.all(kind) {
                guard let key = element["Key"]?.text,
                    let bytes = isDeletion ? 0 : element["Size"].flatMap({ UInt64($0.text) })
                else { return nil }
                let name = String(decoding: key.utf8.dropFirst(rootBytes), as: UTF8.self)
                guard key.hasPrefix(wanted), ObjectName.isValid(name) else { continue }
                var entry = Entry(object: StoredObject(name: name, bytes: bytes), isDeletion: isDeletion)
                entry.object.isArchived = Self.archiveClasses.contains(element["StorageClass"]?.text ?? "")
                if let until {
                    guard let version = element["VersionId"]?.text,
                        let time = element["LastModified"].flatMap({ UTCTime(rfc3339: $0.text) })
                    else { return nil }
                    guard time.milliseconds <= until else { continue }
                    (entry.version, entry.milliseconds) = (version, time.milliseconds)
                    entry.isLatest = element["IsLatest"]?.text == "true"
                }
                entries.append(entry)
            }
        }
        if until != nil { entries = Self.newest(of: entries) }
        if more == "false" { return }
        guard let token = result[until == nil ? "NextContinuationToken" : "NextKeyMarker"]?.text,
            (1...4096).contains(token.utf8.count)
        else { return nil }
        next = [until == nil ? "continuation-token" : "key-marker": token]
        if until != nil, let version = result["NextVersionIdMarker"]?.text, !version.isEmpty {
            next?["version-id-marker"] = version
        }
    }
}
