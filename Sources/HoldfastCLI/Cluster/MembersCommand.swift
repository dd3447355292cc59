internal import ArgumentParser
internal import Holdfast

/// `ID=HOST:PORT`, as the verbs that add a node take it.
struct MemberArgument: ExpressibleByArgument {
    let id: UInt64
    let endpoint: String

    init?(argument: String) {
        let pair = argument.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        guard pair.count == 2, let id = UInt64(pair[0]), id > 0 else { return nil }
        self.id = id
        endpoint = String(pair[1])
    }

    /// The address as `HOST:PORT`. Refuses what is no address.
    func address() throws(Failure) -> String { try Endpoint.check(endpoint, portZero: false) }
}

/// The document of `cluster members --json` and of every verb that changes them.
struct MembersDocument: Encodable {
    struct Member: Encodable {
        var id: UInt64
        var endpoint: String
        var role: String
    }

    var changing: Bool
    var members: [Member]
    var nextID: UInt64
    var removed: [UInt64]
    /// Left out if there are none.
    var spares: [UInt64]?

    init(_ members: ClusterMembers) {
        changing = members.isChanging
        self.members = members.members.map { Member(id: $0.id, endpoint: $0.endpoint, role: $0.role.rawValue) }
        nextID = members.nextID
        removed = members.removed
        spares = members.spares.isEmpty ? nil : members.spares
    }
}

extension GlobalOptions {
    /// Prints the members after a verb: the document, or one sentence.
    func show(_ members: ClusterMembers, _ sentence: String) {
        if json { StandardOutput.json(MembersDocument(members)) } else { StandardOutput.line(sentence) }
    }
}

/// `cluster members`.
struct MembersVerb: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "members",
        abstract: "List the nodes, and show which of them vote.",
        discussion: "Example:\n  holdfast cluster members --endpoint 127.0.0.1:7001")

    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        let members = try await global.withStore { store in try await store.members() }
        if global.json {
            StandardOutput.json(MembersDocument(members))
            return
        }
        var table = Table([("NODE", .right), ("ENDPOINT", .left), ("ROLE", .left)])
        for member in members.members {
            table.add(["\(member.id)", StatusTable.address(member.endpoint), member.role.rawValue])
        }
        for line in table.lines { StandardOutput.line(line) }
        if !members.spares.isEmpty { StandardOutput.line(Self.sentence(ofSpares: members.spares)) }
        if members.isChanging { StandardOutput.line("A change of the voters is under way.") }
        if !members.removed.isEmpty {
            let used = members.removed.map { "\($0)" }.joined(separator: ", ")
            StandardOutput.line("Removed: \(used). The next free ID is \(members.nextID).")
        }
    }

    /// Names the spares of a cluster.
    static func sentence(ofSpares spares: [UInt64]) -> String {
        let names = spares.map { "\($0)" }.joined(separator: ", ")
        return spares.isEmpty
            ? "There is no spare." : spares.count == 1 ? "Node \(names) is a spare." : "Nodes \(names) are spares."
    }
}

/// `cluster add-learner ID=HOST:PORT`.
struct AddLearnerVerb: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "add-learner",
        abstract: "Add a node that replicates all data but does not vote.",
        discussion: """
            Format the node first, with an ID that the cluster has never used. You can start it before or after \
            this command. It stays a learner until you promote it.

            Example:
              holdfast node format --data ./n4 --join 127.0.0.1 --listen 127.0.0.1:7004
              holdfast cluster add-learner 4=127.0.0.1:7004
            """)

    @Argument(help: ArgumentHelp("The node and where it listens.", valueName: "id=host:port"))
    var member: MemberArgument
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        let address = try member.address()
        let members = try await global.withStore { store in
            try await store.addLearner(member.id, endpoint: address)
        }
        global.show(members, "Node \(member.id) at \(address) is a member now.")
    }
}

/// `cluster promote ID`.
struct PromoteVerb: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "promote",
        abstract: "Make a learner a voter.",
        discussion: """
            The command waits until the learner holds everything. At the timeout, it says what is missing and \
            ends with status 2. Repeat it to wait longer.

            Example:
              holdfast cluster promote 4 --timeout 600
            """)

    @Argument(help: "The ID of the learner.")
    var node: UInt64
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        let members = try await global.withStore { store in try await store.promote(node) }
        global.show(members, "Node \(node) is a voter now.")
    }
}

/// `cluster remove ID`.
struct RemoveVerb: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove",
        abstract: "Remove a node from the cluster permanently.",
        discussion: """
            The node stops, and its ID is never used again. The cluster refuses unless a majority of the \
            remaining voters answers and holds every model.

            Example:
              holdfast cluster remove 4
            """)

    @Argument(help: "The ID of the member.")
    var node: UInt64
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        let members = try await global.withStore { store in try await store.removeMember(node) }
        global.show(members, "Node \(node) was removed.")
        await global.adviseOnDisk(of: node)
    }
}

/// `cluster replace OLD NEW=HOST:PORT`.
struct ReplaceVerb: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "replace",
        abstract: "Put a new node in the place of a member.",
        discussion: """
            The command adds the new node, waits until it holds everything, and exchanges the two in one step. \
            At the timeout, it says what is missing and ends with status 2. Repeat it to wait longer.

            The new node must be formatted and running. A node with an empty directory can do all this by \
            itself:
              holdfast serve --data DIR --join HOST --replace ID --join-token TOKEN

            Example:
              holdfast cluster replace 2 4=127.0.0.1:7004 --timeout 3600
            """)

    @Argument(help: "The ID of the member that leaves.")
    var old: UInt64
    @Argument(help: ArgumentHelp("The new node, and where it listens.", valueName: "id=host:port"))
    var new: MemberArgument
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        let address = try new.address()
        let (wasRemoved, members) = try await global.withStore { store in
            let wasRemoved = try await store.members().removed.contains(old)
            return (wasRemoved, try await store.replaceMember(old, with: new.id, endpoint: address))
        }
        global.show(
            members,
            wasRemoved
                ? "Nothing has changed. Node \(old) was already removed, and node \(new.id) already votes."
                : "Node \(new.id) has taken the place of node \(old).")
        await global.adviseOnDisk(of: old)
    }
}

extension GlobalOptions {
    /// A node that does not answer leaves without comparing its cache with the bucket.
    fileprivate func adviseOnDisk(of removed: UInt64) async {
        var options = self
        (options.json, options.timeout) = (true, 2)
        // The change is done, so a failure here must not fail the command. The only address may be the removed node's.
        guard !json, (try? await options.withStore { store in try await store.bucketStatus() }) != nil else { return }
        StandardError.text(
            """
            The disk of node \(removed) may still have the last copy of a damaged object. Before you erase it:
              holdfast bucket check --all
            """)
    }
}
