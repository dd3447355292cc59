internal import Primitives

// A gateway chooses a model and a version's name before it sends the bytes. From feature version 5, the publish checks
// that choice again, because another write may have taken the name meanwhile.
extension Applier {
    /// Refuses the first fetched version of a model whose name already means another fetched model.
    ///
    /// - Parameter isReturning: it comes back from a deletion or a bucket. Stores of release 0.2.0 may have two names that
    ///   differ only in letter case, so that is allowed then.
    func refusal(ofFetching name: String, isReturning: Bool, _ group: inout ApplyGroup) throws(RowError) -> Refusal? {
        let (spellings, policies) = (try spellings(of: name, &group), access.policies.covering(name))
        let found = ModelSpelling.home(of: name, among: spellings) { other in policies.allSatisfy { $0.covers(other) } }
        guard let home = found.fetched, home != name, !isReturning || home.lowercased() != name.lowercased() else {
            return nil
        }
        let pointer = spellings.first { $0.sameAs == home }
        let advice = pointer.map { " To free the name, use: holdfast model evict \($0.name)" } ?? ""
        return Refusal(
            .alreadyExists,
            "\(name) is another name of the fetched model \(home), and cannot get versions of its own. Use that model, "
                + "with a token that may pull it, or choose another name with --as.\(pointer?.holdsPushed == true ? "" : advice)"
        )
    }

    /// Refuses the first commit of a Hub client to a name that means another model.
    func refusal(ofHiding name: String, _ group: inout ApplyGroup) throws(RowError) -> Refusal? {
        let spellings = try spellings(of: name, &group)
        let found = ModelSpelling.home(of: name, among: spellings) { _ in true }
        let hidesPushed = spellings.contains(where: \.holdsPushed) && found.pushed != [name]
        guard hidesPushed || found.pushed.isEmpty && found.fetched != nil else { return nil }
        return Refusal(
            .preconditionFailed,
            "Somebody has \(hidesPushed ? "pushed" : "fetched") \(name), perhaps in another letter case, so nothing "
                + "was published. \(hidesPushed ? "Upload again to add to that model." : "Choose another name.")")
    }

    private func spellings(of name: String, _ group: inout ApplyGroup) throws(RowError) -> [ModelSpelling] {
        group.overlay.settle()
        return try ModelReader.spellings(of: name, at: readPoint, rows: group.overlay)
    }
}
