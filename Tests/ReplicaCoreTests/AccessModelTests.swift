import TestSupport
import Testing

@testable import ReplicaCore

/// Compares decisions with a model that knows nothing of prefixes and ranges: it tries every name of a small world.
@Suite struct AccessModelTests {
    /// One verb on some names. `patterns` has a bit for each of `World.patterns` that matches all of these names.
    private typealias Need = (verb: Verb, patterns: Int)

    private struct World {
        static let patterns = ["*", "a*", "b*", "aa*", "ab*", "ba*", "a", "b", "ab", "ba"]
        static let models = ["a", "b", "c", "aa", "ab", "ba", "a/b", "abc"]
        /// All keys of up to two bytes, and of up to three.
        static let bounds = grown(grown([[]]))
        static let keys = grown(bounds).map { (key: $0, patterns: matching($0)) }

        var random: SeededRandom

        static func grown(_ keys: [Bytes]) -> [Bytes] {
            let letters: [UInt8] = [0, 0x61, 0x62, 0x63, 0xFF]
            return [[]] + keys.flatMap { key in letters.map { key + [$0] } }
        }

        static func matching(_ name: Bytes) -> Int {
            patterns.enumerated().reduce(0) { bits, each in
                let text = each.element.asBytes
                let matches = text.last == UInt8(ascii: "*") ? name.starts(with: text.dropLast()) : name == text
                return matches ? bits | 1 << each.offset : bits
            }
        }

        mutating func one<Item>(of items: [Item]) -> Item { items[random.below(items.count)] }
        mutating func key() -> Bytes { Self.bounds[1 + random.below(Self.bounds.count - 1)] }

        /// Some keys, and the patterns that match all of them.
        mutating func selector() -> (keys: KeySelector, patterns: Int) {
            let (from, below, key) = (one(of: Self.bounds), one(of: Self.bounds), key())
            let keys: KeySelector = one(of: [.key(key), .prefix(from), .from(from), .range(from: from, below: below)])
            let meant = Self.keys.filter { keys.contains($0.key) }
            return meant.isEmpty ? selector() : (keys, meant.reduce(-1) { $0 & $1.patterns })
        }

        mutating func operation() -> (Operation, Need) {
            let (key, (keys, patterns)) = (key(), selector())
            switch random.below(3) {
            case 0: return (.put(key: key, value: [], lease: 0), (.put, Self.matching(key)))
            case 1: return (.delete(keys), (.del, patterns))
            default: return (.range(RangeQuery(keys, countOnly: random.chance(1, in: 2))), (.get, patterns))
            }
        }

        mutating func command() -> (Command, [Need]) {
            let (key, name) = (key(), one(of: Self.models))
            let model = Self.matching(name.asBytes)
            switch random.below(9) {
            case 0: return (.put(key: key, value: [], lease: 0), [(.put, Self.matching(key))])
            case 1:
                let (keys, patterns) = selector()
                return (.delete(keys), [(.del, patterns)])
            case 2: return (.uploadBegin(random.identifier(), name: name, version: nil), [(.push, model)])
            case 3: return (.alias(AliasChange(name: name, alias: "prod", .rollBack)), [(.alias, model)])
            case 4: return (.deletion(Deletion(name, ["1"], to: .freed)), [(.deleteNow, model)])
            case 5:
                return (
                    .deletion(Deletion(name, ["1"], to: .deleted, isForced: true)), [(.delete, model), (.alias, model)]
                )
            default:
                let (then, otherwise) = (operation(), operation())
                let asked = Transaction(
                    compares: [Compare(key: key, .equal, .version(0))], then: [then.0], otherwise: [otherwise.0])
                return (.transaction(asked), [(.get, Self.matching(key)), then.1, otherwise.1])
            }
        }

        mutating func request() -> (access: Access, needs: [Need]) {
            switch random.below(8) {
            case 0..<4:
                let (keys, patterns) = selector()
                return (.reading(keys, in: .user), [(.get, patterns)])
            case 4:
                let name = one(of: Self.models)
                return (.reading(.prefix(ModelLog.keys(of: name)), in: .system), [(.pull, Self.matching(name.asBytes))])
            case 5:
                let verb = one(of: Verb.allCases.filter { $0.subject == .cluster })
                return (.cluster(verb), [(verb, -1)])
            default:
                let (command, needs) = command()
                return (command.access, needs)
            }
        }

        mutating func patterns(_ count: Int) throws -> (list: [NamePattern], bits: Int) {
            let places = (0..<count).map { _ in random.below(Self.patterns.count) }
            return (try places.map { try NamePattern(Self.patterns[$0]) }, places.reduce(0) { $0 | 1 << $1 })
        }

