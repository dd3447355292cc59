/// Numbers that depend on a seed alone (SplitMix64; Steele, Lea and Flood 2014).
///
/// Golden values and the mutations in `Tests/mutations.d` depend on the exact sequence.
package struct SeededRandom: RandomNumberGenerator, Sendable {
    private var state: UInt64

    package init(seed: UInt64) { state = seed }

    package mutating func next() -> UInt64 {
        state &+= 0x9E37_79B9_7F4A_7C15
        var mixed = state
        mixed = (mixed ^ (mixed >> 30)) &* 0xBF58_476D_1CE4_E5B9
        mixed = (mixed ^ (mixed >> 27)) &* 0x94D0_49BB_1331_11EB
        return mixed ^ (mixed >> 31)
    }

    /// The bytes of the next numbers, eight from each, cut to `count`.
    package mutating func noise(_ count: Int) -> [UInt8] {
        let wordCount = (count + 7) / 8
        // Unoptimised, a loop over a range or an array takes many times as long as this one.
        let words = UnsafeMutablePointer<UInt64>.allocate(capacity: wordCount)
        defer { words.deallocate() }
        var place = 0
        while place < wordCount {
            words[place] = next()
            place += 1
        }
        return [UInt8](UnsafeRawBufferPointer(start: words, count: count))
    }
}
