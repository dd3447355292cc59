internal import ArgumentParser
internal import Foundation
internal import Holdfast

/// The user's key for an encrypted directory: a named file, a credential of systemd, or a file that the program makes.
struct DiskKey {
    static var help: ArgumentHelp {
        ArgumentHelp("The file with your key (default: ~/.config/holdfast/disk.key).", valueName: "file")
    }

    static var unencryptedHelp: ArgumentHelp {
        "Take the data of an encrypted cluster without --encrypt, as on a disk under LUKS."
    }

    private let path: String
    private let isDefault: Bool

    init(file: String?) {
        let environment = ProcessInfo.processInfo.environment.filter { !$0.value.isEmpty }
        let credential = environment["CREDENTIALS_DIRECTORY"].map { $0 + "/disk.key" }
        let named =
            file ?? environment[ServeSettings.Name.keyFile.variable]
            ?? credential.flatMap { access($0, F_OK) == 0 ? $0 : nil }
        let settings = environment["XDG_CONFIG_HOME"] ?? (environment["HOME"] ?? NSHomeDirectory()) + "/.config"
        path = named.map(TypedPath.expanded) ?? settings + "/holdfast/disk.key"
        isDefault = named == nil
    }

    /// The bytes that the file may mean; a new directory gets the first. Line ends after the key do not count, because
    /// editors and secret stores add and remove them. An older directory may have the file's byte-order mark in its key.
    private func readings() throws(Failure) -> [[UInt8]] {
        guard access(path, F_OK) == 0 || errno != ENOENT else {
            throw .usage("There is no key at \(path). Name the file of your key with --key-file.")
        }
        func cut(_ bytes: [UInt8], _ ends: String) -> [UInt8] {
            Array(bytes.reversed().drop { ends.utf8.contains($0) }.reversed())
        }
        let bytes = try Input.exactFile(path, limit: 1 << 16, what: "the key")
        var text = SecretText.utf8(bytes)
        // Random bytes may look like UTF-16.
        if !bytes.starts(with: "\u{FEFF}".utf8), text.contains(where: { $0 >= 0x80 }) { text = bytes }
        return [cut(text, "\r\n"), cut(bytes, "\r\n"), cut(text, "\r\n\t ")].reduce(into: []) {
            if !$0.contains($1) { $0.append($1) }
        }
    }

    /// Calls `open` with one reading of the key after another, until the directory takes one. The file is read once at
    /// most, because it may be a pipe.
    func tryingReadings(_ open: (_ read: () throws -> [UInt8]) throws -> Void) throws {
        var left: [[UInt8]]?
        while true {
            let before = left
            do {
                return try open {
                    let all = try left ?? readings()
                    left = Array(all.dropFirst())
                    return all[0]
                }
            } catch let error as HoldfastError {
                guard error.code == .invalidArgument, left != before, left?.isEmpty == false else { throw error }
            }
        }
    }

    /// Reads a key that will be the only one to open a directory, and sees to it that it is still there after a reboot.
    func readAsNew(for directory: String) throws(Failure) -> [UInt8] {
        try requireOutside(directory)
        let bytes = try readings()[0]
        var facts = stat()
        guard stat(path, &facts) == 0, facts.st_mode & S_IFMT == S_IFREG else { return bytes }
        // The user may have written the file a moment ago. A file system that takes no writes has nothing to flush.
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        defer { close(descriptor) }
        guard descriptor >= 0, fsync(descriptor) == 0 || errno == EINVAL || errno == EROFS else {
            throw .file("Cannot flush \(path): \(String(cString: strerror(errno))). Put the key on another disk.")
        }
        return bytes
    }

    /// A key inside its own directory works until the next reboot, and then never again.
    private func requireOutside(_ directory: String) throws(Failure) {
        func resolved(_ name: String) -> String { URL(fileURLWithPath: name).resolvingSymlinksInPath().path }
        guard resolved(path).hasPrefix(resolved(directory) + "/") else { return }
        throw .usage("The key \(path) would be locked inside the directory that it opens. Keep it on another disk.")
    }

