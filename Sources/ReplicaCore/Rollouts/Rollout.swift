internal import Primitives

/// The last rollout of an alias: the value of the system key `rollout/NAME@ALIAS` (`Docs/Design/Rollouts.md`).
///
/// Invariants, while it is active:
/// 1. The alias names `from`, and its prepared move names `to`. Neither version can be deleted.
/// 2. A follower takes `to` if its place is at most `reach`.
/// 3. The alias moves only from `running`, and `undoing` never leads back there.
package struct Rollout: Sendable, Hashable {
    package enum State: UInt8, Sendable, Hashable {
        case preparing = 1
        case running = 2
        case undoing = 3
        case done = 4
        case undone = 5
        /// Somebody has set or deleted the alias.
        case superseded = 6

        package var isActive: Bool { self == .preparing || self == .running || self == .undoing }
    }

    package struct Options: Sendable, Hashable {
        /// The size of a wave: so many followers, or so many percent of them.
        package var atOnce: UInt64
        package var isPercent: Bool
        package var soakMilliseconds: UInt64
        /// How long a step may take, besides its soak.
        package var deadlineMilliseconds: UInt64

        package init(atOnce: UInt64, isPercent: Bool, soakMilliseconds: UInt64, deadlineMilliseconds: UInt64) {
            (self.atOnce, self.isPercent) = (atOnce, isPercent)
            (self.soakMilliseconds, self.deadlineMilliseconds) = (soakMilliseconds, deadlineMilliseconds)
        }
    }

    /// The part that the leader changes.
    package struct Progress: Sendable, Hashable {
        package var state: State
        /// Nil admits nobody.
        package var reach: UInt64?
        /// How many followers were seen within `reach`. So many must be healthy.
        package var admitted: UInt64 = 0
        /// Why it is undone or superseded.
        package var reason = ""

        package func admits(_ place: UInt64) -> Bool { reach.map { place <= $0 } ?? false }

        /// The same, being undone for this reason.
        func undoing(because reason: String) -> Progress {
            let short = String(decoding: reason.utf8.prefix(Rollout.reasonBytesMax - 4), as: UTF8.self)
            return Progress(state: .undoing, reach: reach, admitted: admitted, reason: short)
        }
    }

    static let allKeys: Bytes = Array("rollout/".utf8)[...]
    static let reasonBytesMax = 1_024
    static let oldSuffix = "-next"
    /// The longest soak and deadline: 30 days.
    static let millisecondsMax: UInt64 = 30 * 86_400_000

    package var name: String
    package var alias: String
    package var from: String
    package var to: String
    /// The revision of its start.
    package var id: UInt64
    var starter: Sender.Who
    package var options: Options
    package var progress = Progress(state: .preparing)
    /// Whether the rollout raises `rollout-failed`. An abort or a move of the alias clears that.
    package var isAlarming = false
    /// The revision and the time of its last change.
    package var revision: UInt64 = 0
    package var time: UInt64 = 0

    /// A rollout that began before its model's migration has no prepared move. It keeps `to` in this alias.
    func oldNext(in table: RefTable) -> String? { id < table.since ?? .max ? alias + Self.oldSuffix : nil }

    package static func key(_ name: String, _ alias: String) -> Bytes { allKeys + "\(name)@\(alias)".utf8 }

    /// The model of a key; nil for other keys.
    static func model(in key: Bytes) -> String? {
        guard key.starts(with: allKeys) else { return nil }
        let name = String(decoding: key.dropFirst(allKeys.count).prefix { $0 != UInt8(ascii: "@") }, as: UTF8.self)
        return Names.isModel(name) ? name : nil
    }

    /// The rollouts under these keys; by default all.
    package static func list<Rows: RowReader & ~Copyable>(
        _ keys: KeySelector? = nil, at point: ReadPoint, rows: borrowing Rows
    ) throws(RowError) -> [Rollout] {
        let query = RangeQuery(keys ?? .prefix(allKeys), space: .system)
        let page = try ErasedRows.with(rows) { rows throws(RowError) in
            try History.read(query, at: point, bytesMax: .max, rows: rows)
        }
        var found: [Rollout] = []
        do throws(DecodeError) {
            for kv in page.kvs { found.append(try Rollout(decoding: kv.value)) }
        } catch {
            throw .corrupted("a rollout", error)
        }
        return found
    }

    /// Why an active rollout may reach nobody any more, if so. The history that it has seen may be lost, or a site of an
    /// older release may have moved the alias.
    package func staleness<Rows: RowReader & ~Copyable>(at point: ReadPoint, rows: borrowing Rows) throws(RowError)
        -> String?
    {
        if try Leaps.isDue(rows: rows) || Leaps.isFar(point.revision, above: id) {
            return "The cluster has had a forced promotion, a recovery or a restore."
        }
        let table = try ModelReader.refs(of: name, at: point.revision, rows: rows)
        let next = if let old = oldNext(in: table) { table[old]?.version } else { table.prepared[alias] }
        return table[alias]?.version == from && next == to ? nil : "An alias has moved meanwhile."
    }
}

/// A command about the rollout of one alias. It needs `FeatureVersion.fifth`.
package struct RolloutCommand: Sendable, Hashable {
    package enum Step: Sendable, Hashable {
        case start(version: String, Rollout.Options)
        case abort
        /// The leader's decision about the record that was last changed at this revision.
        case advance(from: UInt64, to: Rollout.Progress)
    }

    package var name: String
    package var alias: String
    package var step: Step

    package init(name: String, alias: String, _ step: Step) { (self.name, self.alias, self.step) = (name, alias, step) }

    var isOfLeader: Bool { if case .advance = step { true } else { false } }

    /// Why this command can never be applied, if so.
    var refusal: Refusal? {
        guard alias != RefTable.latest else {
            return Refusal(.invalidArgument, "Every push moves 'latest'. Roll out an alias of your own, such as prod.")
        }
        guard case .start(let version, let options) = step else {
            return Command.alias(AliasChange(name: name, alias: alias, .rollBack)).refusal
        }
        if let refusal = Command.alias(AliasChange(name: name, alias: alias, .set(version))).refusal { return refusal }
        let flaw: String? =
            if !(1...(options.isPercent ? 100 : 1_000_000)).contains(options.atOnce) {
                "A wave has 1 to 1000000 followers, or 1% to 100% of them."
            } else if max(options.soakMilliseconds, options.deadlineMilliseconds) > Rollout.millisecondsMax {
                "The soak and the deadline last 30 days at most."
            } else if options.deadlineMilliseconds == 0 {
                "The deadline must be above 0."
            } else {
                nil
            }
        return flaw.map { Refusal(.invalidArgument, $0) }
    }
}
