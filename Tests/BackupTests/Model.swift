/// A program that uses the repository.
enum Role: Int, CaseIterable, Sendable {
    case backupP, backupQ, sweep, secondSweep, forget, restore
    /// An attempt of the interrupted run to upload its object. It arrives at any time.
    case lateUpload
}

/// What must hold in every order.
enum Rule: Sendable {
    case listedBackupIsWhole, reportedBackupStays, restoreFindsEverything, sweepsLeaveWhatIsNeeded
}

/// The repository and its users as numbers. Each step makes the requests that `Repository` makes there.
///
/// At the start, the old backup holds the chunk A, and an interrupted run has left the chunk B. The backups P and Q need
/// both. A sweep takes every unfinished run for dead. `forget` and `restore` mean the old backup.
///
/// A step is a listing together with the documents that are read after it, one write, or one deletion. A crash needs no
/// step: a program that has crashed is one that never gets another turn, and all rules are checked in every state.
///
/// Sets are bits. The runs are 0 (old), 1 (interrupted), 2 and 3 (P), 4 and 5 (Q), and 6 (the restore). The object that
/// run R uploads is bit 3R for A, 3R + 1 for B, and 3R + 2 for its table of contents.
struct Model: Sendable {
    /// Steps that are removed or changed.
    struct Flaws: OptionSet, Sendable {
        let rawValue: Int

        static let claimAfterUploads = Flaws(rawValue: 1 << 0)
        static let noRecordsAfterClaim = Flaws(rawValue: 1 << 1)
        static let noListingAfterClaim = Flaws(rawValue: 1 << 2)
        static let listingBeforeRecords = Flaws(rawValue: 1 << 3)
        static let noListingAfterUploads = Flaws(rawValue: 1 << 4)
        static let manifestBeforeUploads = Flaws(rawValue: 1 << 5)
        static let noLastLook = Flaws(rawValue: 1 << 6)
        static let noRecord = Flaws(rawValue: 1 << 7)
        static let noSecondReading = Flaws(rawValue: 1 << 8)
        static let recordRemovedEarly = Flaws(rawValue: 1 << 9)
        static let endsRunsUnseen = Flaws(rawValue: 1 << 10)
        static let removesEveryRecord = Flaws(rawValue: 1 << 11)
        static let claimsBeforeManifests = Flaws(rawValue: 1 << 12)
        static let namesUsedAgain = Flaws(rawValue: 1 << 13)
        static let attemptsShareAName = Flaws(rawValue: 1 << 14)
        static let countsWithoutClaim = Flaws(rawValue: 1 << 15)
        static let forgetsClaimFirst = Flaws(rawValue: 1 << 16)
        static let restoreWithoutClaim = Flaws(rawValue: 1 << 17)
        static let restoreWithoutCheck = Flaws(rawValue: 1 << 18)
    }

    /// What one program remembers. It clears what it has used, so that equal futures are one state.
    struct Program: Sendable {
        static let ended = 31

        var place = ended
        var starts = 0
        var objects = 0
        var runs = 0
        /// What it is still to write or delete.
        var left = 0
        /// Whether a backup has found no other one, and so counts as full.
        var isFirst = false
    }

    /// The record of a sweep. It exists unless it is empty.
    struct Record: Sendable {
        var objects = 0
        var runs = 0

        var exists: Bool { objects | runs != 0 }
    }

    static let restoreRun = 6
    /// The object of the interrupted run, and the second attempt to upload it.
    static let leftover = 1 << 4
    static let secondAttempt = 1 << 18
    /// All objects with the bytes of A. Those of B are one bit higher.
    private static let copiesOfA = 0b001_001_001_001_001_001

    let flaws: Flaws
    private(set) var objects = 0b101 | leftover
    private(set) var claims = 0b11
    private(set) var manifests = 0b1
    private var records = (Record(), Record())
    /// What each run needs.
    private var needs = [0b101, leftover, 0, 0, 0, 0, 0b101]
    /// The backups that were reported as done, and that nobody has begun to forget.
    private var promised = 0b1
    private var programs = [Program](repeating: Program(), count: Role.allCases.count)
    /// False once the real code may differ: it chooses among equal copies by their random names.
    private(set) var isExact = true

    init(_ roles: [Role], _ flaws: Flaws = []) {
        self.flaws = flaws
        for role in roles { programs[role.rawValue].place = 0 }
    }

    func hasEnded(_ role: Role) -> Bool { programs[role.rawValue].place == Program.ended }

