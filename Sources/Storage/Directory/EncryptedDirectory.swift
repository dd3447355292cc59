internal import Primitives
internal import CHoldfast
internal import Glibc
internal import ReplicaCore

/// A data directory under the kernel's file encryption.
///
/// ```
///   the user's secret ──unwraps──▶ DIR.key ──goes to the kernel, which opens──▶ DIR
/// ```
/// Invariants:
/// 1. `DIR.key` is durable before the directory is encrypted, and no other key ever replaces it.
/// 2. Without its key, every file of the directory seems to be missing. So `requireUnlocked` comes before any other look.
package final class EncryptedDirectory {
    private static let kind = "wrapped-key"

    private let path: String
    /// Locked, so that of two processes only one makes a key.
    private let directory: OpenFile
    /// Where the wrapped key lies: beside the directory.
    private var keyPath: String { path + ".key" }

    /// Opens a directory, and waits until no other process works on its key.
    package init(_ named: String, creating: Bool) throws(DirectoryError) {
        directory = try Self.open(named, creating: creating)
        let resolved = realpath(named, nil)
        defer { free(resolved) }
        path = resolved.map { String(cString: $0) } ?? named
        // A file system that cannot lock a directory cannot encrypt one either, and `identifier` says so.
        _ = flock(directory.descriptor, LOCK_EX)
    }

    private static func open(_ path: String, creating: Bool) throws(DirectoryError) -> OpenFile {
        do throws(FileError) {
            if creating { try FileTree.makeDirectories(path) }
            return try OpenFile(path, O_RDONLY | O_DIRECTORY)
        } catch {
            throw DirectoryError(error, doing: "open the directory \(path)")
        }
    }

    /// Whether a directory is encrypted. False if it cannot be opened.
    package static func isEncrypted(_ path: String) -> Bool {
        guard let directory = try? OpenFile(path, O_RDONLY | O_DIRECTORY) else { return false }
        var identifier = zeros(CHF_DISK_KEY_ID_BYTES)
        return chf_fscrypt_identifier(directory.descriptor, &identifier) == 0
    }

    /// Refuses an encrypted directory whose key the kernel does not have. Any other path passes. Keeps (2).
    package static func requireUnlocked(_ path: String) throws(DirectoryError) {
        guard let directory = try? OpenFile(path, O_RDONLY | O_DIRECTORY) else { return }
        var identifier = zeros(CHF_DISK_KEY_ID_BYTES)
        guard chf_fscrypt_identifier(directory.descriptor, &identifier) == 0,
            chf_fscrypt_lacks_key(directory.descriptor, identifier) != 0
        else { return }
        throw DirectoryError(
            .lacksKey,
            "\(path) is encrypted and locked. Nothing is damaged. Start the node with --encrypt, or unlock the "
                + "directory: holdfast node unlock --data \(path)")
    }

    /// Gives the key to the kernel. With `encrypting`, an empty directory is encrypted first.
    ///
    /// - Parameter secret: is asked only once everything else is in order, and hears whether the key is a new one.
    package func unlock(encrypting: Bool, secret: (_ isNew: Bool) throws -> [UInt8]) throws {
        if let wanted = try identifier() {
            _ = try addKey(wanted, secret: try secret(false))
            return
        }
        guard encrypting else { throw notEncrypted }
        try requireEmpty()
        var key = try random(CHF_DISK_KEY_BYTES)
        // Keeps (1). A key that is there may also open a directory that somebody has moved away.
        if try DataDirectory.exists(keyPath) {
            key = try readKey(secret: try secret(false))
        } else {
            try write(key, secret: try secret(true))
        }
        try check(chf_fscrypt_encrypt(directory.descriptor, try add(key)), doing: "encrypt")
        try check(fsync(directory.descriptor) == 0 ? 0 : errno, doing: "encrypt")
    }

    /// Wraps the same key under another secret.
    package func changeSecret(from old: [UInt8], to new: [UInt8]) throws(DirectoryError) {
        guard let wanted = try identifier() else { throw notEncrypted }
        try write(try addKey(wanted, secret: old), secret: new)
    }

    // MARK: The kernel

    /// What the kernel calls the directory's key; nil if the directory is not encrypted.
    private func identifier() throws(DirectoryError) -> [UInt8]? {
        var identifier = Self.zeros(CHF_DISK_KEY_ID_BYTES)
        let number = chf_fscrypt_identifier(directory.descriptor, &identifier)
        if number == ENODATA { return nil }
        if number == EOPNOTSUPP || number == ENOTTY { throw DirectoryError(.invalidArgument, adviceOnFileSystem) }
        try check(number, doing: "examine the encryption of")
        return identifier
    }

    /// Unwraps the key, gives it to the kernel, and returns it if it is the wanted one.
    private func addKey(_ wanted: [UInt8], secret: [UInt8]) throws(DirectoryError) -> [UInt8] {
        let key = try readKey(secret: secret)
        guard try add(key) == wanted else { throw keyFault("is the key of another directory") }
        return key
    }

    private func add(_ key: [UInt8]) throws(DirectoryError) -> [UInt8] {
        var identifier = Self.zeros(CHF_DISK_KEY_ID_BYTES)
        try check(chf_fscrypt_add_key(directory.descriptor, key, &identifier), doing: "unlock")
        return identifier
    }

    private func requireEmpty() throws(DirectoryError) {
        guard DataDirectory.isAbsentOrEmpty(path) else {
            throw DirectoryError(
                .invalidArgument,
                "\(path) is not empty, and only an empty directory can be encrypted. Leave out --encrypt, or replace "
                    + "this node with one on a new directory.")
        }
        // The kernel refuses the top of a file system. And above any other mount, such as a container's volume, the
        // wrapped key would not last as long as the data.
        guard mount?.point != path else {
            throw DirectoryError(
                .invalidArgument, "A disk is mounted at \(path). Use a directory inside it, such as \(path)/data.")
        }
    }

    /// The mount that the directory lies in.
    private var mount: (device: String, point: String, type: String)? {
        guard let table = try? OpenFile("/proc/self/mounts", O_RDONLY).read(count: 1 << 20) else { return nil }
        return String(decoding: table, as: UTF8.self).split(separator: "\n")
            .map { $0.split(separator: " ").map { String($0.replacing("\\040", with: " ")) } }
            .filter { $0.count > 2 && ($0[1] == "/" || (path + "/").hasPrefix($0[1] + "/")) }
            .reversed().max { $0[1].count < $1[1].count }
            .map { ($0[0], $0[1], $0[2]) }
    }

    private var adviceOnFileSystem: String {
        let mount = mount
        if mount?.point == "/" {
            return "Is the data disk mounted? \(path) lies on the root file system, which has no encryption. "
                + (mount?.type == "ext4"
                    ? "To turn it on, run as root from a rescue system: tune2fs -O encrypt \(mount?.device ?? "")"
                    : "Use a disk with ext4, or with LUKS.")
        }
        if let mount, let tool = ["ext4": "tune2fs", "f2fs": "fsck.f2fs"][mount.type] {
            // The command stands at the front, where no terminal breaks the line.
            return "Run '\(tool) -O encrypt \(mount.device)' as root, with the disk unmounted: the file system of "
                + "\(path) has encryption turned off. Or use a disk with LUKS."
        }
        return "The file system of \(path) (\(mount?.type ?? "unknown")) cannot encrypt files. Use ext4, or encrypt "
            + "the whole disk with LUKS (cryptsetup) and leave out --encrypt."
    }

    // MARK: The wrapped key

    private func readKey(secret: [UInt8]) throws(DirectoryError) -> [UInt8] {
        let bytes: [UInt8]?
        do {
            bytes = try FileTree.read(keyPath, bytesMax: SealedText.bytesMax)
        } catch {
            throw DirectoryError(error, doing: "read \(keyPath)")
        }
        guard let bytes else { throw keyFault("is missing") }
        guard let values = (try? SealedText(bytes, kind: Self.kind, version: 1))?.values("salt", "key"),
            let salt = Hex.decode(values[0]), salt.count == CHF_SALT_BYTES,
            let wrapped = Hex.decode(values[1]), wrapped.count == CHF_WRAPPED_KEY_BYTES
        else { throw keyFault("is not the file that Holdfast wrote") }
        var key = Self.zeros(CHF_WRAPPED_KEY_BYTES)
        let number = chf_key_wrap(0, secret, secret.count, salt, wrapped, &key)
        guard number != EKEYREJECTED else {
            throw DirectoryError(
                .lacksKey, "This is the wrong key for \(path). Nothing was changed. Name the right one with --key-file."
            )
        }
        try check(number, doing: "unlock")
        return Array(key.prefix(Int(CHF_DISK_KEY_BYTES)))
    }

    private func write(_ key: [UInt8], secret: [UInt8]) throws(DirectoryError) {
        guard secret.count >= 16 else {
            throw DirectoryError(.invalidArgument, "The key is too short. Use at least 16 bytes.")
        }
        let salt = try random(CHF_SALT_BYTES)
        var wrapped = Self.zeros(CHF_WRAPPED_KEY_BYTES)
        try check(chf_key_wrap(1, secret, secret.count, salt, key, &wrapped), doing: "encrypt")
        let fields = [("salt", Hex.encode(salt)), ("key", Hex.encode(wrapped))]
        do {
            try FileTree.replace(keyPath, with: SealedText(kind: Self.kind, version: 1, fields: fields).bytes)
            try Ownership.handOver(
                keyPath, toOwnerOf: DataDirectory.lacksIdentity(DataLayout(path)) ? path : DataLayout(path).identity)
        } catch {
            throw DirectoryError(error, doing: "write \(keyPath)")
        }
    }

    private func keyFault(_ what: String) -> DirectoryError {
        DirectoryError(
            .lacksKey,
            "\(keyPath) \(what), so \(path) cannot be unlocked. Nothing was changed. Put the right file back.")
    }

    private var notEncrypted: DirectoryError {
        DirectoryError(.invalidArgument, "\(path) is not encrypted. Check the path.")
    }

    private func check(_ number: Int32, doing action: String) throws(DirectoryError) {
        guard number != 0 else { return }
        throw DirectoryError(FileError(action: action, path: path, number: number), doing: "\(action) \(path)")
    }

    private func random(_ count: Int32) throws(DirectoryError) -> [UInt8] {
        var bytes = Self.zeros(count)
        try check(chf_random(&bytes, Int(count)), doing: "make a key for")
        return bytes
    }

    private static func zeros(_ count: Int32) -> [UInt8] { [UInt8](repeating: 0, count: Int(count)) }
}
