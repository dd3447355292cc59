internal import ArgumentParser

/// `plan`.
struct PlanCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "plan",
        abstract: "Estimate the risk of data loss, the RPO and the RTO of a setup.",
        usage: "holdfast plan [--formulas] [--no-cluster] [<setup options>]",
        discussion: """
            The plan shows how likely you are to lose data in a year, the recovery point (RPO) and recovery time (RTO) \
            of each disaster, and what one change would gain. It needs no cluster. If you name a cluster or are logged \
            in, the plan takes the inputs that this cluster knows. It assumes the rest, and lists what it has assumed.

            Example:
              holdfast plan --nodes 5 --size 2TB --common-cause 5% --site-loss 0.1%
              holdfast plan --backup-every 1d --drills-passed 12 --formulas
            """)

    @Flag(help: "Also show the formulas, with the numbers put in.")
    var formulas = false
    @Flag(help: "Do not ask any cluster or directory.")
    var noCluster = false
    @OptionGroup(title: "Setup options")
    var options: PlanOptions
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        // A wrong option must not wait for a cluster that is down.
        _ = try options.setup(with: KnownFacts())
        let known = noCluster ? KnownFacts() : try await KnownFacts.gather(global)
        let plan = try PlanDocument(options, known: known)
        if global.json { return StandardOutput.json(plan) }
        Report.print(plan.lines + (formulas ? [""] + plan.formulas : []))
    }
}
