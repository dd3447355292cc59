extension Manifest {
    /// The indexes of the files that a typed path names: one file, or all files below a folder.
    ///
    /// The exact bytes come first. Only if they name nothing, the path may have the backslashes of Windows, or its
    /// accents in another form of Unicode.
    func indexes(ofFilesAt typed: String) -> [Int] {
        guard !typed.isEmpty else { return [] }
        let path = ModelPath.tidied(typed)
        let folder = Array((path.isEmpty ? "" : path + "/").utf8)
        let exact = files.indices.filter {
            files[$0].path.utf8.elementsEqual(path.utf8) || files[$0].path.utf8.starts(with: folder)
        }
        guard exact.isEmpty else { return exact }
        let parts = ModelPath.parts(of: ModelPath.tidied(typed.replacing("\\", with: "/")))
        return files.indices.filter { ModelPath.parts(of: files[$0].path).starts(with: parts) }
    }
}

extension Array {
    /// How many elements at the front meet a condition that all later ones fail. It searches by halving.
    func leadingCount(where isLeading: (Element) -> Bool) -> Int {
        var (low, high) = (0, count)
        while low < high {
            let middle = (low + high) / 2
            if isLeading(self[middle]) { low = middle + 1 } else { high = middle }
        }
        return low
    }
}
