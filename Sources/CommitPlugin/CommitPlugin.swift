import Foundation
import PackagePlugin

/// Writes the constants `buildCommit` and `tlsVersion` before each build. `Context.gitInformation` in `Package.swift`
/// would be simpler, but SwiftPM caches it, so it names an older commit.
@main
struct CommitPlugin: BuildToolPlugin {
    func createBuildCommands(context: PluginContext, target: any Target) -> [Command] {
        // An unchanged file is left alone, so that nothing is compiled again.
        let script = #"""
            commit=$(test -e "$1/.git" && git -C "$1" describe --always --abbrev=12 --dirty --exclude '*') || commit=unknown
            line="let buildCommit = \"$commit\", tlsVersion = \"$3\""
            grep -qsxF "$line" "$2/BuildCommit.swift" || echo "$line" >"$2/BuildCommit.swift"
            """#
        let tls = context.package.dependencies.first { $0.package.displayName == "swift-nio-ssl" }?.package
        let tlsVersion = if case .repository(_, let version, _) = tls?.origin { version } else { "unknown" }
        return [
            .prebuildCommand(
                displayName: "Name the commit", executable: URL(filePath: "/bin/sh"),
                arguments: [
                    "-c", script, "sh", context.package.directoryURL.path, context.pluginWorkDirectoryURL.path,
                    tlsVersion,
                ],
                outputFilesDirectory: context.pluginWorkDirectoryURL)
        ]
    }
}
