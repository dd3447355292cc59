internal import Primitives
internal import CHoldfast
internal import Glibc
internal import ReplicaCore

/// What `DataDirectory.format` needs to know.
package struct FormatRequest: Sendable {
    package var node: UInt64
    /// `[A-Za-z0-9][A-Za-z0-9._-]*`, at most 64 bytes.
    package var cluster: String
    /// Tells two clusters of one name and the same members apart; any text of at most 1,024 bytes.
    package var token: String
    /// The first members, this node among them.
    package var members: [NodeIdentity.Member]
    /// Milliseconds since 1970.
    package var nowMilliseconds: UInt64
    /// Bytes of the reserve; nil lets the disk decide.
    package var reserveBytes: Int?
    /// Set if the node formats the directory by itself.
    package var preparation: Preparation?
    /// Whether a `RestoreDirectory` formats it.
    var isRestored = false

    package init(
        node: UInt64, cluster: String, token: String = "", members: [NodeIdentity.Member], nowMilliseconds: UInt64
    ) {
        self.node = node
        self.cluster = cluster
        self.token = token
        self.members = members
        self.nowMilliseconds = nowMilliseconds
    }
}

extension DataDirectory {
    /// What an empty store takes. With less room, formatting does not begin, so that it leaves nothing half made.
    private static let emptyBytes: UInt64 = 6 << 20

    /// Makes a data directory where there is none or an empty one. The identity is written last, so that a directory is
    /// formatted or recognised as half-made.
    ///
    /// - Parameter prepare: makes the stores that this type does not know of (the log), before the identity is written.
    /// - Throws: `alreadyFormatted`, `halfFormatted`, `notEmpty` or `invalidArgument` with nothing touched.
    package static func format(
        at path: String, _ request: FormatRequest,
        prepare: (DataLayout, NodeIdentity) throws(DirectoryError) -> Void = { _, _ in }
    ) throws(DirectoryError) -> NodeIdentity {
        try request.validate()
        let layout = DataLayout(path)
        try requireUnformatted(layout, isPrepared: request.preparation != nil, isRestored: request.isRestored)
        return try make(
            layout, try request.makeIdentity(), NodeIdentity.formatVersions.lowerBound, request.reserveBytes,
            prepare: prepare)
    }

    /// The directory of a node that joins a cluster that exists; else as `format`.
    package static func join(
        at path: String, _ request: JoinRequest,
        prepare: (DataLayout, NodeIdentity) throws(DirectoryError) -> Void = { _, _ in }
    ) throws(DirectoryError) -> NodeIdentity {
        try request.validate()
        let layout = DataLayout(path)
        try requireUnformatted(layout, isPrepared: request.preparation != nil, isRestored: true)
        return try make(layout, try request.makeIdentity(), request.formatVersion, request.reserveBytes) {
            layout, identity throws(DirectoryError) in
            try prepare(layout, identity)
            do throws(FileError) {
                if request.lineage != .zero {
                    try FileTree.replace(layout.lineage, with: text(request.lineage).bytes)
                }
                if let address = request.address {
                    try FileTree.replace(layout.address, with: text(address: address).bytes)
                }
            } catch {
                throw DirectoryError(error, doing: "format \(layout.root)")
            }
        }
    }

    /// Makes everything, the identity last.
    private static func make(
        _ layout: DataLayout, _ identity: NodeIdentity, _ version: Int, _ reserveBytes: Int?,
        prepare: (DataLayout, NodeIdentity) throws(DirectoryError) -> Void
    ) throws(DirectoryError) -> NodeIdentity {
        let mark = try beginFormatting(layout)
        defer { chf_unlock(mark.descriptor) }
        do throws(FileError) {
            for directory in [layout.log, layout.rows, layout.quarantine] {
                try FileTree.makeDirectory(directory)
                try FileTree.syncDirectory(directory)
            }
            let fetched = DataLayout(layout.restoring).chunks
            if FileTree.isDirectory(fetched) {
                try FileTree.rename(fetched, to: layout.chunks)
            } else {
                try ChunkStore.makeTree(at: layout.chunks)
            }
            for path in [layout.lock, layout.claim] { try OpenFile(path, O_RDWR | O_CREAT).sync() }
            try FileTree.replace(layout.peers, with: PeerPins.text([:]).bytes)
            try SpaceReserve(path: layout.reserve, bytes: DataDirectory.reserveBytes(reserveBytes, on: layout.root))
                .restore()
        } catch {
            throw DirectoryError(error, doing: "format \(layout.root)")
        }
        do {
            try RowStore(path: layout.rows).flush()
        } catch {
            throw DirectoryError(error.cause == .noSpace ? .noSpace : .inputOutput, error.message)
        }
        try prepare(layout, identity)
        do {
            try FileTree.syncDirectory(layout.root)
            try FileTree.replace(layout.identity, with: identity.text(version: version).bytes)
            try FileTree.remove(layout.formatting)
            try FileTree.removeTree(layout.restoring)
            try FileTree.syncDirectory(layout.root)
        } catch {
            throw DirectoryError(error, doing: "format \(layout.root)")
        }
        return identity
    }

