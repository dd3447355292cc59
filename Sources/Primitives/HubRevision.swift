/// How Hub clients spell a branch, a tag or a commit.
package enum HubRevision {
    package static let main = "main"
    package static let branchPrefix = "refs/heads/"
    package static let tagPrefix = "refs/tags/"

    /// The short spelling of a revision.
    package static func word(of revision: String) -> String {
        if revision == "HEAD" { return main }
        let prefix = [branchPrefix, tagPrefix].first(where: revision.hasPrefix) ?? ""
        let word = String(revision.dropFirst(prefix.count))
        return Hex.isDigits(word.lowercased(), count: 40) ? word.lowercased() : word
    }

    /// The spelling in which the upstream is asked. It keeps a prefix, because a branch and a tag may have one name.
    package static func spelling(of revision: String) -> String {
        let word = word(of: revision)
        return word == main && !revision.hasPrefix(tagPrefix) || Hex.isDigits(word, count: 40) ? word : revision
    }
}
