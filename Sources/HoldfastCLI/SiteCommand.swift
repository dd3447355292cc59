internal import ArgumentParser
internal import Holdfast

/// `holdfast site …`: another cluster that follows this one and can take over.
struct SiteCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "site",
        abstract: "A second site that follows and can take over.",
        discussion: """
            Example:
              holdfast site enroll --endpoint 10.0.1.1:7001
              holdfast site follow --primary 10.0.1.1:7001 --token TOKEN --endpoint 10.0.2.1:7001
              holdfast site status --endpoint 10.0.2.1:7001
            """,
        subcommands: [
            Enroll.self, Follow.self, Status.self, Switchover.self, Promote.self, Rejoin.self, OrphansCommand.self,
            Pause.self, Resume.self, Limit.self, Verify.self, Drill.self,
        ])

    /// `site enroll`.
    struct Enroll: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Print a token with which one other cluster may follow this one, once, within an hour.",
            discussion: "Example:\n  holdfast site enroll")

        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            let token = try await global.withStore { store in
                let status = try await store.siteStatus()
                if !status.peer.isEmpty {
                    StandardError.line(
                        "note: the cluster that uses this token takes the place of the one at "
                            + "\(status.peer.joined(separator: ",")), which follows no more then")
                }
                return try await store.enrollSite()
            }
            if global.json { StandardOutput.json(["token": token]) } else { StandardOutput.line(token) }
        }
    }

    /// `site follow`.
    struct Follow: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Make this cluster, which must be new, the standby of another.",
            discussion: "Example:\n  holdfast site follow --primary 10.0.1.1:7001,10.0.1.2:7001 --token TOKEN")

        @Option(help: ArgumentHelp("Nodes of the primary.", valueName: "host:port,…"))
        var primary: String
        @Option(help: "What 'site enroll' printed there.")
        var token: String
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            let endpoints = primary.split(separator: ",").map(String.init)
            try await global.withStore { store in try await store.followSite(at: endpoints, token: token) }
            try await global.showSite("this cluster follows \(primary)")
        }
    }

    /// `site status`.
    struct Status: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Show what this site is and how far the two are apart.",
            discussion: """
                --why-not-promote lists what stands against promoting this site now, one line each: exit status 0 where
                nothing does, 2 where something does.

                Example:
                  holdfast site status --json
                  holdfast site status --why-not-promote
                """)

        @Flag(help: "List what stands against promoting this site.")
        var whyNotPromote = false

        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            if whyNotPromote { return try await showObjections() }
            let status = try await global.withStore { store in try await store.siteStatus() }
            if global.json {
                StandardOutput.json(SiteDocument(status))
            } else {
                Report.print(SiteDocument(status).lines)
            }
        }

        private func showObjections() async throws {
            let (site, cluster) = try await global.withStore { store in
                (try await store.siteStatus(), try await store.status())
            }
            let objections = site.objections(in: cluster)
            let document = ObjectionsDocument(objections, site)
            if global.json {
                StandardOutput.json(document)
            } else {
                for line in document.lines { StandardOutput.line(line) }
            }
            if !objections.isEmpty { throw ExitCode(ExitStatus.conflict) }
        }
    }

    /// `site switchover`.
    struct Switchover: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Hand the role of the primary to the standby; nothing is lost.",
            discussion: "Ask the primary. Example:\n  holdfast site switchover")

        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            try await global.withStore { store in try await store.switchOverSite() }
            try await global.showSite("the other site is the primary, and this one follows it")
        }
    }

    /// `site rejoin`.
    struct Rejoin: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Let this old primary follow the new one; what only it has is kept as orphans.",
            discussion: "Example:\n  holdfast site rejoin --timeout 600")

        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            try await global.withStore { store in try await store.rejoinSite() }
            try await global.showSite("this site follows the other one")
        }
    }
}

extension GlobalOptions {
    /// Prints the site after a verb: the document, or one sentence.
    func showSite(_ sentence: String) async throws {
        guard json else { return StandardOutput.text(sentence) }
        StandardOutput.json(SiteDocument(try await withStore { store in try await store.siteStatus() }))
    }
}
