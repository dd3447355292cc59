internal import ArgumentParser
internal import Holdfast

/// How every verb names a version: `NAME@VERSION`, `NAME:VERSION` or `NAME --version VERSION`.
struct ModelArgument: ParsableArguments {
    @Argument(help: ArgumentHelp("The model, as NAME or NAME@VERSION.", valueName: "model"))
    var text: String
    @Option(help: ArgumentHelp("The same as NAME@VERSION.", valueName: "version"))
    var version: String?

    /// The model, and its version or alias if the command names one.
    func reference() throws(HoldfastError) -> ModelReference { try Self.reference(text, version: version) }

    /// The same for a verb that also works without a model.
    static func reference(_ text: String, version: String?) throws(HoldfastError) -> ModelReference {
        var reference = try ModelReference(parsing: text)
        guard let version else { return reference }
        if let written = reference.version, written != version {
            throw HoldfastError(
                .invalidArgument, "The command names two versions, \(written) and \(version). Leave one of them out.")
        }
        reference.version = version
        return reference
    }
}
