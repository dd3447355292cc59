internal import ReplicaCore

/// Commands that also read, before they enter the log. They wait here while too many others are under way, and their
/// callers take turns.
///
/// Every node carries out these reads before it applies anything else. It keeps their answers until everything that was
/// committed with them is applied. Without a limit, a client that sends thousands of such commands would delay all
/// writes, and fill the memory of every node.
struct ReadingCommands {
    struct Waiting: Sendable {
        var envelope: [UInt8]
        /// How much this command counts; see `Command.readingWeight`.
        var weight: Int
        /// Whether it changes something; see `Engine.Input.command`.
        var isWrite: Bool
        /// The caller of the command, and where its answer goes.
        var caller: Reply
        var reply: Reply
    }

    /// The most weight that may be under way: 64 answers of one MiB each, or one command that reads ranges. A plain write waits for at most
    /// one of these.
    static let weightMax = 64
    /// How many waiting commands are checked to find one whose caller takes its answers.
    private static let looksMax = 64

    private var queue = FairQueue<ObjectIdentifier?, Waiting>()
    private var weight = 0

    var isEmpty: Bool { queue.count == 0 }

    mutating func append(_ command: Waiting) { queue.append(command, of: command.caller.owner) }

    /// Takes the next command that may enter the log. Give its weight back when it is answered. Commands wait longer if
    /// their caller does not take its answers.
    mutating func next() -> Waiting? {
        for _ in 0..<min(queue.count, Self.looksMax) where weight < Self.weightMax {
            guard let next = queue.next() else { return nil }
            if next.caller.takesAnswer {
                weight += next.weight
                return next
            }
            append(next)
        }
        return nil
    }

    mutating func giveBack(_ weight: Int) { self.weight -= weight }

    /// Removes and returns all commands that wait.
    mutating func removeAll() -> [Waiting] {
        var all: [Waiting] = []
        while let next = queue.next() { all.append(next) }
        return all
    }
}

extension Command {
    /// How much the command counts among those that read; 0 if it only writes.
    var readingWeight: Int {
        switch self {
        case .delete(.key): return 0
        case .delete, .uploadReserve, .uploadAdd(_, _, _, _?): return ReadingCommands.weightMax
        case .transaction(let transaction):
            var weight = transaction.compares.count > 64 ? ReadingCommands.weightMax : 0
            for operation in transaction.then + transaction.otherwise {
                switch operation {
                case .put, .delete(.key): continue
                case .range(let query):
                    guard case .key = query.keys, query.order == .ascending else { return ReadingCommands.weightMax }
                    weight = max(weight, 1)
                case .delete: return ReadingCommands.weightMax
                }
            }
            return weight
        default: return 0
        }
    }
}
