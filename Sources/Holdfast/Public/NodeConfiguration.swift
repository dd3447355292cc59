internal import Certificates
internal import ReplicaCore
internal import Storage
internal import Transport

/// Everything a node is told at its start. Times are in milliseconds, sizes in bytes.
public struct NodeConfiguration: Sendable {
    /// What part a node plays.
    public enum Kind: Sendable, Hashable {
        /// A store in a directory, without a cluster: the embedded default. If another process has the directory open,
        /// this node asks that process, and takes over when it ends.
        case local(directory: String)
        /// A member of a cluster, on a formatted directory. For an empty one, see `foundsCluster` and `join`.
        case member(directory: String)
        /// No directory: every request goes to one of these endpoints, `HOST:PORT`.
        case client(endpoints: [String])
    }

    /// The port of a new cluster, and of an address that the command line gets without one.
    public static let defaultPort = 7001

    /// What part the node plays.
    public var kind: Kind
    /// Who a client is. It sends each node the first token that is for that node's cluster. If the list is empty, the
    /// client takes `HOLDFAST_TOKEN`, `HOLDFAST_TOKEN_FILE` or the saved logins: see `Token.find`.
    public var tokens: [Token] = []
    /// Gives what replaces `tokens` after a refusal. Nil keeps them.
    package var laterTokens: (@Sendable () throws -> [Token])?
    /// Whether a local node makes a store if there is none. If not, `start` throws `notFound`.
    public var createsStore = true
    /// Where a member listens, `HOST:PORT`; port 0 lets the system choose. Nil takes the member's own address from its directory.
    public var listen: String?
    /// The address that others dial, `HOST:PORT`, if `listen` names all addresses. It need not resolve at the start.
    public var advertise: String?
    /// A file with a `FoundingSecret`, for nodes that all have the same settings. Only an empty directory needs it. If
    /// all nodes in `join` are empty, they start a cluster. Otherwise this node joins, in place of the member that has
    /// its address.
    public var secretFile: String?
    /// Whether a member with an empty directory, and nothing in `join`, starts a new cluster. It refuses if the cluster of
    /// one of `tokens` expects a member at its address.
    public var foundsCluster = false
    /// Nodes of the cluster that a member with an empty directory joins, `HOST:PORT`. It becomes a voter by itself.
    public var join: [String] = []
    /// What lets this node join: a token from `Store.createJoinToken`, or an administrator's. Only the first start needs it.
    public var joinToken: Token?
    /// Whether a node whose directory is not encrypted may join an encrypted cluster, as on a disk under LUKS.
    public var allowUnencrypted = false
    /// The member whose place a joining node takes.
    public var replace: UInt64?
    /// Whether a joining node becomes a spare: it holds everything, and votes only once it has replaced a lost voter.
    public var spare = false
    /// How long a voter must be gone before a spare takes its place. The leader's setting counts.
    public var replaceAfterMilliseconds = 600_000
    /// How long after a replacement no spare takes the place of another voter. The leader's setting counts.
    public var replaceGapMilliseconds = 3_600_000
    /// How often a leader is heard of, in milliseconds.
    public var heartbeatMilliseconds = 50
    /// The shortest election timeout; the longest is twice as long.
    public var electionMilliseconds = 300
    /// How long a request may take before it fails, in milliseconds, where the call does not say.
    public var timeoutMilliseconds = 30_000
    /// How long this node's certificates are valid. It renews them before two thirds of that time are over.
    public var certificateMilliseconds = 30 * 24 * 3_600_000
    /// More names and IP addresses for this node's certificates, such as a load balancer's or `*.models.example.com`:
    /// at most 16, with 2,000 characters in all. HTTPS clients refuse a node under any name but these, its own address
    /// and `localhost`.
    public var certificateNames: [String] = []
    /// How many threads carry the bytes of models, from 1 to 64. Nil takes `HOLDFAST_TRANSFER_THREADS`, or else one for
    /// each core that the process may use, and at most 16.
    public var transferThreads: Int?
    /// RocksDB's block cache.
    public var rowCacheBytes = 32 << 20
    /// How the node keeps models on its disk. A scrub converts what is there already. Nothing is packed before the
    /// cluster has feature version 4.
    public var chunkForm = ChunkForm.raw
    /// If the cluster has a bucket, the most bytes of chunks that the node keeps on its disk; nil for no limit. A chunk
    /// stays while it is mapped or not yet in the bucket, and while the bucket is down.
    public var cacheBytes: Int?
    /// How long a new version waits before it goes to the bucket, unless a cache is full. The leader's setting counts.
    public var bucketDelayMilliseconds = 600_000
    /// Bytes a second that the regular check reads from the bucket. The leader's setting counts.
    public var bucketScrubBytesPerSecond = 4 << 20
    /// The share of the objects that the regular check reads, drawn at random. 0 turns it off, as a rate of 0 does.
    public var bucketScrubPercent = 100
    /// False for the copy that a drill makes. It writes no hold into the bucket.
    var holdsBucket = true
    /// How long the objects of a freed version stay in the bucket, and how long a silent cluster's hold lasts: at first
    /// seven days. The cluster stores it like `historyMilliseconds`.
    public var bucketGraceMilliseconds: Int?
    /// How long they stay at most for a backup that lists the version and lacks its bytes: at first 90 days. The cluster
    /// stores it like `historyMilliseconds`.
    public var bucketGraceMillisecondsMax: Int?
    /// False for a command that opens a directory, and does not know how its node wants the chunks.
    package var convertsChunks = true
    /// False for `holdfast serve`, which maps no tensors.
    package var isEmbedded = true
    /// Members that an earlier client has learnt. A client asks them only after the given nodes, which decide the cluster.
    package var learntEndpoints: [String] = []
    /// Whether the node suspends a token that is refused very often, deletes very much, or pulls all that it may read.
    public var autoSuspend = false
    /// How long a member learns the usual latencies before it can find a node slow. It keeps them across restarts.
    public var slowLearningMilliseconds = 600_000
    /// How often a member measures latencies; at least 10. A node is suspected after 20 bad samples of 30, and slow
    /// after 50 of 120. Give all members the same value.
    public var slowSampleMilliseconds = 1_000
    /// How long an upload may be idle before it expires.
    public var uploadIdleMilliseconds = 24 * 3_600_000
    /// How often a node looks for chunks that nothing names.
    public var sweepMilliseconds = 60_000
    /// How long old values of keys are kept: at first a day. The cluster stores the longest time that a member has
    /// here, and nil changes nothing.
    public var historyMilliseconds: Int?
    /// How long the audit trail is kept: at first a year. The cluster stores it like `historyMilliseconds`.
    public var auditMilliseconds: Int?
    /// How often a node reads everything that it keeps at rest and compares it with its names and checksums: once a week.
    public var scrubMilliseconds = 7 * 24 * 3_600_000
    /// Bytes of chunks a second that such a scrub reads.
    public var scrubBytesPerSecond = 32 << 20
    /// Bytes of log kept for followers that are behind, at most, in whole segments of 64 MiB; one further behind gets a state snapshot.
    public var logBytesMax = 512 << 20
    /// Log entries kept for followers that are behind, at most.
    public var logEntriesMax = 4_000_000
    /// How long a member may be silent before the log is no longer kept for it, in milliseconds.
    public var absenceMilliseconds = 300_000
    /// Bytes a second of state snapshots that a node sends, to all others together; 0 for no limit. The default leaves half of a network
    /// of 1 Gbit/s, and most of a processor, to writes.
    public var snapshotBytesPerSecond = 64 << 20

