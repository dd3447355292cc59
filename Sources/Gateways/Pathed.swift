internal import Holdfast

/// A file in a list that is sorted by the bytes of its paths.
protocol Pathed {
    var path: String { get }
}

extension ModelFile: Pathed {}

// These compare bytes, because two strings can be equal and be different paths. Each takes logarithmic time.
extension Array where Element: Pathed {
    /// The index of the first file whose path is not below these bytes.
    func place(of path: some Collection<UInt8>) -> Int {
        var (low, high) = (0, count)
        while low < high {
            let middle = (low + high) / 2
            if self[middle].path.utf8.lexicographicallyPrecedes(path) { low = middle + 1 } else { high = middle }
        }
        return low
    }

    /// The file with exactly this path.
    func file(at path: String) -> Element? {
        let index = place(of: path.utf8)
        return index < count && self[index].path.utf8.elementsEqual(path.utf8) ? self[index] : nil
    }

    /// The files whose paths begin with `prefix`.
    func below(_ prefix: String) -> ArraySlice<Element> {
        self[place(of: prefix.utf8)..<place(of: [UInt8](prefix.utf8) + [0xFF])]
    }
}
