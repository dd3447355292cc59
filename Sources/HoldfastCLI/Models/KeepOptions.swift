internal import ArgumentParser
internal import Holdfast

/// Which older versions a push or a commit deletes afterwards.
struct KeepOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Then delete all but the last N pushes. Those with an alias, a tag or a follower stay.", valueName: "n"))
    var keep: Int?
    @Flag(help: "With --keep: free their bytes at once.")
    var now = false

    func validate() throws {
        if let keep, keep < 1 { throw ValidationError("--keep must be 1 or more. Leave it out to keep all versions.") }
        if now, keep == nil { throw ValidationError("--now frees the versions that --keep deletes. Add --keep N.") }
    }

    /// Deletes the versions before the one that was just published.
    func apply(after result: PushResult, global: GlobalOptions) async throws -> PushReport {
        var report = PushReport(result: result)
        guard let keep else { return report }
        do {
            report.deletion = try await global.withStore { store in
                try await store.deleteVersions(before: result.model, keeping: keep, now: now)
            }
        } catch var error as HoldfastError {
            error.message = "\(result.model.reference) is published, but older versions may be left. \(error.message)"
            error.details["published"] = "\(result.model.reference)"
            throw error
        }
        return report
    }
}