    /// Makes the file `formatting`, and locks it, so that others can tell whether this process still lives.
    private static func beginFormatting(_ layout: DataLayout) throws(DirectoryError) -> OpenFile {
        do throws(FileError) {
            try FileTree.makeDirectories(layout.root)
            guard try FileTree.space(of: layout.root).free >= emptyBytes else {
                throw FileError(action: "write", path: layout.root, number: ENOSPC)
            }
            // Exclusive: of two that format one directory, one is refused.
            let mark = try OpenFile(layout.formatting, O_WRONLY | O_CREAT | O_EXCL)
            // On a file system without locks, nobody can take this one either.
            _ = try? OpenLock.lock(mark)
            try mark.sync()
            try FileTree.syncDirectory(layout.root)
            return mark
        } catch {
            throw DirectoryError(error, doing: "format \(layout.root)")
        }
    }

    /// Why no cluster can begin in a directory that a restore has left.
    static func unfinishedRestore(_ layout: DataLayout) -> DirectoryError {
        DirectoryError(
            .notEmpty,
            "\(layout.root) holds only a part of a restore. Run the restore again. To join a cluster instead, "
                + "use --join without --secret-file, or empty the directory.")
    }

    /// Refuses what is there already. Changes nothing.
    ///
    /// - Parameter isRestored: whether the new node can use what a restore has fetched.
    package static func requireUnformatted(
        _ layout: DataLayout, isPrepared: Bool, isRestored: Bool
    ) throws(DirectoryError) {
        try EncryptedDirectory.requireUnlocked(layout.root)
        let names: [String]
        do {
            names = try FileTree.names(in: layout.root).filter {
                $0 != "lost+found" && !(isPrepared && Preparation.names.contains($0))
                    && !(isRestored && $0 == RestoreDirectory.name)
            }
        } catch {
            if error.isMissing { return }
            throw DirectoryError(error, doing: "format \(layout.root)")
        }
        if names.contains("identity") {
            throw DirectoryError(
                .alreadyFormatted,
                "\(layout.root) is formatted already and was not touched. Choose another directory.")
        }
        if names.contains(RestoreDirectory.name) { throw unfinishedRestore(layout) }
        if names.contains("formatting") {
            throw DirectoryError(
                .halfFormatted, "The formatting of \(layout.root) was interrupted. Empty the directory, and try again.")
        }
        guard names.isEmpty else {
            throw DirectoryError(
                .notEmpty,
                "\(layout.root) is not empty: it holds \(names[0]). Choose an empty or a new directory.")
        }
    }
}

extension FormatRequest {
    /// Refuses a request that no directory can be made from.
    package func validate() throws(DirectoryError) {
        func refuse(_ sentence: String) -> DirectoryError {
            DirectoryError(.invalidArgument, sentence)
        }
        for id in [node] + members.map(\.node) where !(1...Limits.nodeIDMax).contains(id) {
            throw refuse("The node ID \(id) is not valid. Use a number from 1 to \(Limits.nodeIDMax).")
        }
        guard Names.isWord(cluster) else {
            throw refuse(
                "The cluster name '\(cluster)' is not valid. Use up to 64 letters, digits, '.', '_' and '-'.")
        }
        guard token.utf8.count <= 1024 else { throw refuse("The token is longer than 1,024 bytes. Shorten it.") }
        guard !members.isEmpty, members.count <= 64 else {
            throw refuse("The list has \(members.count) members. Name 1 to 64.")
        }
        for member in members where !NodeIdentity.Member.isEndpoint(member.endpoint) {
            throw refuse("The member '\(member.node)=\(member.endpoint)' is not valid. Write it as ID=HOST:PORT.")
        }
        guard Set(members.map(\.node)).count == members.count else {
            throw refuse("Two members have the same ID. Give each its own.")
        }
        guard Set(members.map(\.endpoint)).count == members.count else {
            throw refuse("Two members have the same address. Give each its own.")
        }
        guard members.contains(where: { $0.node == node }) else {
            throw refuse("Node \(node) is not among the members. Add it, or correct its ID.")
        }
    }

    fileprivate func makeIdentity() throws(DirectoryError) -> NodeIdentity {
        let incarnation: Incarnation =
            if let preparation { preparation.note.incarnation } else { try Identifier.random() }
        return NodeIdentity(
            node: node, incarnation: incarnation, cluster: cluster,
            bootstrap: NodeIdentity.bootstrapID(cluster: cluster, token: token, members: members),
            members: members.sorted { $0.node < $1.node }, createdMilliseconds: nowMilliseconds)
    }
}
