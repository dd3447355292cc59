internal import ArgumentParser
internal import Holdfast

/// How a command gets leave to destroy last copies: it lists them, and then asks in a terminal, or needs `--yes`.
struct Consent: ParsableArguments {
    @Flag(help: "Do not ask before destroying the last copy of something.")
    var yes = false

    /// Runs a call of the library. If that names `losses` and the user agrees to them, runs it again.
    func asking<Value>(json: Bool, _ body: (_ allowingLoss: Bool) async throws -> Value) async throws -> Value {
        do {
            return try await body(false)
        } catch let error as HoldfastError {
            guard let losses = error.losses else { throw error }
            try require(for: ["This destroys the last copy of:"] + losses.map { "  " + $0 }, json: json, of: error)
            return try await body(true)
        }
    }

    /// Throws unless the user agrees to the loss of these things.
    func require(losing losses: [String], json: Bool) async throws {
        try await asking(json: json) { if !$0 { try HoldfastError.refuse(losing: losses) } }
    }

    /// Shows what would go, and throws unless the user agrees. A script that reads JSON finds that in the error.
    func require(for lines: [String], json: Bool, of refusal: HoldfastError? = nil) throws {
        let asks = !yes && Input.isTerminal
        if asks || !json { for line in lines { StandardError.text(Visible.line(line)) } }
        guard !yes, !(asks && Input.isConfirmed()) else { return }
        throw HoldfastError(
            .preconditionFailed, "Nothing was changed, because you cannot undo this. To go on, add --yes.",
            details: refusal?.details ?? [:])
    }
}
