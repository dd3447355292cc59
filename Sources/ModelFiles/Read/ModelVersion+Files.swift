internal import HoldfastBase
internal import ReplicaCore

extension ModelVersion {
    /// The files of this version as callers see them.
    func described(_ manifest: Manifest) throws(HoldfastError) -> [ModelFile] {
        var found = FileMarks()
        do throws(DecodeError) {
            if let marks { found = try FileMarks(decoding: marks.bytes) }
        } catch {
            throw HoldfastError(error, FileMarks.codedName)
        }
        return zip(manifest.files, found.each(of: manifest.files.count)).map { file, mark in
            var described = ModelFile(path: file.path, bytes: file.bytes, sha256: file.sha256.hex)
            (described.content, described.isMarked) = (FileContent(mark), mark.isCode && allowsCode != true)
            return described
        }
    }
}
