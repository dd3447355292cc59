internal import ReplicaCore

// What a directory keeps of its node's place in the cluster, beside the identity that never changes.
extension DataDirectory {
    private static let addressKind = "address"
    private static let othersKind = "others"
    private static let removedKind = "removed"

    static func text(address: String) -> SealedText {
        SealedText(kind: addressKind, version: 1, fields: [("endpoint", address)])
    }

    static func readAddress(_ layout: DataLayout) throws(DirectoryError) -> String? {
        guard try exists(layout.address) else { return nil }
        let text = try SealedText.read(layout.address, kind: addressKind, version: 1)
        guard let values = text.values("endpoint"), NodeIdentity.Member.isEndpoint(values[0]) else {
            throw DirectoryError(
                .corrupted,
                "\(layout.address) is damaged. Remove that file, and start the node with --listen HOST:PORT.")
        }
        return values[0]
    }

    /// Records durably where the node listens at its next start.
    package func record(address: String) throws(DirectoryError) {
        do {
            try FileTree.replace(layout.address, with: Self.text(address: address).bytes)
        } catch {
            if error.isNoSpace, try StartRoom(layout).spend() { return try record(address: address) }
            throw DirectoryError(error, doing: "record the node's address")
        }
    }

    /// The addresses of the other members, for a node that cannot read its rows. If none were recorded, or the file
    /// cannot be read, they are those of the first members. Blocks on the disk.
    package var others: [UInt64: String] {
        var others: [UInt64: String] = [:]
        if let text = try? SealedText.read(layout.others, kind: Self.othersKind, version: 1) {
            for field in text.fields { if let node = UInt64(field.name) { others[node] = field.value } }
        } else {
            for member in identity.members where member.node != identity.node { others[member.node] = member.endpoint }
        }
        return others
    }

    /// Records these addresses durably, if they are new.
    package func record(others: [UInt64: String]) throws(DirectoryError) {
        let others = others.filter { $0.key != identity.node && NodeIdentity.Member.isEndpoint($0.value) }
        guard others != self.others else { return }
        let fields = others.sorted { $0.key < $1.key }.map { (name: "\($0.key)", value: $0.value) }
        do {
            try FileTree.replace(
                layout.others, with: SealedText(kind: Self.othersKind, version: 1, fields: fields).bytes)
        } catch {
            throw DirectoryError(error, doing: "record the addresses of the other members")
        }
    }

    /// Records durably that the node was removed from its cluster: it does not start again.
    package func recordRemoval(_ reason: String) throws(DirectoryError) {
        let line = reason.map { $0.isNewline ? " " : $0 }
        do {
            try FileTree.replace(
                layout.removed,
                with: SealedText(kind: Self.removedKind, version: 1, fields: [("reason", String(line))]).bytes)
        } catch {
            throw DirectoryError(error, doing: "record the removal")
        }
    }

    /// Refuses the directory of a node that was removed: whatever it holds, its cluster has gone on without it.
    static func refuseRemoved(_ layout: DataLayout) throws(DirectoryError) {
        guard try exists(layout.removed) else { return }
        throw DirectoryError(
            .removed,
            "\(layout.root) belongs to a node that was removed from its cluster. Join again with an empty directory: "
                + "holdfast serve --data DIR --join HOST --join-token TOKEN")
    }

    static func exists(_ path: String) throws(DirectoryError) -> Bool {
        do throws(FileError) {
            return try FileTree.size(path) != nil
        } catch {
            throw DirectoryError(error, doing: "read \(path)")
        }
    }
}
