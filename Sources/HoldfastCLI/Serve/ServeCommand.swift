internal import ArgumentParser
internal import CHoldfast
internal import Foundation
internal import Holdfast
internal import Logging
internal import NIOCore

/// `holdfast serve`: the daemon, one member of a cluster.
struct ServeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "serve",
        abstract: "Run a node: start a cluster, or join one.",
        discussion: """
            On an empty directory, or on one made with --local, the node starts a cluster and prints the command \
            for the next nodes. New nodes become voters by themselves, two at a time. Stop a node with Ctrl-C or \
            SIGTERM, and start it again with the same command. To move a member, start it with a new --listen, and \
            with --join naming the others.

            You can also set every option in the --config file, or in the environment, such as HOLDFAST_JOIN. \
            --help-hidden shows the options for tuning.

            Example:
              holdfast serve --data ./node
              holdfast serve --data ./node-2 --join 127.0.0.1 --join-token TOKEN
            """)

    @Option(help: ArgumentHelp("Where the node keeps its data.", valueName: "dir"))
    var data: String?
    @Option(help: ArgumentHelp("Other nodes of the cluster, for a node that is new or has moved.", valueName: "host,…"))
    var join: String?
    @Option(help: ArgumentHelp("With --join: a token from 'access token create --join'.", valueName: "token"))
    var joinToken: String?
    @Option(help: ArgumentHelp("With --join: take the place of this lost node.", valueName: "id"))
    var replace: String?
    @Flag(help: "With --join: wait, and take the place of a node that is lost.")
    var spare = false
    @Option(
        help: ArgumentHelp("How long a node is down before a spare replaces it.", valueName: "n", visibility: .hidden))
    var replaceAfterMilliseconds: String?
    @Option(help: ArgumentHelp("The minimum time between two replacements.", valueName: "n", visibility: .hidden))
    var replaceGapMilliseconds: String?
    @Option(
        help: ArgumentHelp(
            "Where to listen. A new cluster uses 127.0.0.1:7001. Write 0.0.0.0 to let other machines connect. "
                + "Port 0 lets the system choose.", valueName: "host:port"
        ))
    var listen: String?
    @Option(help: ArgumentHelp("With --listen 0.0.0.0: the address that others connect to.", valueName: "host:port"))
    var advertise: String?
    @Option(
        help: ArgumentHelp("Start a cluster with all nodes in --join, which have the same secret.", valueName: "file"),
        completion: .file())
    var secretFile: String?
    @Option(help: ArgumentHelp("More host names for the HTTPS certificate.", valueName: "host,…"))
    var certificateNames: String?
    @Flag(help: "Keep the directory encrypted. It must be empty at first.")
    var encrypt = false
    @Flag(help: DiskKey.unencryptedHelp)
    var allowUnencrypted = false
    @Option(help: ArgumentHelp("How to store models: raw (default), or packed (compressed).", valueName: "form"))
    var chunkForm: String?
    @Option(
        help: ArgumentHelp("With a bucket: the size of the model cache on this disk, such as 500GB.", valueName: "size")
    )
    var cacheBytes: String?
    @Option(
        help: ArgumentHelp("The delay before a new version goes to the bucket.", valueName: "n", visibility: .hidden))
    var bucketDelayMilliseconds: String?
    @Option(help: ArgumentHelp("How long a freed version stays in the bucket.", valueName: "n", visibility: .hidden))
    var bucketGraceMilliseconds: String?
    @Option(
        help: ArgumentHelp(
            "The longest time that a backup keeps a freed version in the bucket.", valueName: "n", visibility: .hidden))
    var bucketGraceMillisecondsMax: String?
    @Option(help: ArgumentHelp("The throughput limit of the bucket scrub.", valueName: "n", visibility: .hidden))
    var bucketScrubBytesPerSecond: String?
    @Option(
        help: ArgumentHelp(
            "The percentage of objects that the bucket scrub reads.", valueName: "n", visibility: .hidden))
    var bucketScrubPercent: String?
    @Flag(help: "Suspend tokens that act as if they were stolen.")
    var autoSuspend = false
    @Option(
        help: ArgumentHelp(
            "Run this when a condition begins or ends. It reads the change as JSON.", valueName: "command"))
    var alertCommand: String?
    @Option(help: DiskKey.help, completion: .file())
    var keyFile: String?
    @Option(help: ArgumentHelp("A YAML file with settings.", valueName: "file"), completion: .file())
    var config: String?
    @Option(help: ArgumentHelp("How often the leader sends a heartbeat.", valueName: "n", visibility: .hidden))
    var heartbeatMilliseconds: String?
    @Option(help: ArgumentHelp("The shortest election timeout.", valueName: "n", visibility: .hidden))
    var electionMilliseconds: String?
    @Option(help: ArgumentHelp("The timeout of a request.", valueName: "n", visibility: .hidden))
    var timeoutMilliseconds: String?
    @Option(help: ArgumentHelp("The size of the cache for keys.", valueName: "n", visibility: .hidden))
    var rowCacheBytes: String?
    @Option(help: ArgumentHelp("How many threads carry models.", valueName: "n", visibility: .hidden))
    var transferThreads: String?
    @Option(help: ArgumentHelp("How long a certificate is valid.", valueName: "n", visibility: .hidden))
    var certificateMilliseconds: String?
    @Option(help: ArgumentHelp("The idle timeout of an upload.", valueName: "n", visibility: .hidden))
    var uploadIdleMilliseconds: String?
    @Option(help: ArgumentHelp("How often garbage collection runs.", valueName: "n", visibility: .hidden))
    var sweepMilliseconds: String?
    @Option(help: ArgumentHelp("How long old values of keys are kept.", valueName: "n", visibility: .hidden))
    var historyMilliseconds: String?
    @Option(help: ArgumentHelp("How long the audit trail is kept.", valueName: "n", visibility: .hidden))
    var auditMilliseconds: String?
    @Option(help: ArgumentHelp("Log kept for members that are behind, in bytes.", valueName: "n", visibility: .hidden))
    var logBytesMax: String?
    @Option(
        help: ArgumentHelp("Log kept for members that are behind, in entries.", valueName: "n", visibility: .hidden))
    var logEntriesMax: String?
    @Option(help: ArgumentHelp("How long the log is kept for a silent member.", valueName: "n", visibility: .hidden))
    var absenceMilliseconds: String?
    @Option(help: ArgumentHelp("The throughput limit for sending snapshots.", valueName: "n", visibility: .hidden))
    var snapshotBytesPerSecond: String?
    @Option(help: ArgumentHelp("How often the node scrubs its keys and models.", valueName: "n", visibility: .hidden))
    var scrubMilliseconds: String?
    @Option(
        help: ArgumentHelp("The throughput limit for scrubbing stored models.", valueName: "n", visibility: .hidden))
    var scrubBytesPerSecond: String?
    @Option(help: ArgumentHelp("How long the node learns the usual latencies.", valueName: "n", visibility: .hidden))
    var slowLearningMilliseconds: String?
    @Option(help: ArgumentHelp("How often the node probes latencies.", valueName: "n", visibility: .hidden))
    var slowSampleMilliseconds: String?
    @Option(
        help: ArgumentHelp(
            "Hold the cluster's feature version back, so that an upgrade can still be undone.", valueName: "n",
            visibility: .hidden))
    var featureVersionMax: String?
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    /// Less than the 10 s that SIGTERM may take: what is left after them is given up.
    private static let shutdownLimit = Duration.seconds(9)

    func run() async throws {
        let settings = try settings(ProcessInfo.processInfo.environment)
        var configuration = try settings.configuration()
        let level = try settings.logLevel() ?? .info
        let log = DaemonLog()
        defer {
            log.close()
            // Only the last error is still to be written. If nobody reads it, the process must end all the same.
            StandardError.waitsForReader = false
        }
        LoggingSystem.bootstrap { _ in log.handler }
        var logger = Logger(label: "holdfast")
        logger.logLevel = level
        do {
            // By these tokens, a node with an empty disk recognises the members of its old cluster.
            configuration.tokens = try Token.find()
        } catch {
            logger.notice("This node cannot read the tokens of this machine.", metadata: ["reason": "\(error.message)"])
        }
        Self.limitHeaps()
        do {
            if case .member(let directory) = configuration.kind {
                try settings.diskKey()?.unlock(directory, encrypting: true)
            }
            configuration.addGateway(logger: logger)
            let node = try HoldfastNode(configuration, logger: logger)
            let daemon = Daemon(node: node, configuration: configuration, invites: !global.json, logger: logger)
            let releasing = Task.detached { await Self.keepReleasingMemory() }
            defer { releasing.cancel() }
            try await Interrupt.cancelling(within: Self.shutdownLimit) { try await daemon.run() }
        } catch let error as HoldfastError where error.code != .invalidArgument {
            // A daemon that cannot go on has failed, whatever the reason is for a client.
            throw Failure(error, status: ExitStatus.failed)
        } catch let error where Failure(reporting: error) == nil {
            throw Failure(
                HoldfastError(.unavailable, "The node stopped: \(error). The log above says more."),
                status: ExitStatus.failed)
        }
    }

    /// malloc makes up to eight heaps for each processor of the machine. Each keeps free memory at its end, which no call
    /// releases. So a node gets one heap for each processor that it may use, unless the operator has chosen a number.
    private static func limitHeaps() {
        guard ProcessInfo.processInfo.environment["MALLOC_ARENA_MAX"] == nil else { return }
        chf_share_heaps(Int32(clamping: max(2, System.coreCount)))
    }

    /// malloc keeps what a thread has freed in that thread's heap. Work moves between threads, so each heap would grow
    /// to the largest need of any work, and never shrink.
    private static func keepReleasingMemory() async {
        while (try? await Task.sleep(for: .seconds(10))) != nil { chf_release_freed_memory() }
    }

    /// All sources in their order.
    func settings(_ environment: [String: String]) throws(Failure) -> ServeSettings {
        var flags: [ServeSettings.Name: String] = [:]
        flags[.data] = data
        flags[.autoSuspend] = autoSuspend ? "true" : nil
        flags[.encrypt] = encrypt ? "true" : nil
        flags[.allowUnencrypted] = allowUnencrypted ? "true" : nil
        flags[.keyFile] = keyFile
        flags[.chunkForm] = chunkForm
        flags[.cacheBytes] = cacheBytes
        flags[.bucketDelayMilliseconds] = bucketDelayMilliseconds
        flags[.bucketGraceMilliseconds] = bucketGraceMilliseconds
        flags[.bucketGraceMillisecondsMax] = bucketGraceMillisecondsMax
        flags[.bucketScrubBytesPerSecond] = bucketScrubBytesPerSecond
        flags[.bucketScrubPercent] = bucketScrubPercent
        flags[.alertCommand] = alertCommand
        flags[.listen] = listen
        flags[.advertise] = advertise
        flags[.secretFile] = secretFile
        flags[.join] = join
        flags[.joinToken] = joinToken
        flags[.certificateMilliseconds] = certificateMilliseconds
        flags[.certificateNames] = certificateNames
        flags[.replace] = replace
        flags[.spare] = spare ? "true" : nil
        flags[.replaceAfterMilliseconds] = replaceAfterMilliseconds
        flags[.replaceGapMilliseconds] = replaceGapMilliseconds
        flags[.heartbeatMilliseconds] = heartbeatMilliseconds
        flags[.electionMilliseconds] = electionMilliseconds
        flags[.timeoutMilliseconds] = timeoutMilliseconds
        flags[.slowLearningMilliseconds] = slowLearningMilliseconds
        flags[.slowSampleMilliseconds] = slowSampleMilliseconds
        flags[.transferThreads] = transferThreads
        flags[.rowCacheBytes] = rowCacheBytes
        flags[.uploadIdleMilliseconds] = uploadIdleMilliseconds
        flags[.sweepMilliseconds] = sweepMilliseconds
        flags[.auditMilliseconds] = auditMilliseconds
        flags[.historyMilliseconds] = historyMilliseconds
        flags[.logBytesMax] = logBytesMax
        flags[.logEntriesMax] = logEntriesMax
        flags[.absenceMilliseconds] = absenceMilliseconds
        flags[.snapshotBytesPerSecond] = snapshotBytesPerSecond
        flags[.scrubMilliseconds] = scrubMilliseconds
        flags[.scrubBytesPerSecond] = scrubBytesPerSecond
        flags[.featureVersionMax] = featureVersionMax
        flags[.logLevel] = global.logLevel?.rawValue
        let path = config ?? environment["HOLDFAST_CONFIG"].flatMap { $0.isEmpty ? nil : $0 }
        guard let path else { return try ServeSettings(flags: flags, environment: environment) }
        let bytes = try Input.file(path, limit: 1 << 20, what: "the configuration")
        guard let text = String(validating: bytes, as: UTF8.self) else {
            throw .usage("'\(path)' is not UTF-8 text")
        }
        return try ServeSettings(flags: flags, environment: environment, file: text, fileName: path)
    }
}

