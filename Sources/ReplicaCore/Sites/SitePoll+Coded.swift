extension SitePoll: Coded {
    package static var codedName: String { "poll" }

    package func encode(into writer: inout ByteWriter) {
        report.encode(into: &writer)
        writer.varint(bytesMax)
        writer.texts(endpoints)
        writer.varint(accessHeard)
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> SitePoll {
        var poll = SitePoll(
            report: try SiteReport.decode(from: &reader), bytesMax: try reader.varint(), endpoints: try reader.texts())
        poll.accessHeard = try reader.varint()
        return poll
    }
}

extension SitePollAnswer: Coded {
    package static var codedName: String { "answer to a poll" }

    package func encode(into writer: inout ByteWriter) {
        answer.encode(into: &writer)
        writer.texts(endpoints)
        writer.varint(heldBytes)
        writer.bool(isPaused)
        writer.bool(answer.otherSite != nil)
        if let other = answer.otherSite { writer.identifier(other) }
        keys.encode(into: &writer)
        writer.optional(accessNews)
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> SitePollAnswer {
        var whole = SitePollAnswer(
            answer: try SiteAnswer.decode(from: &reader), endpoints: try reader.texts(), heldBytes: try reader.varint(),
            isPaused: try reader.bool())
        if try reader.bool() { whole.answer.otherSite = try reader.identifier() }
        whole.keys = try SiteKeys.decode(from: &reader)
        whole.accessNews = try reader.optional(AccessNews.self)
        return whole
    }
}

extension ByteWriter {
    fileprivate mutating func texts(_ texts: [String]) {
        varint(texts.count)
        for text in texts { self.text(text) }
    }
}

extension ByteReader {
    /// Addresses of a site. Such lists are short.
    fileprivate mutating func texts() throws(DecodeError) -> [String] {
        let count = try count(itemBytes: 1)
        guard count <= Limits.membersMax else { throw .invalid(what: "length of a list") }
        var texts: [String] = []
        for _ in 0..<count { texts.append(try text()) }
        return texts
    }
}
