/// Something that the author of a version should know, although the push has succeeded.
///
///     let result = try await store.push("./llama", as: "llama")
///     if result.warnings.contains(where: { $0.kind == .missingFiles }) { … }
public struct PushWarning: Encodable, Sendable, Hashable {
    /// What a warning is about. Later releases may add kinds.
    public enum Kind: String, Encodable, Sendable {
        /// Files of other programs, or of Holdfast itself, are not in the version.
        case leftOut = "left-out"
        /// A directory without files is not in the version.
        case emptyDirectory = "empty-directory"
        /// A pattern of `include` or `exclude` matches nothing.
        case unusedPattern = "unused-pattern"
        /// The version may not load. Only a push with `allowIncomplete`, or a repair, has this warning.
        case incomplete
        /// The version lacks files of the model on the Hub, such as its weights in other formats.
        case missingFiles = "missing-files"
        /// A download into the directory has not ended, or a file has another size than was downloaded.
        case unfinishedDownload = "unfinished-download"
        /// The signature covers files that a push usually leaves out.
        case signedFiles = "signed-files"
        /// A file is stored, but its tensors cannot be listed or read one by one.
        case noTensorTable = "no-tensor-table"
        /// Whoever names no version still gets another one.
        case notLatest = "not-latest"
        /// The base cannot be used, so the other site gets no differences.
        case noBase = "no-base"
        /// The push could not make one of its checks.
        case notChecked = "not-checked"
        /// A copy has become the newest checkpoint of a folder that had another one.
        case folderMoved = "folder-moved"
        /// The version exists with the same files, but the label `folder` that was asked for does not lead to it.
        case notInFolder = "not-in-folder"
    }

    /// What it is about.
    public var kind: Kind
    /// The whole warning, for people. It names only the first few of `paths`.
    public var message: String
    /// The files and directories that it is about, below the directory that was pushed.
    public var paths: [String]

    /// A warning by its parts.
    public init(_ kind: Kind, _ message: String, paths: [String] = []) {
        self.kind = kind
        self.message = message
        self.paths = paths
    }

    /// A warning that lists `paths` behind `subject`, and ends with `advice`. Nil if there are no paths.
    package init?(_ kind: Kind, _ subject: String, _ paths: [String], advice: String = "") {
        guard !paths.isEmpty else { return nil }
        let shown = paths.prefix(8).map { "'\($0)'" }
        let rest = paths.count > shown.count ? " and \(paths.count - shown.count) more" : ""
        let end = advice.isEmpty ? "" : " " + advice
        self.init(kind, "\(subject): \(shown.joined(separator: ", "))\(rest).\(end)", paths: paths)
    }
}
