internal import ArgumentParser
internal import Holdfast

/// `access quota`.
struct QuotaCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "quota",
        abstract: "Limit the size of the models with a prefix.",
        discussion: """
            Example:
              holdfast access quota set 'team-a/*' 500GB
            """,
        subcommands: [QuotaSet.self, QuotaList.self, QuotaDelete.self])
}

/// `access quota set MODELS SIZE`.
struct QuotaSet: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "set",
        abstract: "Set a quota, or change it.",
        discussion: """
            Every version counts with its full size, before deduplication. Deleted versions do not \
            count. The cluster refuses a push that does not fit before the first byte is sent.

            Example:
              holdfast access quota set 'team-a/*' 500GB
            """)

    @Argument(help: "A model's name, or a prefix such as 'team-a/*'.")
    var models: String
    @Argument(help: "The limit, such as 500GB, 1.5TB or 64GiB.")
    var size: String
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        guard let bytes = Units.bytes(in: size) else {
            throw Failure.usage("'\(size)' is not a size. Write it like 500GB or 1.5TB.")
        }
        let quota = try await global.withStore { store in
            try await store.setQuota(bytes, for: models)
            return try await store.quotas().first { $0.models == models }
        }
        if global.json { return StandardOutput.json(quota) }
        StandardOutput.line("The quota for '\(models)' is \(Units.bytes(bytes)).")
        if let used = quota?.usedBytes, used > bytes {
            StandardOutput.line("These models have \(Units.bytes(used)) already. They stay, but no more will fit.")
        }
    }
}

/// `access quota list`.
struct QuotaList: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List the quotas, and how much of them is used.",
        discussion: """
            RESERVED is the space that unfinished pushes have reserved. You see the quotas on the models that you may \
            push.

            Example:
              holdfast access quota list
            """)

    @OptionGroup
    var read: ReadOptions
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        let quotas = try await global.withStore { try await $0.quotas(consistency: read.consistency) }
        if global.json { return StandardOutput.json(["quotas": quotas]) }
        guard !quotas.isEmpty else { return StandardOutput.line("No quota applies.") }
        var table = Table([("MODELS", .left), ("QUOTA", .right), ("USED", .right), ("RESERVED", .right)])
        for quota in quotas {
            let sizes = [quota.bytes, quota.usedBytes, quota.reservedBytes]
            table.add([quota.models] + sizes.map { $0.map { Units.bytes($0) } ?? "-" })
        }
        table.print()
    }
}

/// `access quota delete MODELS`.
struct QuotaDelete: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "delete",
        abstract: "Delete a quota. The models stay.",
        discussion: """
            Example:
              holdfast access quota delete 'team-a/*'
            """)

    @Argument(help: "The name or the prefix, as the list shows it.")
    var models: String
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        try await global.withStore { try await $0.deleteQuota(for: models) }
        if global.json { return StandardOutput.json(["deleted": models]) }
        StandardOutput.line("Deleted the quota for '\(models)'.")
    }
}
