internal import Glibc

extension DataLayout {
    /// The bytes that the files in one directory take on disk, and the directories in it. A file with several names
    /// counts a share under each. What disappears meanwhile counts nothing. Only links in `root` are followed.
    package func use(of directory: String) throws(DirectoryError) -> (bytes: UInt64, directories: [String]) {
        var (bytes, directories) = (UInt64(0), [String]())
        do throws(FileError) {
            for path in try FileTree.names(in: directory).map({ "\(directory)/\($0)" }) {
                var status = stat()
                guard (directory == root ? stat(path, &status) : lstat(path, &status)) == 0 else {
                    if errno == ENOENT { continue }
                    throw FileError.now("examine", path)
                }
                let isDirectory = status.st_mode & S_IFMT == S_IFDIR
                // Only root may read the directory that a file system keeps for itself.
                if isDirectory, path != "\(root)/lost+found" { directories.append(path) }
                bytes += UInt64(status.st_blocks) * 512 / (isDirectory ? 1 : UInt64(max(status.st_nlink, 1)))
            }
        } catch {
            guard error.isMissing else { throw DirectoryError(error, doing: "measure the data directory") }
        }
        return (bytes, directories)
    }
}
