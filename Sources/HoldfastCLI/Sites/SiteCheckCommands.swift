internal import ArgumentParser
internal import Holdfast

// Is the standby what it should be, and could it take over?
extension SiteCommand {
    /// `site verify`.
    struct Verify: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "verify",
            abstract:
                "Check that both sites have the same data.",
            discussion: """
                The leader of this site compares its history with the other site. Then it checks its keys against \
                that history, and reads a sample of the models. It repairs damaged chunks by fetching them again.

                The exit status is 1 if something is wrong, or if there is nothing to check. It is 69 if the other \
                site does not answer.

                Example:
                  holdfast site verify --endpoint STANDBY
                  holdfast site verify --all --timeout 60
                """)

        @Option(help: ArgumentHelp("About how many model chunks to read.", valueName: "n"))
        var chunks: UInt64 = 128
        @Flag(help: "Read all models, not a sample.")
        var all = false
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func validate() throws {
            guard chunks > 0 else { throw ValidationError("--chunks must be at least 1.") }
        }

        func run() async throws {
            let sample = all ? nil : chunks
            let found = try await global.withStore(showing: "site verify") { store, progress in
                try await store.verifySite(chunks: sample) { progress.note("\(Int($0 * 100))% checked") }
            }
            if global.json {
                StandardOutput.json(SiteVerificationDocument(found))
            } else {
                Report.print(SiteVerificationDocument.lines(found))
            }
            if !found.isSound { throw ExitCode(ExitStatus.failed) }
            if found.agreement == .unknown { throw ExitCode(ExitStatus.unavailable) }
        }
    }

    /// `site drill`.
    struct Drill: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "drill",
            abstract: "Test whether this standby could take over.",
            discussion: """
                The leader of the standby makes a temporary copy of itself. The copy checks its data, loads a model \
                and takes a write. Clients and the primary notice nothing. 'site status' shows the last result.

                The drill fails (exit status 1) if the standby is empty, behind or damaged.

                Example:
                  holdfast site drill --endpoint STANDBY --timeout 120
                """)

        @Option(help: ArgumentHelp("About how many model chunks to read.", valueName: "n"))
        var chunks: UInt64 = 64
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func validate() throws {
            guard chunks > 0 else { throw ValidationError("--chunks must be at least 1.") }
        }

        func run() async throws {
            let result = try await global.withStore { store in try await store.drillSite(chunks: chunks) }
            if global.json {
                StandardOutput.json(DrillDocument(result))
            } else {
                Report.print(DrillDocument(result).lines)
            }
            if !result.hasPassed { throw ExitCode(ExitStatus.failed) }
        }
    }
}

/// The document of `site verify --json`.
struct SiteVerificationDocument: Encodable {
    private var found: SiteVerification

    init(_ found: SiteVerification) { self.found = found }

    private enum Name: String, CodingKey {
        case agreement, badChunks, chunks, chunksChecked, firstRevision, lack, revision, revisionsChecked, silence,
            sound
        case wrongReason, wrongRevision
    }

    func encode(to encoder: any Encoder) throws {
        var object = encoder.container(keyedBy: Name.self)
        try object.encode(found.agreement.rawValue, forKey: .agreement)
        try object.encode(found.badChunks, forKey: .badChunks)
        try object.encode(found.chunks, forKey: .chunks)
        try object.encode(found.chunksChecked, forKey: .chunksChecked)
        try object.encode(found.firstRevision, forKey: .firstRevision)
        try object.encode(found.lack, forKey: .lack)
        try object.encode(found.revision, forKey: .revision)
        try object.encode(found.revisionsChecked, forKey: .revisionsChecked)
        try object.encode(found.silence, forKey: .silence)
        try object.encode(found.isSound, forKey: .sound)
        try object.encode(found.wrongReason, forKey: .wrongReason)
        try object.encode(found.wrongRevision, forKey: .wrongRevision)
    }

