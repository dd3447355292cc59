internal import Primitives

// Tags of Hub clients up to feature version 5. A tag that is made again is a version of another name, with the tag in a label.
//
// Invariant, from feature version 5: a visible version's tag is not the name, alias or tag of any other visible version.
// Pushes, undeletes and imports all check this, so two clients never get different files for the same tag.
extension Applier {
    /// Why a version cannot become visible now, if so. The caller checks the aliases and versions of its own name.
    func clash(of version: Resolver.Version, in name: String, isReturning: Bool, _ group: inout ApplyGroup)
        throws(RowError) -> Refusal?
    {
        if let refusal = try refusal(ofFetched: version, in: name, isReturning: isReturning, &group) { return refusal }
        if let refusal = try refusal(ofTaking: version.word, in: name, &group) { return refusal }
        guard featureVersion >= FeatureVersion.fifth, let tag = version.tag, tag != version.word, Names.isWord(tag)
        else { return nil }
        if try refs(of: name, &group)[tag] != nil { return .isAlias(name, tag) }
        if try model(name, tag, &group)?.record.isDeleted == false { return .isTag(name, tag, version: tag) }
        return try refusal(ofTaking: tag, in: name, &group)
    }

    /// Refuses a word that is the tag of a version of another name.
    func refusal(ofTaking word: String, in name: String, _ group: inout ApplyGroup) throws(RowError) -> Refusal? {
        guard featureVersion >= FeatureVersion.fifth else { return nil }
        group.overlay.settle()
        return try ModelReader.version(of: name, taggedAgainAs: word, at: readPoint, rows: group.overlay)
            .map { .isTag(name, word, version: $0.version) }
    }
}

extension ModelReader {
    /// The visible version of another name that Hub clients know by this tag.
    package static func version<Rows: RowReader & ~Copyable>(
        of name: String, taggedAgainAs tag: String, at point: ReadPoint, rows: borrowing Rows
    ) throws(RowError) -> StoredVersion? {
        try models(.prefix(ModelName.key(name, tag + Resolver.versionInfix)), at: point, rows: rows).first {
            $0.name == name && !$0.record.isDeleted && $0.resolvable.tag == tag
        }
    }
}

extension Refusal {
    static func isTag(_ name: String, _ tag: String, version: String) -> Refusal {
        Refusal(
            .alreadyExists,
            "Hub clients already know \(name)@\(version) as \(tag). To free that name, use: holdfast model delete "
                + "\(name)@\(version)")
    }
}
