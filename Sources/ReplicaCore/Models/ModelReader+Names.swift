package import Primitives

/// One page of the names `NAME@WORD`, where a word is a version, an alias or `latest`. The names are sorted by their bytes.
package struct NamePage: Sendable, Codable {
    package var prefix: String
    /// No name before this one is wanted.
    package var from: String
    package var limit: Int
    /// What follows each name when it is sorted and compared.
    package var ending: String
    /// Of all names that are equal up to this text behind the prefix, only the first is wanted. Empty for none.
    package var delimiter: String
    /// Wants one name for each model: `main`, or else `latest`, or else the first. Then only the models' names are
    /// sorted and compared.
    package var onlyMain: Bool
    /// With `onlyMain`: sorts and compares the names in small letters, and takes no prefix. That is slower for each name.
    package var ignoresCase = false

    package init(prefix: String, from: String, limit: Int, ending: String, delimiter: String, onlyMain: Bool) {
        (self.prefix, self.from, self.limit) = (prefix, from, limit)
        (self.ending, self.delimiter, self.onlyMain) = (ending, delimiter, onlyMain)
    }

    /// The first name of one model.
    package init(firstOf name: String) {
        self.init(prefix: "\(name)@", from: "", limit: 1, ending: "", delimiter: "", onlyMain: false)
    }
}

// Searches among the names of models. Their cost does not grow with the number of models.
extension ModelReader {
    /// The models whose names differ from this one in letter case at most, also those that are deleted for good.
    package static func spellings<Rows: RowReader & ~Copyable>(
        of name: String, at point: ReadPoint, rows: borrowing Rows
    ) throws(RowError) -> [ModelSpelling] {
        let (upper, lower) = (Array("\(name.uppercased())@".utf8), Array("\(name.lowercased())@".utf8))
        var (found, from) = ([ModelSpelling](), upper)
        while let next = try firstName(from: from, at: point, rows: rows) {
            if next.lowercased() == name.lowercased() { found.append(try spelling(next, at: point, rows: rows)) }
            // Goes on at the first spelling behind the name that was found. Capitals sort first.
            let key = Array("\(next)@".utf8)
            let end = min(key.count, upper.count) - 1
            let fitting = (0..<end).prefix { key[$0] == upper[$0] || key[$0] == lower[$0] }.count
            guard let place = (0...fitting).last(where: { lower[$0] > key[$0] }) else { break }
            from = key[..<place] + [upper[place] > key[place] ? upper[place] : lower[place]] + upper[(place + 1)...]
        }
        // Another name of a mirrored model has only a record.
        for (other, record) in try MirrorReader.spellings(of: name, at: point, rows: rows)
        where record.sameAs != nil && !found.contains(where: { $0.name == other }) {
            found.append(try spelling(other, at: point, rows: rows))
        }
        return found
    }

    /// Whether somebody has ever pushed a model of this one's organisation, in any letter case. It looks at each
    /// fetched model of that organisation.
    package static func organisationWasPushed<Rows: RowReader & ~Copyable>(
        of name: String, at point: ReadPoint, rows: borrowing Rows
    ) throws(RowError) -> Bool {
        guard let slash = name.firstIndex(of: "/") else { return false }
        let start = name[...slash].lowercased()
        var walk = CaselessWalk(from: Array(start.utf8))
        while let next = try walk.next(at: point, rows: rows), next.lowercased().hasPrefix(start) {
            if try spelling(next, at: point, rows: rows).wasPushed { return true }
        }
        return false
    }

    /// What one model holds. It reads no further than the first pushed version, and passes over fetched files.
    package static func spelling<Rows: RowReader & ~Copyable>(
        _ name: String, at point: ReadPoint, rows: borrowing Rows
    ) throws(RowError) -> ModelSpelling {
        let prefix = ModelName.keys(of: name)
        let files = prefix + MirrorRecord.filePrefix.utf8
        var spelling = ModelSpelling(name: name)
        for (var from, below) in [(files + [0xFF], prefix + [0xFF]), (prefix, files)] {
            while !spelling.holdsPushed {
                let page = try models(.range(from: from, below: below), limit: 64, at: point, rows: rows)
                for version in page where version.name == name { spelling.add(version) }
                guard page.count == 64, let last = page.last else { break }
                from = ModelName.key(last.name, last.version) + [0]
            }
        }
        if let record = try MirrorReader.stored(name, at: point, rows: rows) { spelling.sameAs = record.sameAs }
        return spelling
    }