    /// The same for people.
    static func lines(_ found: SiteVerification) -> [String] {
        let lack = found.lack.isEmpty ? [] : ["FAILED: \(found.lack)"]
        guard !found.hasCheckedNothing || found.agreement == .different else {
            let next = lack.isEmpty ? ["Write a key or push a model at the primary first."] : []
            return lack + ["FAILED: There is nothing to check here yet."] + next
        }
        var lines = lack
        switch found.agreement {
        case .equal: lines.append("Both sites have the same history up to revision \(found.revision).")
        case .different: lines.append("FAILED: The two sites have different histories at revision \(found.revision).")
        case .unknown: lines.append("The two sites could not be compared. \(found.silence)")
        }
        if let wrong = found.wrongRevision {
            lines.append("FAILED: Revision \(wrong) is damaged here: \(found.wrongReason).")
        } else if found.revisionsChecked > 0 {
            lines.append("The data of revisions \(found.firstRevision) to \(found.revision) is undamaged.")
        } else {
            lines.append("No keys were checked, because their history is not kept here.")
        }
        if !found.badChunks.isEmpty {
            lines.append("FAILED: These parts of models are missing or damaged. The leader fetches them again:")
            lines += found.badChunks.map { "  \($0)" }
        } else if found.chunks == 0 {
            lines.append("This site has no models.")
        } else {
            lines.append("Read \(found.chunksChecked) of \(found.chunks) parts of models, and found no damage.")
        }
        return lines
    }
}

/// The document of `site drill --json`, and of `lastDrill` in a status.
struct DrillDocument: Encodable {
    var begun: UInt64
    var seconds: Double
    var node: UInt64
    var revision: UInt64
    var chunksChecked: UInt64
    var passed: Bool
    var failure: String

    init(_ result: SiteDrillResult) {
        begun = result.begunMilliseconds
        seconds = result.seconds
        node = result.node
        revision = result.revision
        chunksChecked = result.chunksChecked
        passed = result.hasPassed
        failure = result.failure
    }

    /// The same for people.
    var lines: [String] {
        guard passed else { return ["The drill FAILED on node \(node), at revision \(revision).", failure] }
        let models =
            chunksChecked == 0 ? "It has no models." : "It checked \(Report.count(chunksChecked, "part")) of models."
        return [
            "The drill passed on node \(node), at revision \(revision).",
            "A copy of the node took a write after \(Units.seconds(seconds)). \(models)",
        ]
    }
}

/// The document of `site status --why-not-promote --json`.
struct ObjectionsDocument: Encodable {
    struct Item: Encodable {
        var id: String
        /// A coarser name than `id`.
        var code: String
        var text: String
        var command: String?
    }

    var objections: [Item]
    var bringsBack: ReturningAccess?
    var recoveryPointSeconds: Double?

    init(_ objections: [Condition], _ status: SiteStatus) {
        self.objections = objections.map { Item(id: $0.id, code: $0.objectionCode, text: $0.text, command: $0.command) }
        recoveryPointSeconds = status.recoveryPointSeconds
    }

    private enum Name: String, CodingKey {
        case objections, recoveryPointSeconds, bringsBack
    }

    func encode(to encoder: any Encoder) throws {
        var object = encoder.container(keyedBy: Name.self)
        try object.encode(objections, forKey: .objections)
        try object.encodeIfPresent(bringsBack, forKey: .bringsBack)
        try object.encode(recoveryPointSeconds, forKey: .recoveryPointSeconds)
    }

    /// The same for people.
    var lines: [String] {
        var bound = recoveryPointSeconds.map { [Report.lossSentence($0)] } ?? []
        if let bringsBack, !bringsBack.isEmpty { bound += bringsBack.lines(isPromoted: false) }
        guard !objections.isEmpty else { return ["Nothing speaks against promoting this site."] + bound }
        return objections.map { "-  \($0.text)" + ($0.command.map { " Next: \($0)" } ?? "") } + bound
    }
}

extension Condition {
    /// The `code` of this condition as an objection. Every trouble that is not named here counts as a node's.
    fileprivate var objectionCode: String {
        switch id {
        case "not-standby", "site-fenced", "site-replaced": "role"
        case "primary-answers": "primaryAnswers"
        case "sites-diverged", "trails-differ": "diverged"
        case "site-seeding": "reseedRequired"
        case "site-paused": "paused"
        case "loss-unknown": "lossUnknown"
        case "standby-behind", "standby-stuck": "missing"
        case "disk-full", "quorum-disk-full": "diskFull"
        case "incomplete", "site-incomplete": "incomplete"
        case "never-drilled", "site-drill-failed": "drill"
        default: "node"
        }
    }
}
