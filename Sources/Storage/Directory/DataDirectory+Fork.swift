internal import Glibc
internal import RaftCore
package import ReplicaCore

extension DataDirectory {
    /// Makes a second data directory from the rows and chunks as they are now. Its node is the only member of a new
    /// cluster with a lineage of its own. This takes hardly any space or time, because table files and chunks only get
    /// a second name. Nothing changes in this directory. Blocks on the disk.
    ///
    /// - Parameters:
    ///   - path: where there is nothing, on the same file system.
    ///   - rows: the rows of this directory, open; `chunks` as well.
    ///   - lineage: of the fork; nobody else's.
    /// - Returns: where the fork's feed stands.
    package func fork(
        to path: String, rows: RowStore, chunks: ChunkStore, lineage: Lineage, nowMilliseconds: UInt64
    ) throws(DirectoryError) -> AppliedState {
        var request = FormatRequest(
            node: identity.node, cluster: identity.cluster, token: "fork \(lineage.hex)",
            members: [.init(node: identity.node, endpoint: "127.0.0.1:1")], nowMilliseconds: nowMilliseconds)
        request.reserveBytes = 0
        var state = AppliedState()
        var version: UInt32 = 0
        _ = try DataDirectory.format(at: path, request) { fork, identity throws(DirectoryError) in
            do {
                try FileTree.removeTree(fork.rows)
                try rows.checkpoint(at: fork.rows)
                let copy = try RowStore(path: fork.rows)
                state = try AppliedState(loading: copy)
                version = try ModelReader.featureVersion(rows: copy)
                var batch = WriteBatch()
                // The revisions need not leap: only the drill ever sees them.
                try NewLineage.begin(lineage, member: identity.node, leaps: false, rows: copy, into: &batch)
                try copy.write(batch)
                try copy.flush()
                try chunks.link(below: fork.chunks)
                var options = LogOptions()
                options.segmentBytes = DataDirectory.forkSegmentBytes
                // The rows hold entries of that term: the log must not know an older one.
                try LogStore.format(
                    directory: fork.log, identity: identity.incarnation.low, options: options,
                    hardState: HardState(term: state.term))
            } catch let error as DirectoryError {
                throw error
            } catch {
                throw DirectoryError(.inputOutput, "The drill cannot copy \(layout.root): \(error)")
            }
        }
        try DataDirectory.open(at: path, reserveBytes: 0).seal(Int(version))
        return state
    }

    /// Takes a fork away, or what a crash left of one.
    package func removeFork(at path: String) throws(DirectoryError) {
        do throws(FileError) {
            try FileTree.removeTree(path)
        } catch {
            throw DirectoryError(error, doing: "remove the fork at \(path)")
        }
    }

    /// A fork takes a few writes.
    private static let forkSegmentBytes = 4 << 20
}

extension ChunkStore {
    /// Gives every chunk a second name below the chunk directory of another store, whose directories are there.
    fileprivate func link(below other: String) throws {
        for first in UInt8.min...UInt8.max {
            for id in try list(beginningWith: first) {
                do throws(FileError) {
                    try link(id, below: other)
                } catch {
                    guard [EPERM, ENOSYS, EOPNOTSUPP].contains(error.number) else { throw error }
                    throw DirectoryError(
                        .inputOutput,
                        "A drill needs hard links, and the file system of \(other) makes none (\(error)). Run the drill "
                            + "on a node with another file system.")
                }
            }
        }
    }

    /// If the chunk has no file, it was swept meanwhile: then nothing names it.
    private func link(_ id: ChunkID, below other: String) throws(FileError) {
        for isPacked in Self.looks {
            let target = Self.path(of: id, isPacked: isPacked, in: other)
            do throws(FileError) {
                return try FileTree.link(path(of: id, isPacked: isPacked), to: target)
            } catch {
                guard error.isMissing else { throw error }
            }
        }
    }
}
