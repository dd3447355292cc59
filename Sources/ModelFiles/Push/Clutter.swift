internal import Glibc
internal import HoldfastBase

/// What lies in the directory of a model and is no part of the model.
enum Clutter {
    /// It may hold passwords or keys.
    case confidential
    /// A downloader, an operating system or a file server has added it.
    case harmless

    /// Where `hf download --local-dir` keeps its notes, below the directory that it fills.
    static let hubNotes = ".cache/huggingface"

    private static let versionControl: Set<String> = [".git", ".hg", ".svn", ".bzr", ".jj", ".dvc"]
    /// How the paths of the usual files and directories of credentials end.
    private static let credentials: Set<String> = [
        ".git-credentials", hubNotes + "/token", hubNotes + "/stored_tokens", ".huggingface/token", ".envrc", ".netrc",
        "_netrc", ".pgpass", ".pypirc", ".npmrc", ".s3cfg", ".boto", ".htpasswd", ".vault-token", ".databrickscfg",
        ".ssh", ".gnupg", ".aws", ".azure", ".kube", "kubeconfig", ".docker/config.json", ".config/gcloud",
        ".config/gh", "rclone.conf", "kaggle.json", "credentials.json", ".streamlit/secrets.toml", ".bash_history",
        ".zsh_history", ".python_history",
    ]
    private static let credentialEndings = [".env", ".p12", ".pfx", ".jks", ".keytab"]
    private static let templateEndings = [".example", ".sample", ".template", ".dist"]
    /// In lower case, because the disks of macOS and Windows ignore the case.
    private static let systemNames: Set<String> = [
        ".ds_store", ".spotlight-v100", ".trashes", ".fseventsd", ".temporaryitems", ".documentrevisions-v100",
        ".appledouble", ".apdisk", ".localized", ".volumeicon.icns", "__macosx", "icon\r",
        "thumbs.db", "ehthumbs.db", "desktop.ini", "$recycle.bin", "system volume information",
        "lost+found", ".trash", ".directory", ".snapshot", ".zfs", "@eadir",
    ]
    private static let systemPrefixes = ["._", ".trash-", ".nfs0", ".fuse_hidden"]

    /// What a file or directory is by its name; nil if it may belong to the model.
    init?(path: String, name: String) {
        let lower = name.lowercased()
        if Self.versionControl.contains(lower) || Self.namesCredentials(ModelPath.parts(of: path)[...]) {
            self = .confidential
        } else if Self.systemNames.contains(lower) || lower.hasSuffix(":zone.identifier")
            || Self.systemPrefixes.contains(where: { lower.utf8.starts(with: $0.utf8) })
            || Self.isHubNotes(path) || name == ".huggingface"
        {
            self = .harmless
        } else {
            return nil
        }
    }

    /// Whether this path, or a directory on it, has a name under which programs keep credentials.
    static func isAmongCredentials(_ path: String) -> Bool {
        let parts = ModelPath.parts(of: path)
        return parts.indices.contains { namesCredentials(parts[...$0]) }
    }

    private static func namesCredentials(_ parts: ArraySlice<String>) -> Bool {
        let name = parts.last?.lowercased() ?? ""
        return (1...3).contains { credentials.contains(parts.suffix($0).joined(separator: "/").lowercased()) }
            || credentialEndings.contains(where: name.hasSuffix)
            || name.hasPrefix(".env.") && !templateEndings.contains(where: name.hasSuffix)
    }

    /// Whether this is the path of `hubNotes`, at any depth.
    static func isHubNotes(_ path: String) -> Bool { path == hubNotes || path.hasSuffix("/" + hubNotes) }

    /// Whether this is the data directory of a node, one that a restore is filling, a repository of backups, or a
    /// user's settings with the logins and the disk key. Blocks on the disk.
    static func isOwn(_ directory: DirectoryHandle) throws(HoldfastError) -> Bool {
        func head(_ name: String) throws(HoldfastError) -> String {
            guard let status = try directory.status(name), DirectoryHandle.isFile(status) else { return "" }
            return String(decoding: try directory.file(name, flags: O_RDONLY).read(count: 256, at: 0), as: UTF8.self)
        }
        if try head("identity").split(separator: " ").starts(with: ["holdfast", "identity"]) { return true }
        if ModelPath.parts(of: directory.path).last == "holdfast" {
            for name in ["logins.json", "disk.key"] where try directory.status(name) != nil { return true }
        }
        if try directory.status("restoring").map(DirectoryHandle.isDirectory) == true,
            try directory.directory("restoring").status("chunks") != nil
        {
            return true
        }
        let repository = try head("repository")
        return ["\"encrypted\":", "\"format\":", "\"id\":"].allSatisfy { repository.firstRange(of: $0) != nil }
    }
}
