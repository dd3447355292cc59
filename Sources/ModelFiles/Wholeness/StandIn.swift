/// Files that only stand in for the real one.
enum StandIn {
    /// What a file is instead of the real one, as the rest of a sentence; nil if it is no stand-in.
    static func fault(of file: FileName, head: [UInt8], among files: VersionFiles) -> String? {
        if let fault = fault(ofPointer: head) { return fault }
        let real = String(file.path.dropLast(file.ending.count + 1))
        switch file.ending {
        case "dvc" where !files.has(real) && files.below(real + "/").isEmpty:
            return "only stands in for a file that DVC keeps. Run 'dvc pull' to fetch it."
        case "icloud":
            return "only stands in for a file that iCloud keeps. Download that file first."
        // aria2 writes into the real file, and removes this one at the end.
        case "aria2",
            "incomplete" where !files.has(real), "crdownload" where !files.has(real),
            "filepart" where !files.has(real), "part" where !files.has(real) && FileName(real).isOfTensors,
            "partial" where !files.has(real) && FileName(real).isOfTensors:
            return "belongs to an unfinished download. Finish that download."
        default: return nil
        }
    }

    /// The same for a file that begins with these bytes. A pointer has less than 1,024 (git-lfs, docs/spec.md).
    static func fault(ofPointer head: [UInt8]) -> String? {
        func begins(_ text: String) -> Bool { head.starts(with: text.utf8) }
        func fault(_ tool: String, _ command: String) -> String {
            "is a \(tool) pointer, and not the file itself. Run '\(command)' to fetch the content."
        }
        guard head.count < FileEnd.headBytes else { return nil }
        if begins("version https://git-lfs.github.com/spec/") || begins("version https://hawser.github.com/spec/"),
            head.firstRange(of: Array("\noid ".utf8)) != nil
        {
            return fault("Git LFS", "git lfs pull")
        }
        return begins("/annex/objects/") ? fault("git-annex", "git annex get") : nil
    }
}
