import Foundation
import PackagePlugin

/// Writes the constant `buildCommit` before each build. `Context.gitInformation` in `Package.swift` would be simpler,
/// but SwiftPM caches it, so it names an older commit.
@main
struct CommitPlugin: BuildToolPlugin {
    func createBuildCommands(context: PluginContext, target: any Target) -> [Command] {
        // An unchanged file is left alone, so that nothing is compiled again.
        let script = #"""
            commit=$(test -e "$1/.git" && git -C "$1" describe --always --abbrev=12 --dirty --exclude '*') || commit=unknown
            line="let buildCommit = \"$commit\""
            grep -qsxF "$line" "$2/BuildCommit.swift" || echo "$line" >"$2/BuildCommit.swift"
            """#
        return [
            .prebuildCommand(
                displayName: "Name the commit", executable: URL(filePath: "/bin/sh"),
                arguments: [
                    "-c", script, "sh", context.package.directoryURL.path, context.pluginWorkDirectoryURL.path,
                ],
                outputFilesDirectory: context.pluginWorkDirectoryURL)
        ]
    }
}
