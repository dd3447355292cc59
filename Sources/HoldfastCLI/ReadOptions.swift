internal import ArgumentParser
internal import Holdfast

/// How fresh a read must be: the options of every verb that reads.
struct ReadOptions: ParsableArguments {
    @Flag(help: "Read what one node has. This needs no quorum, but the answer may be old.")
    var stale = false
    @Option(
        help: ArgumentHelp(
            "Like --stale, but wait until the node has revision N.",
            valueName: "n"))
    var minRevision: UInt64?

    var consistency: ReadConsistency {
        if let minRevision { return .atLeast(minRevision) }
        return stale ? .stale : .linearizable
    }
}
