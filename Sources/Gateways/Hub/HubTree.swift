/// The files and folders of a snapshot, as the Hub lists them.
extension HubSnapshot {
    /// A file or a folder. Only files are stored, so a folder exists while a file is in it.
    enum Node: Sendable {
        case file(File)
        case folder(String)
    }

    /// What has this path.
    func node(at path: String) -> Node? {
        files.file(at: path).map { .file($0) } ?? (files.below(path + "/").isEmpty ? nil : .folder(path))
    }

    /// What is in a folder, or at the top for the empty path. Nil if there is no such folder.
    func nodes(in folder: String, recursively: Bool) -> [Node]? {
        let prefix = folder.isEmpty || folder.utf8.last == .slash ? folder : folder + "/"
        var rest = files.below(prefix)
        guard prefix.isEmpty || !rest.isEmpty else { return nil }
        var nodes: [Node] = []
        var previous = Array(prefix.utf8)
        while let file = rest.popFirst() {
            let path = Array(file.path.utf8)
            // The folders that it shares with the file before it are listed already.
            let shared = zip(path, previous).prefix { $0 == $1 }.count
            let folders = (shared..<path.count).filter { path[$0] == .slash }
                .map { String(decoding: path[..<$0], as: UTF8.self) }
            previous = path
            if !recursively, let inner = folders.first {
                nodes.append(.folder(inner))
                rest = rest[files.below(inner + "/").endIndex...]
            } else {
                nodes += folders.map { .folder($0) } + [.file(file)]
            }
        }
        return nodes
    }
}
