internal import ArgumentParser
internal import Holdfast

/// `holdfast version`: says which build this is.
struct VersionCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "version", abstract: "Show the version, the commit and the libraries.",
        discussion: """
            Example:
              holdfast version
            """)

    @OptionGroup(visibility: .hidden)
    var global: GlobalOptions

    private struct Document: Encodable {
        var version = HoldfastVersion.number
        var commit = buildCommit
        var libraries = HoldfastVersion.libraries.merging(["swift-nio-ssl": tlsVersion]) { $1 }
    }

    func run() {
        let build = Document()
        if global.json { return StandardOutput.line(JSON.text(build)) }
        StandardOutput.line("holdfast \(build.version), commit \(build.commit)")
        StandardOutput.line(build.libraries.map { "\($0) \($1)" }.sorted().joined(separator: ", "))
    }
}
