internal import Primitives

extension Orphan {
    /// Whether a ref that this revision has set is a tag. The model's log does not tell.
    package func hasTag(_ ref: String, of name: String) throws(DecodeError) -> Bool {
        for case .put(.system, RefTable.key(of: name), let value, _) in try entry.decoded().effects {
            if try RefTable(decoding: value)[ref]?.isTag == true { return true }
        }
        return false
    }
}