    /// The names of a page, with their versions. Deleted and partial versions have no name here.
    package static func named<Rows: RowReader & ~Copyable>(
        _ asked: NamePage, for rights: Rights, at point: ReadPoint, rows: borrowing Rows
    ) throws(RowError) -> [(word: String, version: StoredVersion)] {
        if asked.onlyMain { return try mains(asked, for: rights, at: point, rows: rows) }
        let (prefix, ending) = (Array(asked.prefix.utf8), Array(asked.ending.utf8))
        let (at, delimiter) = (UInt8(ascii: "@"), Array(asked.delimiter.utf8))
        var from = prefix.lexicographicallyPrecedes(asked.from.utf8) ? Array(asked.from.utf8) : prefix
        var found: [(word: String, version: StoredVersion)] = []
        var batch = 8
        while let name = try firstName(
            from: from.firstIndex(of: at).map { Array(from[...$0]) } ?? from, at: point, rows: rows)
        {
            let start = Array("\(name)@".utf8)
            guard start.starts(with: prefix) || prefix.starts(with: start) else { break }
            let isBegun = from.starts(with: start)
            let first = isBegun ? Array(from[start.count...]) : []
            from = name.utf8 + [at + 1]
            guard rights.allows(.model(.pull, name)), first.last != 0xFF || first.count > 1 else { continue }
            batch = isBegun ? min(2 * batch, max(asked.limit, 8)) : 8
            let page = try words(of: name, from: first, ending: ending, batch: batch, at: point, rows: rows)
            if let next = page.next { from = start + next }
            for entry in page.entries.prefix(asked.limit - found.count) {
                let text = start + entry.word.utf8 + ending
                guard text.starts(with: prefix) else { return found }
                found.append(entry)
                guard let end = text.end(of: delimiter, behind: prefix.count), end < text.count else { continue }
                from = text[..<end] + [0xFF]
                break
            }
            if found.count >= asked.limit { break }
        }
        return found
    }

    private static func mains<Rows: RowReader & ~Copyable>(
        _ asked: NamePage, for rights: Rights, at point: ReadPoint, rows: borrowing Rows
    ) throws(RowError) -> [(word: String, version: StoredVersion)] {
        var found: [(word: String, version: StoredVersion)] = []
        /// Returns whether the page has room for more.
        func add(_ name: String, _ rows: borrowing Rows) throws(RowError) -> Bool {
            guard rights.allows(.model(.pull, name)) else { return true }
            var main: (word: String, version: StoredVersion)?
            for word in [RefTable.main, RefTable.latest] where main == nil {
                let version = try resolve(name: name, version: word, at: point, rows: rows)
                if let version, !version.record.isDeleted { main = (word, version) }
            }
            if main == nil { main = try named(NamePage(firstOf: name), for: rights, at: point, rows: rows).first }
            if let main { found.append(main) }
            return found.count < asked.limit
        }
        if asked.ignoresCase {
            var walk = CaselessWalk(from: Array(asked.from.utf8))
            while let name = try walk.next(at: point, rows: rows), try add(name, rows) {}
        } else {
            var from = max(asked.from, asked.prefix)
            while let name = try model(from: from, at: point, rows: rows), name.hasPrefix(asked.prefix),
                try add(name, rows)
            {
                from = name + "\0"
            }
        }
        return found
    }

    /// The first model whose name does not sort before this text. `m` sorts before `m-2`, although `m@` does not.
    private static func model<Rows: RowReader & ~Copyable>(from text: String, at point: ReadPoint, rows: borrowing Rows)
        throws(RowError) -> String?
    {
        var found = try firstName(from: Array(text.utf8), at: point, rows: rows)
        while let name = found, name < text {
            found = try firstName(from: Array("\(name)A".utf8), at: point, rows: rows)
        }
        guard let found else { return nil }
        for end in found.indices where found[end] < "@" && found[..<end] >= text {
            let shorter = String(found[..<end])
            if try firstName(from: Array("\(shorter)@".utf8), at: point, rows: rows) == shorter { return shorter }
        }
        return found
    }

