/// The limits of the gateways. Those on heads, connections and stalled peers belong to the server.
enum Limits {
    /// A request gets its status after this time at the latest. Hub clients give up after 10 s.
    static let answerTime = Duration.milliseconds(8_500)
    /// One call to the cluster ends before `answerTime`, so that the caller learns the cluster's own reason.
    static let callMilliseconds = 8_000
    /// One step of a push. A node with a full cache makes a chunk wait for longer than another call may take.
    static let pushMilliseconds = 30_000
    /// A read of what cannot change waits so long for a quorum, and then takes the word of any node.
    static let quorumMilliseconds = 1_000
    /// A read has two attempts in the rest of the time. The second one can go to a standby.
    static let readAttemptMilliseconds = (callMilliseconds - quorumMilliseconds) / 2
    /// For so long a standby answers alone, after its primary has been silent.
    static let standbyTime = Duration.seconds(10)

    /// A body of JSON, or a form. Clients name at most 1,000 paths in one, and a path has at most 4,096 bytes.
    static let jsonBytesMax = 4 << 20
    /// Clients nest JSON 4 deep.
    static let jsonDepthMax = 32
    /// The keys and values in a request's JSON. The decoder takes up to 50 bytes for each, also for those that it skips.
    static let jsonValuesMax = 200_000
    /// The part of an error's message that goes into a header.
    static let headerMessageBytesMax = 1_000

    /// So many opened versions are kept.
    static let openVersionsMax = 64
    /// So many are opened at a time. A version with 140,000 tensors takes 50 MB meanwhile.
    static let openingVersionsMax = 4
    /// Their files and chunks together, each of which takes about 300 bytes. The newest version is always kept.
    static let openItemsMax = 300_000
    /// For so many commit IDs the version is remembered, in about 200 bytes each.
    static let knownCommitsMax = 10_000

    /// So many items of a list are encoded before other tasks get their turn: about 5 ms.
    static let listBatchMax = 250
    /// The last commit of a file is looked for in so many commits.
    static let searchedCommitsMax = 32
    /// An answer waits so long for facts that it can do without.
    static let extrasTime = Duration.seconds(3)
    /// What was computed from the files of a version is remembered for so long.
    static let cardTime = Duration.seconds(3_600)
    /// The read limit for a model card or a `config.json`. Evaluation results and labels make them long.
    static let cardBytesMax: UInt64 = 4 << 20
    /// The keys and values in a `config.json`. A classifier has four for each of its labels.
    static let configurationValuesMax = 500_000
    /// The keys and values in a card's front matter, at about 50 bytes each. Evaluation results have one in 12 bytes.
    static let yamlValuesMax = 500_000
    /// libyaml's time for each token grows with the depth. Cards nest 7 deep.
    static let yamlDepthMax = 100
    /// So many items of a card's list become tags, if they are no longer than this.
    static let cardItemsMax = 1_000
    static let cardValueBytesMax = 1_024
    /// The read limit for a GGUF header.
    static let peekedBytesMax: UInt64 = 256 << 10
    /// The models on one page of the Hub's list.
    static let modelsPageMax = 1_000
    /// The same if the page names their files, for which each model is opened.
    static let fullModelsPageMax = 20
}
