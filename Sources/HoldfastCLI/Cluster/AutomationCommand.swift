internal import ArgumentParser
internal import Holdfast

/// `holdfast automation`: what the cluster does without a person.
struct AutomationCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "automation",
        abstract: "Pause or resume what the cluster does by itself.",
        discussion: "Example:\n  holdfast automation status",
        subcommands: [Status.self, Pause.self, Resume.self])

    /// `automation status`.
    struct Status: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "status",
            abstract: "Show whether automation is paused, and the spares.",
            discussion: "Example:\n  holdfast automation status")

        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws { global.show(try await global.withStore { try await $0.automation() }) }
    }

    /// `automation pause`.
    struct Pause: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "pause",
            abstract: "Stop what the cluster does by itself, until you resume it.",
            discussion: """
                \(AutomationCommand.effects) Each of two sites has its own pause.

                Example:
                  holdfast automation pause --reason maintenance
                """)

        @Option(help: ArgumentHelp("The reason for the pause. The status shows it.", valueName: "text"))
        var reason: String?
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            global.show(try await global.withStore { try await $0.pauseAutomation(reason: reason ?? "") })
        }
    }

    /// `automation resume`.
    struct Resume: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "resume",
            abstract: "Let the cluster act by itself again.",
            discussion: """
                If a voter has been down long enough, a spare replaces it at once.

                Example:
                  holdfast automation resume
                """)

        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws { global.show(try await global.withStore { try await $0.resumeAutomation() }) }
    }

    fileprivate static let effects =
        "No spare or empty disk replaces a lost node, no slow leader hands over, and no token is suspended. Elections, "
        + "renewals of certificates, backups and the repair of data go on. So does the replacement by an empty disk "
        + "that has already joined."
}

extension GlobalOptions {
    fileprivate func show(_ automation: Automation) {
        guard !json else { return StandardOutput.json(automation) }
        if let by = automation.by, let since = automation.sinceMilliseconds {
            StandardOutput.line("Automation is paused since \(Units.time(milliseconds: since)), by \(by).")
            if let reason = automation.reason { StandardOutput.line("Reason: \(reason)") }
            StandardOutput.line(AutomationCommand.effects)
            StandardOutput.line("To end the pause: holdfast automation resume")
        } else {
            StandardOutput.line("Automation is on.")
        }
        StandardOutput.line(MembersVerb.sentence(ofSpares: automation.spares))
    }
}