    /// Takes the next step of a program, and returns its requests.
    @discardableResult
    mutating func step(_ role: Role) -> [String] {
        var own = programs[role.rawValue]
        defer { programs[role.rawValue] = own.place == Program.ended ? Program() : own }
        // A place that makes no request is no step.
        var requests: [String] = []
        while requests.isEmpty, own.place != Program.ended {
            own.place += 1
            switch role {
            case .backupP: requests = backUp(&own, firstRun: 2)
            case .backupQ: requests = backUp(&own, firstRun: 4)
            case .sweep: requests = sweep(&own, isSecond: false)
            case .secondSweep: requests = sweep(&own, isSecond: true)
            case .forget: requests = forget(&own)
            case .restore: requests = restore(&own)
            case .lateUpload:
                objects |= has(.attemptsShareAName) ? Self.leftover : Self.secondAttempt
                (own.place, requests) = (Program.ended, ["put objects"])
            }
        }
        return requests
    }

    // MARK: Rules

    /// The first of the rules 1 to 3 that this state breaks.
    var brokenRule: Rule? {
        let (present, listed) = (Self.names(objects), has(.countsWithoutClaim) ? manifests : manifests & claims)
        if needed(by: listed) & ~present != 0 || listed & ~claims != 0 { return .listedBackupIsWhole }
        if promised & ~listed != 0 { return .reportedBackupStays }
        let isProtected = claims >> Self.restoreRun == 1 || has(.restoreWithoutClaim)
        let isReading = programs[Role.restore.rawValue].place == 5
        return isReading && isProtected && needs[0] & ~present != 0 ? .restoreFindsEverything : nil
    }

    /// Rule 4: if everything crashes now, two sweeps leave exactly what the listed backups need.
    var isCleanedByTwoSweeps: Bool {
        var model = self
        // These sweeps have records of their own, so the records of the crashed ones must stay.
        for _ in 0..<2 {
            var own = Program(place: 0)
            while own.place != Program.ended {
                own.place += 1
                _ = model.sweep(&own, isSecond: nil)
            }
        }
        let listed = manifests & claims
        return model.manifests == listed && model.claims == listed && Self.names(model.objects) == needed(by: listed)
    }

    /// Stands for the store. Two of a million states are equal by chance once in 40 million searches.
    var storeFingerprint: Int {
        var sum = Self.mix(0, objects | claims << 20 | manifests << 30)
        sum = Self.mix(sum, records.0.objects | records.0.runs << 20 | records.1.objects << 30 | records.1.runs << 50)
        return Self.mix(Self.mix(sum, needs[2] | needs[3] << 20), needs[4] | needs[5] << 20)
    }

    /// Stands for the whole state.
    var fingerprint: Int {
        var (sum, place) = (Self.mix(storeFingerprint, promised), 0)
        while place < programs.count {
            let own = programs[place]
            let stage = own.place | own.starts << 5 | (own.isFirst ? 1 << 7 : 0)
            sum = Self.mix(sum, stage | own.runs << 8 | own.objects << 20 | own.left << 40)
            place += 1
        }
        return sum
    }

    // MARK: Programs

    private mutating func backUp(_ own: inout Program, firstRun: Int) -> [String] {
        let run = firstRun + own.starts
        var reused: Int { needs[run] & ~own.left }
        // The model ends a backup after its second start, as a crash would.
        func startAgain(releases: Bool) {
            let place = own.starts == 0 ? 0 : Program.ended
            own = Program(place: place, starts: 1, runs: releases ? 1 << run : 0, isFirst: own.isFirst)
        }
        switch own.place {
        case 1:
            own.objects = doomed
            if own.starts == 0, flaws.isEmpty { own.isFirst = manifests & claims == 0 }
            return (own.starts == 0 ? ["list backups", "list needs"] : []) + ["list deleting"]
        case 2:
            choose(for: run, among: Self.names(objects) & ~own.objects, &own)
            return ["list objects"]
        case 3 where !has(.claimAfterUploads), 10 where has(.claimAfterUploads):
            claims |= 1 << run
            return ["put needs"]
        case 4 where own.runs != 0:
            (claims, own.runs) = (claims & ~own.runs, 0)
            return ["delete needs"]
        case has(.listingBeforeRecords) ? 6 : 5 where !has(.noRecordsAfterClaim):
            own.objects |= doomed & reused != 0 ? 1 : 0
            if own.place == 6, own.objects != 0 { startAgain(releases: true) }
            return ["list deleting"]
        case has(.listingBeforeRecords) ? 5 : 6:
            let lists = !has(.noListingAfterClaim)
            own.objects |= lists && reused & ~Self.names(objects) != 0 ? 1 : 0
            if own.place == 6, own.objects != 0 { startAgain(releases: true) }
            return lists ? ["list objects"] : []
        case has(.manifestBeforeUploads) ? 7 : 11:
            manifests |= 1 << run
            return ["put backups"]
        case 8 where own.left != 0:
            objects |= Self.take(&own)
            return ["put objects"]
        case 9 where !has(.noListingAfterUploads):
            if needs[run] & ~Self.names(objects) != 0 { startAgain(releases: true) }
            return ["list objects"]
        case 10 where own.isFirst:
            own.isFirst = needed(by: manifests & claims & ~(0b11 << firstRun)) & needs[run] == 0
            return ["list backups", "list needs"]
        case 12 where !has(.noLastLook):
            if (records.0.runs | records.1.runs) & 1 << run != 0 { startAgain(releases: false) }
            return ["list deleting"]
        case 13:
            guard has(.noLastLook) || claims & 1 << run != 0 else {
                startAgain(releases: false)
                return ["list needs"]
            }
            (promised, own.place) = (promised | 1 << run, Program.ended)
            return has(.noLastLook) ? [] : ["list needs"]
        default: return []
        }
    }

