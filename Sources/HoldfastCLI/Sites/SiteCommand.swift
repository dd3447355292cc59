internal import ArgumentParser
internal import Holdfast

/// `holdfast site …`: another cluster that follows this one and can take over.
struct SiteCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "site",
        abstract: "Keep a second site that can take over.",
        discussion: """
            Example:
              holdfast site enroll --endpoint PRIMARY
              holdfast site follow --primary PRIMARY --token TOKEN --endpoint STANDBY
              holdfast site status --endpoint STANDBY
            """,
        subcommands: [
            Enroll.self, Follow.self, Status.self, Switchover.self, Promote.self, Rejoin.self, OrphansCommand.self,
            Pause.self, Resume.self, Limit.self, Verify.self, Drill.self,
        ])

    /// `site enroll`.
    struct Enroll: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "enroll",
            abstract: "Make a token for a new standby.",
            discussion: """
                Run this at the primary. One other cluster can use the token, once, within an hour.

                Example:
                  holdfast site enroll --endpoint PRIMARY
                """)

        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            let token = try await global.withStore { store in
                let status = try await store.siteStatus()
                if !status.peer.isEmpty {
                    StandardError.line(
                        "Note: A new cluster that uses this token replaces the standby at "
                            + "\(status.peer.joined(separator: ", ")).")
                }
                return try await store.enrollSite()
            }
            if global.json { StandardOutput.json(["token": token]) } else { StandardOutput.line(token) }
        }
    }

    /// `site follow`.
    struct Follow: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "follow",
            abstract: "Make this empty cluster the standby of another.",
            discussion: """
                The standby copies everything from the primary, and then follows every write. The tokens and roles of \
                the primary then work at both sites.

                Example:
                  holdfast site follow --primary PRIMARY --token TOKEN --endpoint STANDBY
                """)

        @Option(help: ArgumentHelp("Nodes of the primary.", valueName: "host:port,…"))
        var primary: String
        @Option(help: "The token that 'site enroll' printed at the primary.")
        var token: String
        @Option(
            help: ArgumentHelp(
                "Where the primary reaches this cluster's nodes (default: their own addresses).",
                valueName: "host:port,…"))
        var standby: String?
        @Flag(help: DiskKey.unencryptedHelp)
        var allowUnencrypted = false
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            func addresses(_ list: String) throws -> [String] {
                try list.split(separator: ",").map { try Endpoint.check($0.trimmingSpaces, portZero: false) }
            }
            let (endpoints, own) = (try addresses(primary), try standby.map(addresses))
            try await global.withStore { store in
                try await store.followSite(
                    at: endpoints, token: token, standby: own, allowUnencrypted: allowUnencrypted)
            }
            try await global.showSite("This cluster is now the standby of \(primary).")
        }
    }

    /// `site status`.
    struct Status: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "status",
            abstract: "Show this site's role, and what the standby lacks.",
            discussion: """
                The recovery point (RPO) says how many seconds of writes you could lose if the primary failed. The \
                standby has all older writes.

                With --why-not-promote, the exit status is 2 if there is a reason not to promote this site.

                Example:
                  holdfast site status
                  holdfast site status --why-not-promote
                """)

        @Flag(help: "List the reasons not to promote this site.")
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
            var document = ObjectionsDocument(objections, site)
            if site.role == .standby { document.bringsBack = try await global.returningAccess() }
            if global.json {
                StandardOutput.json(document)
            } else {
                Report.print(document.lines)
            }
            if !objections.isEmpty { throw ExitCode(ExitStatus.conflict) }
        }
    }

    /// `site switchover`.
    struct Switchover: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "switchover",
            abstract: "Swap the primary and the standby, losing nothing.",
            discussion: """
                Run this at the primary. Writes wait for a moment, and clients switch to the other site by themselves.

                Example:
                  holdfast site switchover --endpoint PRIMARY
                """)

        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            try await global.withStore { store in try await store.switchOverSite() }
            try await global.showSite("The other site is now the primary, and this site is the standby.")
        }
    }

    /// `site rejoin`.
    struct Rejoin: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rejoin",
            abstract: "Make an old primary the standby of the new one.",
            discussion: """
                Run this at the old primary. It undoes the writes that the new primary lacks, and keeps them aside as \
                orphans.

                Example:
                  holdfast site rejoin --timeout 600
                """)

        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            try await global.withStore { store in try await store.rejoinSite() }
            try await global.showSite("This site is now the standby. Writes that only it had are kept as orphans.")
            func show(_ lines: [String]) {
                if global.json { StandardError.text(Report.fitted(lines)) } else { Report.print(lines) }
            }
            var access = AccessReplay()
            do {
                try await global.forEachOrphan { access.add($0) }
                if !access.lines.isEmpty { show(access.lines) }
            } catch is HoldfastError {
                // The rejoin has succeeded, and may have undone the caller's own token.
                show([
                    "Revocations may be among them. An administrator sees them with: holdfast site orphans list"
                ])
            }
        }
    }
}

extension GlobalOptions {
    /// What a forced promotion would bring back; nil if the caller may not promote, and so may not see it.
    func returningAccess() async throws -> ReturningAccess? {
        try await withStore { store in
            do throws(HoldfastError) {
                return try await store.returningAccess()
            } catch {
                guard error.code == .permissionDenied else { throw error }
                return nil
            }
        }
    }

    /// Prints the site after a verb: the document, or one sentence.
    func showSite(_ sentence: String) async throws {
        guard json else { return Report.print([sentence]) }
        StandardOutput.json(SiteDocument(try await withStore { store in try await store.siteStatus() }))
    }
}