        mutating func holder(_ name: String, verbs all: [Verb] = Verb.allCases) throws -> Holder {
            var holder = Holder(role: RoleRecord(name: name, grants: []), token: try .test(name, role: name))
            for _ in 0...random.below(2) {
                let verbs = all.filter { _ in random.chance(2, in: 3) }
                let (models, keys) = (try patterns(1 + random.below(2)), try patterns(1 + random.below(3)))
                holder.role.grants.append(GrantRecord(verbs, models: models.list, keys: keys.list))
                for verb in verbs {
                    holder.granted[Int(verb.rawValue)] |=
                        verb.subject == .keys ? keys.bits : verb.subject == .models ? models.bits : -1
                }
            }
            let (models, keys) = (try patterns(random.below(3)), try patterns(random.below(3)))
            guard random.chance(1, in: 2), models.bits | keys.bits != 0 else { return holder }
            (holder.token.models, holder.token.keys) = (models.list, keys.list)
            for verb in Verb.allCases where ![.status, .metrics, .access].contains(verb) {
                holder.limits[Int(verb.rawValue)] =
                    verb.subject == .keys ? keys.bits : verb.subject == .models ? models.bits : 0
            }
            return holder
        }
    }

    /// A token with its role, and for each verb the patterns of both.
    private struct Holder {
        var role: RoleRecord
        var token: TokenRecord
        var granted = [Int](repeating: 0, count: 32)
        var limits = [Int](repeating: -1, count: 32)

        func meets(_ need: Need) -> Bool {
            let verb = Int(need.verb.rawValue)
            return granted[verb] & need.patterns != 0 && limits[verb] & need.patterns != 0
        }
    }

    private let seed = UInt64.random(in: 0...(.max))

    @Test func `two million decisions equal those of the naive model`() throws {
        var world = World(random: SeededRandom(seed: seed))
        let requests = (0..<1_000).map { _ in world.request() }
        var (table, allowed) = (AccessTable(), 0)
        for _ in 0..<2_000 {
            let holder = try world.holder("r")
            table.take(.token(holder.token.id, holder.token))
            table.take(.role("r", holder.role))
            let rights = table.rights(of: .token(holder.token.id), at: 0)
            for (access, needs) in requests {
                let expected = holder.meets(needs[0]) && (needs.count == 1 || needs.allSatisfy(holder.meets))
                if expected { allowed += 1 }
                guard rights.allows(access) != expected else { continue }
                Issue.record("seed \(seed): \(access) should be \(expected) for \(holder.role), \(holder.token)")
                return
            }
        }
        #expect((200_000..<1_800_000).contains(allowed))
    }

    @Test func `rights cover others exactly if they allow all that the others allow (MinIO CVE-2025-62506)`() throws {
        var world = World(random: SeededRandom(seed: seed))
        let verbs: [Verb] = [.get, .pull, .audit]
        let needs: [Need] = Set(World.keys.map(\.patterns)).flatMap { names in verbs.map { ($0, names) } }
        let holders = try (0..<150).map { _ in try world.holder("r", verbs: verbs) }.map { holder in
            (
                rights: Rights(holder.token, role: holder.role),
                met: Set(needs.indices.filter { holder.meets(needs[$0]) })
            )
        }
        for giver in holders {
            let wrong = holders.first { giver.rights.covers($0.rights) != $0.met.isSubset(of: giver.met) }
            try #require(wrong == nil, "seed \(seed): \(giver.rights)")
        }
    }

    @Test
    func `apply touches only keys that were checked (Redis CVE-2023-41053, etcd CVE-2026-33343 and CVE-2026-44283)`()
        throws
    {
        var world = World(random: SeededRandom(seed: seed))
        let commands = (0..<150).map { _ in world.command() }
        var touched = 0
        for _ in 0..<40 {
            let holder = try world.holder("r", verbs: Verb.allCases.filter { $0 != .snapshot })
            var empty = try TestReplica()
            try empty.run(.access(.setRole(holder.role)))
            try empty.run(.access(.create(holder.token)))
            var full = empty
            try full.apply(
                World.bounds.dropFirst().map { Envelope(time: 1, command: .put(key: $0, value: [1], lease: 0)) })
            let start = full.point.revision
            for _ in 0..<30 {
                let (command, needs) = world.one(of: commands)
                let outcome = try full.run(command, as: holder.token)
                let isDenied = outcome.refusal?.code == .permissionDenied
                try #require(isDenied != needs.allSatisfy(holder.meets), "seed \(seed): \(command)")
                // The words of a refusal do not depend on what exists (MinIO CVE-2024-36107).
                if isDenied { try #require(try empty.run(command, as: holder.token) == outcome, "seed \(seed)") }
                for case .range(let read) in outcome.transaction?.results ?? [] {
                    #expect(read.kvs.allSatisfy { holder.meets((.get, World.matching($0.key))) }, "seed \(seed)")
                }
            }
            for event in try full.events(after: start) {
                touched += 1
                #expect(holder.meets((event.kind == .put ? .put : .del, World.matching(event.kv.key))), "seed \(seed)")
            }
        }
        #expect(touched > 0)
    }
}
