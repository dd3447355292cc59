internal import Storage

/// Keeps a data directory under the kernel's file encryption. Call `unlock` before a node opens the directory.
///
/// ```swift
/// try DiskEncryption.unlock("/srv/models/data", encrypting: true) { _ in secret }
/// ```
/// The directory stays unlocked until its disk is unmounted. Both functions block for about a tenth of a second.
public enum DiskEncryption {
    /// Unlocks a directory. Its wrapped key lies beside it, in a file whose name ends with `.key`.
    ///
    /// - Parameters:
    ///   - encrypting: encrypts the directory first if it is missing or empty.
    ///   - secret: returns at least 16 bytes that protect the key. `isNew` is true if this call makes the key.
    /// - Throws: what `secret` throws, or a `HoldfastError`. It is `invalidArgument` for a wrong secret, and for a
    ///   directory that cannot be encrypted.
    public static func unlock(
        _ directory: String, encrypting: Bool = false, secret: (_ isNew: Bool) throws -> [UInt8]
    ) throws {
        do {
            try EncryptedDirectory(directory, creating: encrypting).unlock(encrypting: encrypting, secret: secret)
        } catch let error as DirectoryError {
            throw HoldfastError(opening: error, at: directory)
        }
    }

    /// Whether a directory is encrypted, locked or not. False if it cannot be opened.
    public static func isEncrypted(_ directory: String) -> Bool { EncryptedDirectory.isEncrypted(directory) }

    /// What a refusal offers to somebody whose disk is protected in another way.
    static let otherMeans = "If the whole disk is encrypted, as with LUKS, add --allow-unencrypted."

    /// Keeps the data of an encrypted cluster out of a directory that is not encrypted. A directory that does not exist
    /// yet takes the encryption of its parent.
    static func require(for directory: String, isNeeded: Bool) throws(HoldfastError) {
        guard isNeeded, !isEncrypted(directory), !isEncrypted(FileTree.parent(of: directory)) else { return }
        throw HoldfastError(
            .invalidArgument,
            "The cluster keeps its data encrypted, and \(directory) would hold all of it in plain. Encrypt an empty "
                + "directory first with 'holdfast node unlock --encrypt --data DIR', and use that one. A node that joins "
                + "can do so itself, with 'serve --encrypt'. " + otherMeans)
    }

    /// Protects the directory's key with another secret. The node may run meanwhile.
    public static func changeSecret(of directory: String, from old: [UInt8], to new: [UInt8]) throws(HoldfastError) {
        do {
            try EncryptedDirectory(directory, creating: false).changeSecret(from: old, to: new)
        } catch {
            throw HoldfastError(opening: error, at: directory)
        }
    }
}
