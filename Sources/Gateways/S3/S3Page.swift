internal import Holdfast

/// One page of the bucket's keys, in the order of their bytes.
///
/// All keys of a folder `NAME@VERSION/` stand together, and no folder begins with another. So the folders are added in
/// their order, and the files of one are needed only if its own name does not decide what the page shows of it.
struct S3Page: Sendable {
    /// A key, or a common prefix.
    struct Entry: Sendable {
        var text: String
        /// Nil for a common prefix.
        var file: ModelFile?
        var milliseconds: UInt64 = 0
    }

    private(set) var entries: [Entry] = []
    /// Whether more entries follow. Nothing more may be added then.
    private(set) var isTruncated = false
    private let prefix: [UInt8]
    private let delimiter: [UInt8]
    /// Every further entry sorts behind this text.
    private var last: [UInt8]
    private var entriesMax: Int

    init(prefix: String, delimiter: String, after: String, entriesMax: Int) {
        (self.prefix, self.delimiter, last) = (Array(prefix.utf8), Array(delimiter.utf8), Array(after.utf8))
        self.entriesMax = entriesMax
    }

    /// Lets the page end early, as S3 may. An empty page goes on, because a client needs a key to go on from.
    mutating func takeNoMore() { if !entries.isEmpty { entriesMax = entries.count } }

    /// Adds what the name of a folder decides. Returns true if its files must be added instead.
    mutating func needsFiles(of folder: String) -> Bool {
        let folder = Array(folder.utf8)
        guard folder.starts(with: prefix) || prefix.starts(with: folder) else { return false }
        if let common = commonPrefix(of: folder) {
            add(common)
            return false
        }
        if last.starts(with: folder) { return true }
        guard last.lexicographicallyPrecedes(folder) else { return false }
        isTruncated = entries.count >= entriesMax && folder.starts(with: prefix)
        return !isTruncated
    }

    /// Adds the files of a folder for which `needsFiles` was true.
    mutating func add(_ files: [ModelFile], of folder: String, milliseconds: UInt64) {
        let folder = Array(folder.utf8)
        func place(of key: [UInt8]) -> Int {
            key.starts(with: folder) ? files.place(of: key.dropFirst(folder.count)) : 0
        }
        var index = max(place(of: prefix), place(of: last))
        while index < files.count, !isTruncated {
            let key = folder + files[index].path.utf8
            guard key.starts(with: prefix) else { return }
            if let common = commonPrefix(of: key) {
                add(common)
                // No text has the byte 255, so this skips all keys with that prefix.
                index = max(index + 1, place(of: common + [.max]))
            } else {
                add(key, files[index], milliseconds)
                index += 1
            }
        }
    }

    /// Adds the entries of a page for the same request, as far as both pages reach. Only further pages may follow.
    mutating func merge(_ other: S3Page) {
        func precedes(_ one: Entry, _ next: Entry) -> Bool { one.text.utf8.lexicographicallyPrecedes(next.text.utf8) }
        let known = Set(entries.map { Array($0.text.utf8) })
        var all = (entries + other.entries.filter { !known.contains(Array($0.text.utf8)) }).sorted(by: precedes)
        for page in [self, other] where page.isTruncated {
            if let end = page.entries.last { all.removeAll { precedes(end, $0) } }
        }
        isTruncated = isTruncated || other.isTruncated || all.count > entriesMax
        entries = Array(all.prefix(entriesMax))
    }

    private mutating func add(_ text: [UInt8], _ file: ModelFile? = nil, _ milliseconds: UInt64 = 0) {
        guard last.lexicographicallyPrecedes(text) else { return }
        isTruncated = entries.count >= entriesMax
        guard !isTruncated else { return }
        entries.append(Entry(text: String(decoding: text, as: UTF8.self), file: file, milliseconds: milliseconds))
        last = text
    }

    /// The text up to the end of the first delimiter behind the prefix.
    private func commonPrefix(of text: [UInt8]) -> [UInt8]? {
        guard !delimiter.isEmpty, text.count >= prefix.count + delimiter.count else { return nil }
        let start = (prefix.count...(text.count - delimiter.count)).first { text[$0...].starts(with: delimiter) }
        return start.map { Array(text[..<($0 + delimiter.count)]) }
    }
}
