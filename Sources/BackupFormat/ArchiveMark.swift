package import ReplicaCore

/// `marks/TIMELINE-NODE.REVISION.TIME`: how far the archive of a timeline should reach. Each mark has a new name, and
/// only the newest ones of each writer count. Release 0.1.0 overwrote one mark, `marks/TIMELINE-NODE`.
package struct ArchiveMark: Codable, Sendable {
    package var timeline: Timeline
    /// No write that was acknowledged before this time has a higher revision.
    package var time: UInt64
    package var revision: UInt64
    /// The newest revision that had published a version.
    var published: UInt64
    /// The chain hash after `revision`.
    var hash: Digest?

    package init(timeline: Timeline, time: UInt64, revision: UInt64, published: UInt64, hash: Digest? = nil) {
        self.timeline = timeline
        self.time = time
        self.revision = revision
        self.published = published
        self.hash = hash
    }

    /// Its name in `marks/`, if this node writes it.
    package func name(by node: UInt64) -> String { "\(timeline.name)-\(node).\(revision).\(time)" }

    /// `TIMELINE-NODE`.
    package static func writer(of name: String) -> Substring { name.prefix { $0 != "." } }

    /// The names that count: the newest two of each writer. With one, a listing could miss both it and the next.
    ///
    /// - Parameter before: a mark from this time on was written with a wrong clock.
    package static func newest(of names: some Sequence<String>, before: UInt64 = .max) -> [String] {
        var found: [Substring: [(revision: UInt64, time: UInt64, name: String)]] = [:]
        for name in names {
            let numbers = name.split(separator: ".").dropFirst().compactMap { UInt64($0) }
            let (revision, time) = numbers.count == 2 ? (numbers[0], numbers[1]) : (0, 0)
            if time < before { found[writer(of: name), default: []].append((revision, time, name)) }
        }
        return found.values.flatMap { $0.sorted { $0 < $1 }.suffix(2).map(\.name) }
    }
}
