/// How the nodes of a site are recognised. Each key is the SHA-256 of a public key.
///
/// A site states its keys at the enrolment, and again in every answer to a poll.
package struct SiteKeys: Codable, Sendable, Hashable {
    /// The keys of its members. These nodes need no valid certificate, so no clock and no new authority locks them out.
    package var members: [Digest]
    /// Its newest authority, which speaks for nodes that joined later. Nil from the removal of a member until the next
    /// authority is made, because the removed member could sign in the name of the old one.
    package var authority: Digest?

    package init(members: [Digest] = [], authority: Digest? = nil) {
        self.members = members
        self.authority = authority
    }
}

extension SiteKeys: Coded {
    package static var codedName: String { "keys of a site" }

    package func encode(into writer: inout ByteWriter) {
        members.encode(into: &writer)
        writer.optional(authority)
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> SiteKeys {
        SiteKeys(members: try .decode(from: &reader), authority: try reader.optional(Digest.self))
    }
}
