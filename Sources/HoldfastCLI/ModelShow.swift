internal import ArgumentParser
internal import Holdfast

/// `model show NAME[@VERSION]`.
struct ModelShow: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "show",
        abstract: "Show a version and its files.",
        discussion: "Example:\n  holdfast model show all-minilm@1")

    @OptionGroup
    var model: ModelArgument
    @OptionGroup
    var read: ReadOptions
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        let reference = try model.reference()
        let (found, own) = try await global.withStore { store in
            let found = try await store.model(reference, consistency: read.consistency)
            return (found, try await store.ownBytes(of: [found.version], consistency: read.consistency)[0])
        }
        if global.json { return StandardOutput.json(ModelDocument(found, ownBytes: own)) }
        let version = found.version
        StandardOutput.line("\(version.reference)")
        let facts = [
            ("aliases", version.aliases.joined(separator: ", ")),
            ("message", version.message),
            ("labels", version.labelWords.joined(separator: ", ")),
            ("published", Units.time(milliseconds: version.publishedMilliseconds)),
            ("revision", "\(version.revision)"),
            ("size", Units.bytes(version.bytes)),
            ("own", own.map { "\(Units.bytes($0)) on each node that no other version shares" } ?? "unknown"),
            ("tensors", "\(found.tensors.count)"),
            ("hash", version.root),
        ]
        for (name, text) in facts {
            for (number, line) in text.split(separator: "\n").enumerated() {
                let name = number == 0 ? name : ""
                StandardOutput.line(name + String(repeating: " ", count: 11 - name.count) + line)
            }
        }
        StandardOutput.line("")
        FileTable.print(found.files)
    }
}

/// `model verify NAME[@VERSION]`.
struct ModelVerify: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "verify",
        abstract: "Read every byte of a version and check it.",
        discussion: "Example:\n  holdfast model verify all-minilm@1")

    @OptionGroup
    var model: ModelArgument
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        let reference = try model.reference()
        let progress = Progress("verify \(reference.name)", style: Progress.style(json: global.json))
        let result = try await global.withStore { store in
            defer { progress.finish() }
            return try await store.verify(reference, progress: { progress.update($0) })
        }
        if global.json { return StandardOutput.json(PulledDocument(result)) }
        FileTable.print(result.files)
        StandardOutput.line("verified \(result.model.reference): every byte is right")
    }
}

/// Files of a model as a table.
enum FileTable {
    /// Prints size, hash and path of every file.
    static func print(_ files: [ModelFile]) {
        var table = Table([("SIZE", .right), ("SHA-256", .left), ("FILE", .left)])
        for file in files { table.add([Units.bytes(file.bytes), Table.hash(file.sha256), file.path]) }
        table.print()
    }
}
