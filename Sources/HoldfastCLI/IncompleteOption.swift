internal import ArgumentParser

/// The flag of every command that publishes or deploys a version.
struct IncompleteOption: ParsableArguments {
    @Flag(name: .customLong("allow-incomplete"), help: "Also take a model with missing or cut files.")
    var isAllowed = false
}
