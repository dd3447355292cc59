internal import ArgumentParser
internal import Holdfast

/// `model show NAME[@VERSION]`.
struct ModelShow: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "show",
        abstract: "Show a version, its copies and its files.",
        discussion: "Example:\n  holdfast model show all-minilm@1")

    @OptionGroup
    var model: ModelArgument
    @OptionGroup
    var read: ReadOptions
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        let reference = try model.reference()
        let (found, own, copies) = try await global.withStore { store in
            let found = try await open(reference, in: store)
            let own = try await store.ownBytes(of: [found.version], consistency: read.consistency)[0]
            return (found, own, try await Self.copies(of: found.version, in: store))
        }
        if global.json { return StandardOutput.json(ModelDocument(found, ownBytes: own, copies: copies)) }
        let version = found.version
        StandardOutput.line("\(version.reference)\(version.retired ? " (retired)" : "")")
        let facts: [(String, String)] = [
            ("incomplete", version.incomplete ?? ""),
            ("aliases", version.aliases.joined(separator: ", ")),
            ("tags", version.tags.joined(separator: ", ")),
            ("author", version.author ?? ""),
            ("message", version.message),
            (
                "labels",
                version.labelWords.filter { !$0.hasPrefix(ModelVersion.incompleteLabel + "=") }.joined(separator: ", ")
            ),
            ("published", Units.time(milliseconds: version.publishedMilliseconds)),
            ("signed by", version.signers == [] ? "no key that the policy trusts now" : version.signerWords),
            ("revision", "\(version.revision)"),
            ("size", Units.bytes(version.bytes)),
            ("own", own.map { "\(Units.bytes($0)) on each node that no other version shares" } ?? "unknown"),
            ("tensors", "\(found.tensors.count)"),
            ("hash", version.root),
            ("copies", copies?.lines.joined(separator: "\n") ?? "unknown"),
        ]
        for (name, text) in facts {
            for (number, line) in text.split(separator: "\n").enumerated() {
                let name = number == 0 ? name : ""
                StandardOutput.line(name + String(repeating: " ", count: 11 - name.count) + line)
            }
        }
        StandardOutput.line("")
        FileTable.print(found.files)
        FileTable.warnOfUnlistedFiles(in: found)
    }

    /// The list of files is a part of the version. If it cannot be read, the copies matter most.
    private func open(_ reference: ModelReference, in store: Store) async throws -> Model {
        let version = try await store.resolve(reference, consistency: read.consistency)
        do {
            return try await store.model(version.reference, consistency: read.consistency)
        } catch {
            // The first error says more than a second one.
            if let copies = try? await store.withTimeout(milliseconds: 3_000).copies(of: version) {
                if global.json {
                    StandardOutput.json(["copies": copies])
                } else {
                    for line in copies.lines { StandardOutput.line(line) }
                }
            }
            throw error
        }
    }

    /// Nil if the node has not heard of the version yet.
    private static func copies(of version: ModelVersion, in store: Store) async throws -> VersionCopies? {
        do throws(HoldfastError) {
            return try await store.copies(of: version)
        } catch {
            guard error.code == .notFound else { throw error }
            return nil
        }
    }
}

extension VersionCopies {
    fileprivate var lines: [String] {
        let each = places.map { place in
            let title =
                place.kind == "site" ? "other site" : place.name.isEmpty ? place.kind : "\(place.kind) \(place.name)"
            let proof = place.verifiedMilliseconds.map { ", verified \(Units.time(milliseconds: $0))" }
            return "\(title): \(place.state)" + (proof ?? (place.state == "whole" ? ", not verified" : ""))
        }
        return each + (isAvailable ? [] : ["This version cannot be pulled now."])
    }
}

/// `model verify NAME[@VERSION]`.
struct ModelVerify: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "verify",
        abstract: "Read every byte of a version and check it.",
        discussion: """
            With --signature, --signer or --signed, it also checks an OpenSSF signature, as model_signing writes it. The \
            signature must cover every file. The defaults are the version's model.sig and the signers of its policies.

            Example:
              holdfast model verify all-minilm@1
              holdfast model verify all-minilm@1 --signed
              holdfast model verify all-minilm@1 --signature model.sig --signer ci.pub
            """)

    @OptionGroup
    var model: ModelArgument
    @Option(help: ArgumentHelp("Check this signature.", valueName: "file"), completion: .file())
    var signature: String?
    @Option(help: ArgumentHelp("Trust this public key or certificate.", valueName: "file"), completion: .file())
    var signer: [String] = []
    @Flag(help: "Check the version's own signature.")
    var signed = false
    @Option(help: ArgumentHelp("This file or directory need not be signed.", valueName: "path"))
    var ignorePath: [String] = []
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        let reference = try model.reference()
        let (bundle, signers) = (try signature.map(SigningFile.read), try ModelSigner.all(inFiles: signer))
        let needsSignature = signed || signature != nil || !(signer + ignorePath).isEmpty
        let progress = Progress("verify \(reference.name)", style: Progress.style(json: global.json))
        let result = try await global.withStore { store in
            defer { progress.finish() }
            guard needsSignature else { return try await store.verify(reference, progress: { progress.update($0) }) }
            return try await store.verifySignature(
                of: reference, signature: bundle, signers: signers, ignoring: ignorePath,
                progress: { progress.update($0) })
        }
        if global.json { return StandardOutput.json(PulledDocument(result)) }
        FileTable.print(result.files)
        StandardOutput.line("verified \(result.model.reference): every byte is right")
        if needsSignature { StandardOutput.line("signed by \(result.model.signerWords)") }
    }
}

/// Files of a model as a table.
enum FileTable {
    /// Prints size, hash, content and path of every file.
    static func print(_ files: [ModelFile]) {
        var table = Table([("SIZE", .right), ("SHA-256", .left), ("CONTENT", .left), ("FILE", .left)])
        for file in files {
            table.add([Units.bytes(file.bytes), Table.hash(file.sha256), content(of: file), file.path])
        }
        table.print()
    }

    /// Says which files have no tensor table, and why.
    static func warnOfUnlistedFiles(in model: Model) {
        let lines = model.unlistedFiles.map { "Warning: '\($0.path)' has no tensor table, because \($0.reason)." }
        for line in lines.prefix(10) { StandardError.text(Report.fitted([line], after: CommandLine.arguments)) }
        if lines.count > 10 { StandardError.line("Further files without a tensor table: \(lines.count - 10)") }
    }

    /// Warns of files that run code.
    static func warn(of files: [ModelFile], in model: ModelVersion) {
        let marked = files.filter(\.isMarked)
        guard let file = marked.first(where: \.content.runsCode) ?? marked.first else { return }
        var text = "Warning: '\(file.path)' (\(file.content)) \(danger(of: file)) when it is loaded."
        if let doubt = file.content.doubt(about: file.path) { text += " " + doubt }
        if marked.count > 1 {
            text += " See all \(marked.count) such files with: holdfast model show \(model.reference)"
        }
        StandardError.text(Report.fitted([text], after: CommandLine.arguments))
    }

    private static func content(of file: ModelFile) -> String {
        file.isMarked ? "\(file.content): \(danger(of: file))" : "\(file.content)"
    }

    private static func danger(of file: ModelFile) -> String { file.content.runsCode ? "runs code" : "may run code" }
}