    /// Unlocks a directory. With `encrypting`, a missing or empty one is encrypted first.
    func unlock(_ directory: String, encrypting: Bool) throws {
        var isNewDirectory = false
        try tryingReadings { read in
            try DiskEncryption.unlock(directory, encrypting: encrypting) { isNew in
                isNewDirectory = isNew
                try requireOutside(directory)
                if isNew, isDefault {
                    guard !liesOnDisk(of: directory) else {
                        throw Failure.usage(
                            "The key \(path) would lie on the same disk as the data, so a thief would get both. Name a "
                                + "key on another disk with --key-file FILE.")
                    }
                    if access(path, F_OK) != 0 { try make() }
                }
                return try isNew ? readAsNew(for: directory) : read()
            }
        }
        if isNewDirectory {
            StandardError.line("\(directory) is encrypted. Keep a copy of the key \(path) in a safe place.")
        }
        warnIfOnDisk(of: directory)
    }

    func warnIfOnDisk(of directory: String) {
        if liesOnDisk(of: directory) {
            StandardError.line(
                "Warning: the key lies on the same disk as the data, so a thief gets both. Move \(path) to another "
                    + "disk, and name it with --key-file.")
        }
    }

    /// Whether the key is on the file system of a directory, or would be made there.
    private func liesOnDisk(of directory: String) -> Bool {
        var (ofKey, ofData, place) = (stat(), stat(), URL(fileURLWithPath: path))
        while stat(place.path, &ofKey) != 0, place.pathComponents.count > 1 { place.deleteLastPathComponent() }
        return stat(directory, &ofData) == 0 && ofKey.st_dev == ofData.st_dev
    }

    /// Makes the file whole or not at all. Of several nodes that start together, the first one wins.
    private func make() throws(Failure) {
        let (folder, draft) = (NewFile.folder(of: path), "\(path).\(UUID())")
        // If the folder cannot be made, `NewFile` fails.
        try? FileManager.default.createDirectory(
            atPath: folder, withIntermediateDirectories: true, attributes: [.posixPermissions: 0o700])
        let file = try NewFile(draft)
        defer { unlink(draft) }
        try file.write(line: Data((0..<32).map { _ in UInt8.random(in: 0...255) }).base64EncodedString())
        guard link(draft, path) == 0 || errno == EEXIST else {
            throw .file("Cannot write \(path): \(String(cString: strerror(errno))). Name a key with --key-file.")
        }
        try file.finish()
    }
}

extension NodeCommand {
    /// `node unlock`.
    struct Unlock: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "unlock",
            abstract: "Unlock an encrypted directory, or change its key.",
            discussion: """
                A node with --encrypt unlocks its directory by itself. Use this before other commands that open \
                the directory. It stays unlocked until its disk is unmounted.

                Example:
                  holdfast node unlock --data ./node --key-file ./disk.key
                """)

        @Option(
            help: ArgumentHelp("The node's directory.", valueName: "dir"), completion: .directory,
            transform: TypedPath.argument)
        var data: String
        @Option(help: DiskKey.help, completion: .file())
        var keyFile: String?
        @Flag(help: "Encrypt the directory first if it is new or empty.")
        var encrypt = false
        @Option(help: ArgumentHelp("Use the key in this file from now on.", valueName: "file"), completion: .file())
        var newKeyFile: String?
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            let key = DiskKey(file: keyFile)
            if let newKeyFile {
                let newKey = DiskKey(file: newKeyFile)
                let new = try newKey.readAsNew(for: data)
                try key.tryingReadings { read in try DiskEncryption.changeSecret(of: data, from: read(), to: new) }
                newKey.warnIfOnDisk(of: data)
            } else {
                try key.unlock(data, encrypting: encrypt)
            }
            if global.json { return StandardOutput.json(["data": data]) }
            StandardOutput.line("\(data) is unlocked." + (newKeyFile.map { " Its key is now \($0)." } ?? ""))
        }
    }
}
