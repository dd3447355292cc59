internal import ArgumentParser
internal import Holdfast

/// What a push, an import or a copy tells when it has ended. As JSON, it is a `PublishedDocument` with more fields.
struct PushReport: Encodable {
    var result: PushResult
    /// What `--keep` has deleted.
    var deletion: ModelDeletion?
    /// Whether a branch of the upstream has moved, which is news even without a new version.
    var hasMoved = false

    private enum CodingKeys: String, CodingKey { case warnings, mendedBytes }

    func encode(to encoder: any Encoder) throws {
        var document = PublishedDocument(result)
        if hasMoved { document.unchanged = false }
        document.deleted = deletion.map(DeletionDocument.init)
        try document.encode(to: encoder)
        var container = encoder.container(keyedBy: CodingKeys.self)
        try container.encode(result.warnings, forKey: .warnings)
        try container.encode(result.mendedBytes, forKey: .mendedBytes)
    }

    /// - Parameters:
    ///   - news: the line for people if there is a new version.
    ///   - notes: what the caller wanted to save with it.
    func print(_ news: String, json: Bool, notes: NoteOptions? = nil) {
        defer { if result.isUnchanged { notes?.warnIfUnsaved(in: result.model) } }
        if json { return StandardOutput.json(self) }
        let reference = result.model.reference
        if !result.isUnchanged || hasMoved {
            StandardOutput.line(news)
        } else {
            let mended = "mended \(reference): sent \(Units.bytes(result.mendedBytes)) that the node lacked"
            StandardOutput.line(result.mendedBytes > 0 ? mended : "nothing changed since \(reference)")
        }
        deletion?.print()
        for warning in result.warnings { warning.print() }
    }
}

extension ModelPart {
    /// Its number, or the path of its file.
    var shownName: String { part.map(String.init) ?? file ?? "" }

    /// Prints what a push of this part has done.
    func print(json: Bool) {
        if json { return StandardOutput.json(self) }
        StandardOutput.line(
            "stored part \(shownName) of \(folder) for \(name): \(Units.files(files, bytes: bytes)), "
                + "\(Units.bytes(newBytes)) new")
        for warning in warnings { warning.print() }
    }
}

extension PushWarning {
    fileprivate func print() {
        StandardError.line("\(kind == .leftOut || kind == .noTensorTable ? "Note" : "Warning"): \(message)")
    }
}

/// Which files of a directory are pushed.
struct SelectionOptions: ParsableArguments {
    @Option(help: ArgumentHelp("Take only files that match. Repeat it for more patterns.", valueName: "pattern"))
    var include: [String] = []
    @Option(help: ArgumentHelp("Leave out files that match, such as '*.bin' or onnx/.", valueName: "pattern"))
    var exclude: [String] = []
    @Flag(help: "Also take the files outside of the directory that its links lead to.")
    var followLinks = false
    @Flag(help: "Also take files that seem to hold a token or a private key.")
    var allowCredentials = false

    /// Puts the selection into the options of a push.
    func apply(to options: inout PushOptions) {
        (options.include, options.exclude) = (include, exclude)
        (options.followsLinks, options.allowsCredentials) = (followLinks, allowCredentials)
    }
}