/// Starts the node, says so, and runs it until the task is cancelled.
private struct Daemon {
    let node: HoldfastNode
    let configuration: NodeConfiguration
    /// Whether a person reads the output.
    let invites: Bool
    let logger: Logger

    func run() async throws {
        let wasEmpty =
            if case .member(let directory) = configuration.kind {
                !FileManager.default.fileExists(atPath: directory + "/admin.token")
            } else { false }
        do {
            try await node.start()
        } catch {
            // A signal has ended a wait for other nodes.
            if Task.isCancelled, error.code == .unavailable { return }
            throw error
        }
        if case .member(let directory) = configuration.kind, let endpoint = node.invitation ?? node.endpoint {
            FirstLogin.save(from: directory, at: endpoint, wasEmpty: wasEmpty, logger: logger)
        }
        await node.ready()
        guard !Task.isCancelled else { return await node.stop() }
        guard let id = node.id, let endpoint = node.endpoint else {
            throw HoldfastError(.unavailable, "The node started without an address. This is a bug.")
        }
        StandardOutput.unbroken("ready node=\(id) endpoint=\(endpoint)")
        if invites, let address = node.invitation, case .member(let directory) = configuration.kind {
            do {
                let tokens =
                    StandardOutput.isTerminal
                    ? (try await node.store.createJoinToken(), try await node.store.createJoinToken()) : nil
                StandardOutput.text(Invitation(directory: directory, address: address, tokens: tokens).text)
            } catch {
                StandardOutput.line("This node could not make tokens for more nodes. \(error.message)")
            }
        }
        let failure = await node.failure()
        await node.stop()
        if let failure { throw failure }
    }
}