    /// Bytes of log after which rows are flushed: replay after a crash reads at most about this much.
    var flushBytes = 32 << 20
    /// Hears of every step of a state snapshot's install when it is done; for tests.
    var onInstallStep: @Sendable (InstallStep) -> Void = { _ in }
    /// A standby that is being filled waits for this before it applies rows of the primary; for tests.
    var beforeSeedRows: @Sendable () async -> Void = {}
    /// The newest feature version that the build knows. Only tests set it: then the node stands for another release.
    var buildFeatureVersion = FeatureVersion.known

    /// The newest feature version that the node takes part in; nil for the newest that its build knows. It holds the cluster's feature
    /// version back, so that an upgrade can still be undone.
    public var featureVersionMax: Int?

    /// The program file that this node keeps in its backups, so that a restore has it; nil for none.
    public var program: String?

    /// Makes what answers HTTPS requests on a member's port, for every path but `/metrics`. The node calls it once, when
    /// it has started. The store acts as the node, so the handler must find out who asks: see `Store.acting(as:from:)`.
    /// If the handler answers `/healthz` or `/readyz` with status 404, the node answers them itself.
    public var webHandler: (@Sendable (Store) -> WebHandler)?

    /// Hears of each condition of the cluster that begins or ends, in order, with the name of the cluster. If all members
    /// have one, only one of them hears of a change. If it throws, it hears of that change again, until it returns. It
    /// must end when it is cancelled.
    public var onConditionChange: (@Sendable (_ event: ClusterEvent, _ cluster: String) async throws -> Void)?

