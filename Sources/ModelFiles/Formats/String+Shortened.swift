extension String {
    /// The text if it has at most so many bytes, or else its two ends.
    func shortened(toBytes limit: Int) -> String {
        guard utf8.count > limit else { return self }
        func fitting(_ scalars: some Sequence<Unicode.Scalar>, _ room: Int) -> [Unicode.Scalar] {
            var bytes = 0
            return scalars.prefix {
                bytes += UTF8.width($0)
                return bytes <= room
            }
        }
        let (head, tail) = (fitting(unicodeScalars, limit / 2), fitting(unicodeScalars.reversed(), limit / 2 - 3))
        return String(UnicodeScalarView(head + "...".unicodeScalars + tail.reversed()))
    }
}
