internal import ArgumentParser
internal import Holdfast

// The link between two sites: stopped, slowed down, and what is kept for a standby that lags.
extension SiteCommand {
    /// `site pause`.
    struct Pause: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "pause",
            abstract: "Pause replication from the primary.",
            discussion: """
                Run this at the standby. New writes are then only at the primary, and are lost with it. The pause \
                ends with 'site resume', or when the standby becomes the primary.

                Example:
                  holdfast site pause --endpoint STANDBY
                """)

        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            try await global.withStore { store in try await store.pauseSite(true) }
            try await global.showSite("The link is paused. New writes do not reach this site until you resume it.")
        }
    }

    /// `site resume`.
    struct Resume: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "resume",
            abstract: "Resume replication after a pause.",
            discussion: """
                Example:
                  holdfast site resume --endpoint STANDBY
                """)

        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            try await global.withStore { store in try await store.pauseSite(false) }
            try await global.showSite("This site copies from the primary again.")
        }
    }

    /// `site limit`.
    struct Limit: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "limit",
            abstract: "Limit the network link's throughput, or the standby's backlog.",
            discussion: """
                At the standby, --rate and --at limit how fast models are copied. Together they replace all earlier \
                rates. Times are in UTC. If two periods overlap, the first one counts.

                At the primary, --keep-bytes and --keep-hours limit the changes that are kept for a standby that is \
                behind. Past either limit, the standby must compare all its keys with the primary to catch up. It \
                does so by itself.

                Example:
                  holdfast site limit --rate 25MB --at 22:00-06:00=unlimited
                  holdfast site limit --keep-bytes 16GB --keep-hours 168
                """)

        @Option(help: ArgumentHelp("A rate such as 25MB, or 'unlimited'.", valueName: "rate"))
        var rate: String?
        @Option(
            help: ArgumentHelp(
                "Another rate for a part of every day. You can repeat it.", valueName: "hh:mm-hh:mm=rate"))
        var at: [String] = []
        @Option(
            help: ArgumentHelp("How many bytes of changes to keep for the standby.", valueName: "bytes"),
            transform: Units.sizeArgument)
        var keepBytes: UInt64?
        @Option(help: ArgumentHelp("How long to keep changes for the standby.", valueName: "hours"))
        var keepHours: UInt64?
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func validate() throws {
            guard (keepBytes == nil) == (keepHours == nil) else {
                throw ValidationError("Give both --keep-bytes and --keep-hours.")
            }
            guard keepBytes != nil || rate != nil || !at.isEmpty else {
                throw ValidationError("Which limit? Give --rate, or --keep-bytes with --keep-hours.")
            }
            _ = try pace()
        }

        func pace() throws -> LinkPace? {
            guard rate != nil || !at.isEmpty else { return nil }
            guard let rate = LinkPaceText.rate(rate ?? LinkPaceText.unlimited) else {
                throw ValidationError(
                    "--rate takes a rate such as 25MB or 200Mbit/s, or 'unlimited'.")
            }
            let windows = try at.map { text in
                guard let window = LinkPaceText.window(text) else {
                    throw ValidationError("'\(text)' is not a period with a rate. Write it like 22:00-06:00=unlimited.")
                }
                return window
            }
            return LinkPace(bytesPerSecond: rate, windows: windows)
        }

        func run() async throws {
            let pace = try pace()
            try await global.withStore { store in
                if let pace { try await store.paceSite(pace) }
                if let keepBytes, let keepHours {
                    try await store.limitSite(bytes: keepBytes, seconds: min(keepHours, .max / 3_600) * 3_600)
                }
            }
            var words: [String] = []
            if let pace {
                let status = try await global.withStore { store in try await store.siteStatus() }
                words.append("Speed of the link: \(LinkPaceText.line(pace, now: status.rateBytesPerSecond)).")
            }
            if let keepBytes, let keepHours {
                words.append(
                    "While this site is the primary, it keeps at most \(Units.bytes(keepBytes)) of changes for the standby, for "
                        + "\(Report.count(keepHours, "hour")).")
            }
            try await global.showSite(words.joined(separator: " "))
        }
    }
}
