/// What one sender may do. For a token, it is made from role and limits when either changes, and not for each request.
package struct Rights: Sendable, Hashable {
    /// Some verbs on the names of one pattern.
    private struct Rule: Hashable {
        /// One bit for each verb.
        var verbs: UInt32
        var pattern: NamePattern
    }

    private enum Holder { case nobody, client, member, otherSite, replacedSite, joining, enrolling }

    package static let nothing = Rights(holder: .nobody)
    package static let member = Rights(holder: .member)
    package static let otherSite = Rights(holder: .otherSite)
    package static let replacedSite = Rights(holder: .replacedSite)
    package static let administrator = Rights(.administrator)

    private let holder: Holder
    private var rules: [Rule] = []
    /// Models that it may pull without a rule.
    private var publicModels: Set<String> = []

    private init(holder: Holder) { self.holder = holder }

    /// The rights of a token with this role; nil for a role that does not exist.
    package init(_ token: TokenRecord, role: RoleRecord?) {
        switch token.kind {
        case .join: self.init(holder: .joining)
        case .enrolment: self.init(holder: .enrolling)
        case .client:
            self.init(
                role?.grants ?? [],
                within: token.isLimited ? GrantRecord([], models: token.models, keys: token.keys) : nil)
        }
    }

    package init(_ role: RoleRecord) { self.init(role.grants, within: nil) }

    private init(_ grants: [GrantRecord], within limit: GrantRecord?) {
        holder = .client
        for grant in grants {
            for subject in [Verb.Subject.keys, .models, .cluster] {
                let verbs = grant.verbs.filter {
                    $0.subject == subject && (limit == nil || subject != .cluster || $0.outlastsLimit)
                }
                guard let verb = verbs.first else { continue }
                let bits = verbs.reduce(0) { $0 | $1.bit }
                for granted in grant.patterns(for: verb) {
                    for pattern in (limit?.patterns(for: verb) ?? [.all]).compactMap(granted.intersection) {
                        if let place = rules.firstIndex(where: { $0.pattern == pattern }) {
                            rules[place].verbs |= bits
                        } else {
                            rules.append(Rule(verbs: bits, pattern: pattern))
                        }
                    }
                }
            }
        }
    }

    /// The same rights, and for a client also the right to pull these models.
    func pulling(_ publicModels: Set<String>) -> Rights {
        var rights = self
        if holder == .client { rights.publicModels = publicModels }
        return rights
    }

    package func allows(_ access: Access) -> Bool {
        if case .member = holder { return true }
        switch access {
        case .clients: return holder == .client
        case .members: return false
        case .otherSite: return holder == .otherSite
        case .anySite: return holder == .otherSite || holder == .replacedSite
        case .joining: return holder == .joining
        case .enrolling: return holder == .enrolling
        case .models(.pull, let names) where !names.isPrefix && publicModels.contains(names.description): return true
        case .somewhere(.pull) where !publicModels.isEmpty: return true
        case .cluster, .keys, .models, .somewhere: return rule(allowing: access) != nil
        case .everything: return covers(.administrator)
        case .all(let parts): return holder != .nobody && parts.allSatisfy(allows)
        case .either(let parts): return parts.contains(where: allows)
        }
    }

    /// The pattern of the first rule that allows one verb.
    package func rule(allowing access: Access) -> NamePattern? {
        switch access {
        case .cluster(let verb): pattern(of: verb) { $0.covers(NamePattern.all) }
        case .somewhere(let verb): pattern(of: verb) { _ in true }
        case .keys(let verb, let keys): pattern(of: verb) { $0.covers(keys) }
        case .models(let verb, let names): pattern(of: verb) { $0.covers(names) }
        case .clients, .members, .otherSite, .anySite, .joining, .enrolling, .everything, .all, .either: nil
        }
    }

    /// All names on which a verb is allowed.
    package func patterns(of verb: Verb) -> [NamePattern] {
        holder == .member ? [.all] : rules.filter { $0.verbs & verb.bit != 0 }.map(\.pattern)
    }

    /// Whether these rights include all of the others. A new node and a standby get everything.
    package func covers(_ other: Rights) -> Bool {
        if holder == .member { return true }
        guard other.holder == .client else { return covers(.administrator) }
        return other.rules.allSatisfy { wanted in
            rules.reduce(wanted.verbs) { $1.pattern.covers(wanted.pattern) ? $0 & ~$1.verbs : $0 } == 0
        }
    }

    private func pattern(of verb: Verb, where fits: (NamePattern) -> Bool) -> NamePattern? {
        let bit = verb.bit
        for rule in rules where rule.verbs & bit != 0 && fits(rule.pattern) { return rule.pattern }
        return nil
    }
}

extension Verb {
    fileprivate var bit: UInt32 { 1 &<< UInt32(rawValue) }
}
