internal import Glibc
internal import ReplicaCore

/// A locked data directory that is being upgraded from the early release. Every function blocks on the disk.
///
/// ```
///  new rows, log and keys in upgrading/ ─▶ identity has version 4 ─▶ they take the old ones' places ─▶ upgrading/ is gone
///  (a crash: the old release still starts)  (a crash: the next start or upgrade goes on from here)
/// ```
package final class UpgradeDirectory {
    package let layout: DataLayout
    /// Where the new files are made.
    package let work: DataLayout
    package let identity: NodeIdentity
    /// Whether the data is still that of the early release.
    package let isEarly: Bool
    private let lock: OpenLock

    /// Whether a directory holds data of the early release, or an upgrade of it that has not ended. Changes nothing.
    package static func stage(of path: String) -> (isEarly: Bool, isUnfinished: Bool) {
        let layout = DataLayout(path)
        // Opening the directory says what is wrong with an identity that cannot be read.
        guard let version = try? DataDirectory.readIdentity(layout).version else { return (false, false) }
        // Both releases begin with version 1, but the early one had no keys.
        let keys = KeyFiles(layout)
        let hasKeys = [keys.key, keys.trust].contains(where: { (path: String) in
            access(path, F_OK) == 0 || errno != ENOENT
        })
        let isEarly = EarlyFormat.featureVersions.contains(version) || (version == 1 && !hasKeys)
        return (isEarly, !isEarly && FileTree.isDirectory(layout.upgrading))
    }

    /// Locks the directory, and ends or removes what an interrupted upgrade has left.
    package init(at path: String) throws {
        layout = DataLayout(path)
        work = DataLayout(layout.upgrading)
        try DataDirectory.requireFormatted(layout)
        identity = try DataDirectory.readIdentity(layout).0
        try Ownership.requireOwner(of: layout)
        lock = try OpenLock(layout)
        try DataDirectory.refuseRemoved(layout)
        let stage = Self.stage(of: path)
        isEarly = stage.isEarly
        if stage.isUnfinished { try finish() }
    }

    /// Makes empty places for the new files. Refuses a directory whose data must not be relied on.
    package func begin() throws {
        let marks = RepairMark.Cause.allCases.map(layout.repairMark) + [layout.recovering]
        if let mark = try marks.first(where: { try DataDirectory.exists($0) }) {
            throw DirectoryError(
                .corrupted,
                "\(mark) says that a repair of this node has not ended. Finish it with the early release, or upgrade "
                    + "the other members and replace this one.")
        }
        try FileTree.removeTree(work.root)
        try FileTree.makeDirectories(work.log)
    }

    /// Removes the new files. The directory is then as the early release left it.
    package func abandon() throws { try FileTree.removeTree(work.root) }

    /// Puts the new files in force. They must be closed and durable.
    package func commit() throws {
        try FileTree.removeTree(work.drill)
        try FileTree.syncDirectory(work.root)
        try FileTree.syncDirectory(layout.root)
        try FileTree.replace(layout.identity, with: identity.text(version: Int(FeatureVersion.fourth)).bytes)
        try finish()
    }

    private func finish() throws {
        for path in [layout.rowsPointer, layout.snapshots, layout.staging, layout.drill, layout.log + ".new"] {
            try FileTree.removeTree(path)
        }
        for name in try FileTree.names(in: work.root) {
            try FileTree.removeTree(layout.root + "/" + name)
            try FileTree.rename(work.root + "/" + name, to: layout.root + "/" + name)
        }
        try RowsPlace(layout).removeOthers()
        try FileTree.syncDirectory(layout.root)
        try FileTree.removeTree(work.root)
        try FileTree.syncDirectory(layout.root)
    }
}