    /// The first model whose `NAME@` does not sort before these bytes. The keys of the history are in that order.
    static func firstName<Rows: RowReader & ~Copyable>(
        from text: [UInt8], at point: ReadPoint, rows: borrowing Rows
    ) throws(RowError) -> String? {
        let keys = KeySelector.range(from: ModelLog.allKeys + text, below: ModelLog.allKeys + [0xFF, 0xFF])
        let page = try ErasedRows.with(rows) { rows throws(RowError) in
            try History.read(
                RangeQuery(keys, space: .system, limit: 1, keysOnly: true), at: point, bytesMax: .max, rows: rows)
        }
        return page.kvs.first.map {
            String(decoding: $0.key.dropFirst(ModelLog.allKeys.count).prefix { $0 != UInt8(ascii: "@") }, as: UTF8.self)
        }
    }

    /// The next words of a model, and where the following ones begin; nil at the end.
    ///
    /// The keys of versions are sorted by bytes only within a run: the whole numbers of one length, or all other versions.
    /// So this reads `batch` of each run, and gives out what sorts before the end of every run that has more.
    private static func words<Rows: RowReader & ~Copyable>(
        of name: String, from: [UInt8], ending: [UInt8], batch: Int, at point: ReadPoint, rows: borrowing Rows
    ) throws(RowError) -> (entries: [(word: String, version: StoredVersion)], next: [UInt8]?) {
        let prefix = ModelName.keys(of: name)
        var versions = try models(.prefix(prefix), limit: 8, at: point, rows: rows)
        var end: [UInt8]?
        if versions.count == 8 {
            versions = []
            let numbers = ModelName.wholeNumberKeys(of: name)
            let lengths = (1...18).map { numbers + [UInt8(ascii: "a") + $0] }
            for (start, below) in [(prefix, numbers)] + lengths.map({ ($0, $0 + [0xFF, 0xFF]) })
            where (start + from).lexicographicallyPrecedes(below) {
                let run = try models(
                    .range(from: start + from, below: below), limit: UInt64(batch), at: point, rows: rows)
                versions += run
                guard run.count == batch, let last = run.last else { continue }
                let reached = Array(ModelName.key(last.name, last.version).dropFirst(start.count))
                if end.map(reached.lexicographicallyPrecedes) != false { end = reached }
            }
        }
        func fits(_ word: String) -> Bool {
            let text = word.utf8 + ending
            return !text.lexicographicallyPrecedes(from) && end?.lexicographicallyPrecedes(text) != true
        }
        var found: [String: StoredVersion] = [:]
        for version in versions where version.name == name && fits(version.version) { found[version.version] = version }
        // With its ending, `v1` sorts behind `v1.1`, although its key is before that one's.
        let shorter = from.indices.map { String(decoding: from[..<$0], as: UTF8.self) }.prefix(Names.wordBytesMax + 1)
        let aliases = try refs(of: name, at: point.revision, rows: rows).refs.map(\.name)
        for word in shorter + aliases + [RefTable.latest] where fits(word) {
            // `main` is listed only if a ref or a version has that name.
            if word == RefTable.main, !aliases.contains(word),
                try version(name, word, at: point.revision, rows: rows) == nil
            {
                continue
            }
            found[word] = try resolve(name: name, version: word, at: point, rows: rows)
        }
        let entries = found.filter { !$1.record.isDeleted && $1.origin.kind != .cache }
            .map { (word: $0, version: $1, text: $0.utf8 + ending) }.sorted {
                $0.text.lexicographicallyPrecedes($1.text)
            }
        return (entries.map { ($0.word, $0.version) }, end.map { $0 + [0] })
    }
}

extension ModelSpelling {
    fileprivate mutating func add(_ version: StoredVersion) {
        let isPushed = [.push, .branch].contains(version.origin.kind)
        wasPushed = wasPushed || isPushed
        guard !version.record.isDeleted else { return }
        guard !isPushed else { return holdsPushed = true }
        if let target = version.fetched?.sameAs { sameAs = target } else { holdsFetched = true }
    }
}

extension [UInt8] {
    /// Where the first occurrence of these bytes ends that begins at `start` or later.
    fileprivate func end(of part: [UInt8], behind start: Int) -> Int? {
        part.isEmpty ? nil : indices.dropFirst(start).first { self[$0...].starts(with: part) }.map { $0 + part.count }
    }
}
