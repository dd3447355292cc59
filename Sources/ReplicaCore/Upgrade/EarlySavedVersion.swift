internal import Primitives

/// A version in a backup of a release before 0.4.0. Such a backup records no origin, no tags and no `latest`.
package struct EarlySavedVersion: Sendable {
    private let name: String
    private let version: Resolver.Version
    private let aliases: [String]
    private let root: String

    /// - Parameter order: higher for a version that was published later.
    package init(
        name: String, version: String, aliases: [String], labels: [String: String], root: String, order: UInt64,
        isDeleted: Bool, isRetired: Bool
    ) {
        self.name = name
        self.version = Resolver.Version(
            name: name, word: version, labels: labels, order: order, isDeleted: isDeleted, isRetired: isRetired)
        (self.aliases, self.root) = (aliases, root)
    }

    /// The tags that name it, but for its own name.
    package var tags: [String] { version.tag.map { $0 == version.word ? [] : [$0] } ?? [] }

    /// The index of the version that those releases have extracted for a name. Retired and deleted versions count last.
    ///
    /// - Parameter all: in the order of the backup.
    package static func find(_ name: String, _ word: String?, among all: [EarlySavedVersion]) -> Int? {
        var own = all.indices.filter { all[$0].name == name }
        let version = { (index: Int) in all[index].version }
        if own.allSatisfy({ version($0).fetched?.isPartial == true }),
            let home = own.compactMap({ version($0).fetched?.sameAs }).last
        {
            own = all.indices.filter {
                all[$0].name == home && version($0).fetched != nil && version($0).fetched?.sameAs == nil
            }
        }
        let partial = own.filter { version($0).fetched?.isPartial == true }
        own.removeAll { version($0).fetched?.isPartial == true }
        if let word, word != RefTable.latest {
            // Moving a Hub tag made a new version. A backup does not record which of these was deleted last.
            let named = own.filter { ([version($0).word, version($0).tag] + all[$0].aliases).contains(word) }
            return named.first { !version($0).isDeleted }
                ?? (Set(named.map { all[$0].root }).count == 1 ? named.first : nil)
        }
        func latest(among some: [Int]) -> Int? {
            let visible = some.filter { !version($0).isDeleted }
            let places = (visible.isEmpty ? some : visible) + partial
            let known = places.map { place in
                var known = version(place)
                (known.isDeleted, known.isRetired) = (known.isDeleted && known.fetched?.isPartial == true, false)
                return known
            }
            return Resolver.latest(among: known) { _, _ in true }.map { places[$0] }
        }
        let main = own.filter { version($0).ref == nil || version($0).fetched != nil }
        // A fetched commit is retired with all its copies.
        let retired = Set(main.map(version).filter { $0.isRetired && !$0.isDeleted }.compactMap(\.fetched?.commit))
        return latest(
            among: main.filter { !version($0).isRetired && !retired.contains(version($0).fetched?.commit ?? "") })
            ?? latest(among: main)
    }
}
