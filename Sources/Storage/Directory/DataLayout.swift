/// Where things lie in a data directory.
package struct DataLayout: Sendable, Equatable {
    /// The data directory.
    package let root: String

    package init(_ root: String) {
        self.root = root.count > 1 && root.hasSuffix("/") ? String(root.dropLast()) : root
    }

    package var identity: String { root + "/identity" }
    package var lineage: String { root + "/lineage" }
    package var peers: String { root + "/peers" }
    /// What this node remembers about the other members.
    var remembered: String { root + "/remembered" }
    /// Where the other members are.
    var others: String { root + "/others" }
    package var address: String { root + "/address" }
    package var removed: String { root + "/removed" }
    /// Present while a recovery runs.
    package var recovering: String { root + "/recovering" }
    package var lock: String { root + "/lock" }
    /// Locked by a server that has the directory or waits for it.
    var claim: String { root + "/claim" }
    /// Where the process that has the directory answers others.
    package var socket: String { root + "/socket" }
    package var reserve: String { root + "/reserve" }
    /// See `StartRoom`.
    var startRoom: String { root + "/start-room" }
    package var log: String { root + "/log" }
    /// The rows as formatting made them; `RowsPlace` says where they are now.
    package var rows: String { root + "/rows" }
    /// Says which directory holds the rows once a state snapshot took the place of `rows`.
    var rowsPointer: String { root + "/rows-current" }
    /// Checkpoints of the rows, kept for other nodes.
    package var snapshots: String { root + "/snapshots" }
    /// A state snapshot that is being fetched.
    package var staging: String { root + "/staging" }
    /// A fork of this node that a drill tries out; never there for longer.
    package var drill: String { root + "/drill" }
    /// The keys and credentials of the repositories for backups.
    package var backupSecrets: String { root + "/backup-secrets" }
    /// Shows whether the directory is a copy. It is there once the cluster has owned a bucket.
    package var bucketOrigin: String { root + "/bucket-origin" }
    /// What running backups and their drills work with; emptied at each start.
    package var backupWork: String { root + "/backup" }
    /// What a restore has fetched: see `RestoreDirectory`.
    var restoring: String { root + "/" + RestoreDirectory.name }
    /// The new files of an upgrade: see `UpgradeDirectory`.
    var upgrading: String { root + "/upgrading" }
    /// This node's log of reads and refusals.
    package var audit: String { root + "/audit" }
    package var chunks: String { root + "/chunks" }
    package var quarantine: String { root + "/quarantine" }
    /// Present while something of this node must be repaired.
    func repairMark(_ cause: RepairMark.Cause) -> String { root + "/repair-" + cause.rawValue }
    /// The note of a `Preparation`; present until the directory is first opened.
    var preparing: String { root + "/preparing" }
    /// Present while `DataDirectory.format` runs.
    var formatting: String { root + "/formatting" }
}
