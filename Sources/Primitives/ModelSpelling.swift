/// A model whose name differs from the one that is asked for in letter case at most.
package struct ModelSpelling: Sendable {
    package var name: String
    /// Also if all its pushed versions are deleted.
    package var wasPushed = false
    /// Whether it has such versions that are not deleted.
    package var holdsPushed = false
    package var holdsFetched = false
    /// The model that its pointer names.
    package var sameAs: String?

    package init(name: String) { self.name = name }

    /// The models that a name means: the pushed ones that it may mean, and the one that keeps what was fetched.
    ///
    /// - Parameter mayShare: whether this name may use what was fetched under another one.
    package static func home(of name: String, among spellings: [ModelSpelling], mayShare: (String) -> Bool)
        -> (pushed: [String], fetched: String?)
    {
        let held = spellings.filter(\.holdsPushed)
        let pushed = (held.isEmpty ? spellings.filter(\.wasPushed) : held).map(\.name)
        let ordered = spellings.filter { $0.name == name } + spellings.filter { $0.name != name }
        let holders = ordered.filter(\.holdsFetched).map(\.name) + ordered.compactMap(\.sameAs)
        return (pushed.contains(name) ? [name] : pushed, holders.first { $0 == name || mayShare($0) })
    }
}