    /// A configuration of `kind` with every default.
    public init(_ kind: Kind) { self.kind = kind }

    /// Throws if `advertise` or `secretFile` does not fit the other settings.
    func checkPlace() throws(HoldfastError) {
        if let advertise {
            guard NodeIdentity.Member.isEndpoint(advertise), Endpoint(advertise)?.isWildcard == false else {
                throw HoldfastError(.invalidArgument, "Other nodes cannot dial '\(advertise)'. Advertise HOST:PORT.")
            }
            guard listen.flatMap({ Endpoint($0) })?.isWildcard == true else {
                throw HoldfastError(.invalidArgument, "With --advertise, listen on all addresses: --listen 0.0.0.0")
            }
        }
        // With fewer, one lost disk or two would look like a new cluster, while later members run the real one.
        if secretFile != nil, Set(join).count < 3 || listen == nil {
            throw HoldfastError(
                .invalidArgument, "--secret-file needs --listen, and --join with all first members: three or more.")
        }
    }

    /// Throws unless the settings about spares can work.
    func checkSpares() throws(HoldfastError) {
        guard !spare || replace == nil else {
            throw HoldfastError(
                .invalidArgument, "A spare replaces whichever node is lost. Leave out --replace or --spare.")
        }
        guard replaceAfterMilliseconds > 0, replaceGapMilliseconds > 0 else {
            throw HoldfastError(
                .invalidArgument,
                "replaceAfterMilliseconds and replaceGapMilliseconds must be more than 0.")
        }
    }

    /// Throws unless the settings about the bucket can work.
    func checkBucket() throws(HoldfastError) {
        guard bucketGraceMilliseconds ?? 1 > 0, bucketGraceMillisecondsMax ?? 1 > 0 else {
            throw HoldfastError(
                .invalidArgument, "bucketGraceMilliseconds and bucketGraceMillisecondsMax must be more than 0.")
        }
        guard cacheBytes ?? 1 > 0, bucketDelayMilliseconds > 0, bucketScrubBytesPerSecond >= 0,
            (0...100).contains(bucketScrubPercent)
        else {
            throw HoldfastError(
                .invalidArgument,
                "cacheBytes and bucketDelayMilliseconds must be more than 0, bucketScrubBytesPerSecond at least 0, and "
                    + "bucketScrubPercent from 0 to 100.")
        }
    }

    /// Throws unless the settings for slow nodes make sense.
    func checkSlowness() throws(HoldfastError) {
        guard (10...60_000).contains(slowSampleMilliseconds) else {
            throw HoldfastError(.invalidArgument, "slowSampleMilliseconds must be from 10 to 60000.")
        }
        guard (1...86_400).contains(slowLearningMilliseconds / slowSampleMilliseconds) else {
            throw HoldfastError(
                .invalidArgument,
                "slowLearningMilliseconds must be from 1 to 86400 times slowSampleMilliseconds (\(slowSampleMilliseconds))."
            )
        }
    }

    /// Throws unless `certificateNames` fit into a certificate.
    func checkCertificateNames() throws(HoldfastError) {
        guard certificateNames.count <= 16, certificateNames.joined().utf8.count <= 2_000 else {
            throw HoldfastError(
                .invalidArgument,
                "certificateNames may have 16 names, with 2,000 characters in all. Use *.DOMAIN for more.")
        }
        if let wrong = certificateNames.first(where: { Signer.alternativeName($0) == nil }) {
            throw HoldfastError(
                .invalidArgument,
                "'\(wrong)' in certificateNames is no host name and no IP address. Write it without a scheme and a port."
            )
        }
    }
}