    private mutating func choose(for run: Int, among usable: Int, _ own: inout Program) {
        (needs[run], own.objects) = (0, 0)
        for chunk in 0..<2 {
            let copies = usable & Self.copiesOfA << chunk
            if copies.nonzeroBitCount > 1 { isExact = false }
            let new = 1 << (3 * (has(.namesUsedAgain) ? chunk : run) + chunk)
            needs[run] |= copies == 0 ? new : copies & -copies
            own.left |= copies == 0 ? new : 0
        }
        // The table of contents has the same bytes as that of the first start if it names the same objects.
        let (earlier, table) = (4 << (3 * run - 3), 4 << (3 * run))
        let isSame = own.starts == 1 && needs[run - 1] == needs[run] | earlier
        if isSame, usable & earlier != 0 { return needs[run] |= earlier }
        if isSame, objects & earlier != 0 { isExact = false }
        (needs[run], own.left) = (needs[run] | table, own.left | table)
    }

    /// - Parameter isSecond: which record is its own; nil for a sweep that runs alone.
    private mutating func sweep(_ own: inout Program, isSecond: Bool?) -> [String] {
        switch own.place {
        case 1:
            own.objects = objects
            return ["list objects"]
        case 2:
            own.runs = claims
            return ["list needs"]
        case 3:
            var needed = needed(by: own.runs & claims & manifests)
            // A backup whose own copy is not listed keeps the other copies.
            for chunk in 0..<2 where needed & ~Self.names(own.objects) & Self.copiesOfA << chunk != 0 {
                needed |= Self.copiesOfA << chunk
            }
            (own.objects, own.runs) = (own.objects & ~Self.attempts(needed), own.runs & claims & ~manifests)
            if own.objects | own.runs == 0 { own.place = 10 }
            return ["list backups"]
        case 4 where !has(.noRecord):
            write(Record(objects: own.objects, runs: own.runs), isSecond: isSecond)
            return ["put deleting"]
        case 5:
            (own.left, own.runs) = (own.runs & ~(has(.endsRunsUnseen) ? 0 : manifests), 0)
            return has(.endsRunsUnseen) ? [] : ["list backups"]
        case 6 where own.left != 0:
            claims &= ~Self.take(&own)
            return ["delete needs"]
        case 7:
            (own.left, own.objects) = (
                own.objects & ~(has(.noSecondReading) ? 0 : Self.attempts(needed(by: claims))), 0
            )
            return has(.noSecondReading) ? [] : ["list needs"]
        case has(.recordRemovedEarly) ? 8 : 10 where !has(.noRecord):
            write(Record(), isSecond: isSecond)
            return ["delete deleting"]
        case 9 where own.left != 0:
            objects &= ~Self.take(&own)
            return ["delete objects"]
        case 11...: return removeLeftovers(&own)
        default: return []
        }
    }

    private mutating func removeLeftovers(_ own: inout Program) -> [String] {
        let isTurned = has(.claimsBeforeManifests)
        switch own.place {
        case 11:
            own.runs = isTurned ? claims : manifests
            return [isTurned ? "list needs" : "list backups"]
        case 12:
            (own.left, own.runs) = (isTurned ? manifests & ~own.runs : own.runs & ~claims, 0)
            return [isTurned ? "list backups" : "list needs"]
        case 13 where own.left != 0:
            manifests &= ~Self.take(&own)
            return ["delete backups"]
        case 14:
            // Only the record of the other sweep can be there.
            let other = records.0.exists ? records.0 : records.1
            (own.objects, own.runs, own.left) = (other.objects, other.runs, records.0.exists ? 1 : 2)
            if !other.exists { own.place = Program.ended }
            return ["list deleting"]
        case 15:
            own.objects = own.objects & objects != 0 ? 1 : 0
            return ["list objects"]
        case 16:
            if own.objects | own.runs & claims != 0, !has(.removesEveryRecord) { own.place = Program.ended }
            (own.objects, own.runs) = (0, 0)
            return ["list needs"]
        case 17:
            write(Record(), isSecond: own.left == 2)
            own.place = Program.ended
            return ["delete deleting"]
        default: return []
        }
    }

