package import ReplicaCore
internal import Synchronization

/// An empty directory that a node formats by itself at its first start. After a crash, the next start goes on.
///
/// Invariants:
/// 1. The directory is locked until `end`, or for the life of this value.
/// 2. The note is durable before a cluster hears of its incarnation. So one directory never joins twice.
/// 3. `DataDirectory.open` removes the note durably. So no node has ever run on a directory that has one, and what an
///    interrupted formatting left there may be removed.
package final class Preparation: Sendable {
    /// What the first start set out to do.
    package struct Note: Sendable, Equatable {
        package var incarnation: Incarnation
        /// The node's own address.
        package var endpoint: String
        /// Nodes of the cluster that it joins; empty if it starts a new one.
        package var join: [String]
    }

    private static let kind = "preparing"
    /// The files that a preparation makes before the formatting begins.
    static let names = ["lock", "claim", "preparing", "preparing.new", "node.key", "node.key.new"]

    package let note: Note
    private let isResumed: Bool
    private let layout: DataLayout
    private let lock: Mutex<OpenLock?>

    /// Whether the directory is absent, is empty, or holds an interrupted preparation or formatting.
    package static func isDue(at path: String) -> Bool {
        if DataDirectory.isHalfFormatted(DataLayout(path)) { return true }
        do throws(FileError) {
            let found = try FileTree.names(in: path).filter { $0 != "lost+found" && $0 != RestoreDirectory.name }
            return !found.contains("identity") && (found.contains("preparing") || found.allSatisfy(names.contains))
        } catch {
            return error.isMissing
        }
    }

    /// The note of an interrupted preparation, if there is one.
    package static func note(at path: String) throws(DirectoryError) -> Note? {
        let file = DataLayout(path).preparing
        guard try DataDirectory.exists(file) else { return nil }
        guard let values = try SealedText.read(file, kind: kind, version: 1).values("incarnation", "endpoint", "join"),
            let incarnation = Incarnation(hex: values[0])
        else { throw DirectoryError(.corrupted, "\(file) is damaged. Empty the directory, and start the node again.") }
        return Note(
            incarnation: incarnation, endpoint: values[1], join: values[2].split(separator: ",").map { String($0) })
    }

    /// Locks the directory and writes the note. The note of an interrupted join stays as it is.
    package init(at path: String, endpoint: String, join: [String]) throws(DirectoryError) {
        let layout = DataLayout(path)
        self.layout = layout
        try EncryptedDirectory.requireUnlocked(layout.root)
        if join.isEmpty, FileTree.isDirectory(layout.restoring) { throw DataDirectory.unfinishedRestore(layout) }
        do throws(FileError) {
            try FileTree.makeDirectories(layout.root)
        } catch {
            throw DirectoryError(error, doing: "format \(layout.root)")
        }
        lock = Mutex(try OpenLock(layout, asServer: true))
        guard Self.isDue(at: path) else {
            throw DirectoryError(.alreadyFormatted, "Another process has just formatted \(path). Start the node again.")
        }
        if let found = try Self.note(at: path), !found.join.isEmpty {
            (note, isResumed) = (found, true)
        } else {
            (note, isResumed) = (Note(incarnation: try Identifier.random(), endpoint: endpoint, join: join), false)
        }
        let fields = [
            ("incarnation", note.incarnation.hex), ("endpoint", note.endpoint),
            ("join", note.join.joined(separator: ",")),
        ]
        do throws(FileError) {
            try FileTree.replace(layout.preparing, with: SealedText(kind: Self.kind, version: 1, fields: fields).bytes)
            // See (3).
            if !isResumed { try FileTree.remove(KeyFiles(layout).key) }
            for made in DataDirectory.formattedPaths(layout) { try FileTree.removeTree(made) }
        } catch {
            throw DirectoryError(error, doing: "format \(layout.root)")
        }
    }

    /// Unlocks the directory, so that it can be opened.
    package func end() { lock.withLock { $0 = nil } }

    /// The cluster has refused the node. Leaves the directory empty, unless an earlier start may have been accepted.
    package func abandon() throws(DirectoryError) {
        guard !isResumed else { return }
        do throws(FileError) {
            try FileTree.remove(KeyFiles(layout).key)
            try FileTree.remove(layout.preparing)
            try FileTree.remove(layout.lock)
            try FileTree.remove(layout.claim)
        } catch {
            throw DirectoryError(error, doing: "empty \(layout.root)")
        }
    }
}