    private mutating func forget(_ own: inout Program) -> [String] {
        let isManifest = (own.place == 1) != has(.forgetsClaimFirst)
        promised &= ~1
        if isManifest { manifests &= ~1 } else { claims &= ~1 }
        if own.place == 2 { own.place = Program.ended }
        return [isManifest ? "delete backups" : "delete needs"]
    }

    private mutating func restore(_ own: inout Program) -> [String] {
        let checks = !has(.restoreWithoutCheck)
        switch own.place {
        case 1, 4:
            own.runs = manifests & 1
            return ["list deleting", "list backups"]
        case 2:
            if own.runs & claims & manifests == 0 { own.place = Program.ended }
            return ["list needs"]
        case 3 where !has(.restoreWithoutClaim):
            claims |= 1 << Self.restoreRun
            return ["put needs"]
        case 5:
            if checks, own.runs & claims == 0 { own.place = 6 }
            own.runs = 0
            return ["list needs"]
        case 6:
            // The real restore looks again for each object that it misses.
            if needs[0] & ~objects != 0 { isExact = false }
            return ["list objects"]
        case 7:
            (claims, own.place) = (claims & ~(1 << Self.restoreRun), Program.ended)
            return ["delete needs"]
        default: return []
        }
    }

    // MARK: Bits

    private func has(_ flaw: Flaws) -> Bool { flaws.rawValue & flaw.rawValue != 0 }

    private var doomed: Int { Self.names(records.0.objects | records.1.objects) }

    private mutating func write(_ record: Record, isSecond: Bool?) {
        guard let isSecond else { return }
        if isSecond { records.1 = record } else { records.0 = record }
    }

    private func needed(by runs: Int) -> Int {
        var (needed, runs) = (0, runs)
        while runs != 0 { (needed, runs) = (needed | needs[runs.trailingZeroBitCount], runs & (runs - 1)) }
        return needed
    }

    /// Takes the lowest bit of what is left. The program stays at its place until nothing is left.
    private static func take(_ own: inout Program) -> Int {
        let bit = own.left & -own.left
        own.left ^= bit
        if own.left != 0 { own.place -= 1 }
        return bit
    }

    private static func names(_ stored: Int) -> Int {
        stored & secondAttempt == 0 ? stored : stored & ~secondAttempt | leftover
    }

    private static func attempts(_ names: Int) -> Int { names & leftover == 0 ? names : names | secondAttempt }

    private static func mix(_ sum: Int, _ word: Int) -> Int {
        let once = (sum ^ word) &* 0x3F58_476D_1CE4_E5B9
        let twice = (once ^ (once >> 29 & 0x7_FFFF_FFFF)) &* 0x14D0_49BB_1331_11EB
        return twice ^ (twice >> 32 & 0xFFFF_FFFF)
    }
}

/// Tries every order of the steps, those with few interruptions first, until a rule breaks.
struct Search {
    private(set) var states = 1
    private(set) var broken: Rule?
    /// Who takes each step on the way to the broken rule.
    private(set) var order: [Role] = []

    init(_ roles: [Role], _ flaws: Model.Flaws = []) {
        var (seen, stores) = (Set<Int>(), Set<Int>())
        var steps: [(before: Int, role: Role)] = []
        var (current, later) = ([(model: Model(roles, flaws), step: -1)], [(model: Model, step: Int)]())
        while let start = current.popLast() {
            for role in roles {
                var (model, step) = start
                while !model.hasEnded(role) {
                    model.step(role)
                    guard seen.insert(model.fingerprint).inserted else { break }
                    steps.append((step, role))
                    (step, states, broken) = (steps.count - 1, states + 1, model.brokenRule)
                    if flaws.isEmpty, stores.insert(model.storeFingerprint).inserted, !model.isCleanedByTwoSweeps {
                        broken = broken ?? .sweepsLeaveWhatIsNeeded
                    }
                    guard broken == nil else {
                        order = sequence(first: step) { steps[$0].before < 0 ? nil : steps[$0].before }
                            .map { steps[$0].role }.reversed()
                        return
                    }
                    if model.hasEnded(role) { current.append((model, step)) } else { later.append((model, step)) }
                }
            }
            if current.isEmpty { swap(&current, &later) }
        }
    }
}
