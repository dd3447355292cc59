internal import Primitives

// The words of a decision. They name only the sender's own token and rules, and the model that it asked about.
extension AccessTable {
    /// Whether a token may do a verb, and by which rule or why not. The reason is one sentence.
    ///
    /// - Parameter names: the keys or models; ignored for a verb about the cluster.
    package func check(
        _ token: TokenRecord, _ verb: Verb, on names: NamePattern, at time: UInt64
    ) -> (isAllowed: Bool, reason: String) {
        if let refusal = token.refusal(at: time) { return (false, refusal.message) }
        guard token.kind == .client else { return (false, "\(token.label) has no role.") }
        let access: Access =
            switch verb.subject {
            case .cluster: .cluster(verb)
            case .models: .models(verb, names)
            case .keys: .keys(verb, names.isPrefix ? .prefix(names.stem[...]) : .key(names.stem[...]))
            }
        func deed(_ names: NamePattern) -> String {
            verb.subject == .cluster ? verb.word : "\(verb.word) on the \(verb.subject) '\(names)'"
        }
        if verb == .pull, !names.isPrefix, publicModels.contains(names.description) {
            return (true, "Every token may pull the public model '\(names)'.")
        }
        guard let granted = role(token.role).flatMap({ Rights($0).rule(allowing: access) }) else {
            return (false, "The role \(token.role) does not grant \(deed(names)).")
        }
        if let rule = rights(givenBy: token).rule(allowing: access) {
            return (true, "The role \(token.role) grants this token \(deed(rule)).")
        }
        let limits = [("models", token.models), ("keys", token.keys)].filter { !$0.1.isEmpty }
            .map { "the \($0.0) \(Self.list($0.1))" }.joined(separator: " and ")
        return (false, "The role \(token.role) grants \(deed(granted)), but this token is limited to \(limits).")
    }

    /// The refusal of something that the rights do not allow.
    func explain(_ access: Access, to who: Sender.Who, with rights: Rights, at time: UInt64) -> Refusal {
        var subject = who == .otherSite || who == .replacedSite ? "The other site" : "The owner"
        if who == .stranger { return .unknownToken }
        if case .token(let id) = who {
            guard let token = self[id] else { return .unknownToken }
            if let refusal = token.refusal(at: time) { return refusal }
            subject = token.label
        }
        return Refusal(.permissionDenied, Self.sentence(access, subject, rights))
    }

    private static func sentence(_ access: Access, _ subject: String, _ rights: Rights) -> String {
        func lacks(_ verb: Verb, _ place: String) -> String {
            let own = rights.patterns(of: verb)
            let role = RoleRecord.builtIn.first { $0.grants.contains { $0.verbs.contains(verb) } } ?? .administrator
            let advice =
                !own.isEmpty
                ? "Stay within \(list(own)), or use another token."
                : "Use a token that has it, such as one of the role \(role.name) without limits."
            return "\(subject) lacks the permission '\(verb.word)'\(place). \(advice)"
        }
        switch access {
        case .members: return "Only members of the cluster may send this request."
        case .otherSite, .anySite: return "Only the other site may send this request."
        case .joining: return "A node needs a join token. Make one with: holdfast access token create --join"
        case .enrolling: return "A standby needs an enrolment token. Make one at the primary with: holdfast site enroll"
        case .clients: return "\(subject) may not send this request. Use a token that has a role."
        case .everything: return "\(subject) may not do this, because it gives away everything. Ask an administrator."
        case .cluster(let verb), .somewhere(let verb): return lacks(verb, "")
        case .keys(let verb, .key): return lacks(verb, " for this key")
        case .keys(let verb, _): return lacks(verb, " for this range of keys")
        case .models(let verb, let names):
            return lacks(verb, Names.isModel(names.description) ? " for \(names)" : " for these models")
        case .all(let parts), .either(let parts):
            return sentence(parts.first { !rights.allows($0) } ?? .members, subject, rights)
        }
    }

    private static func list(_ patterns: [NamePattern]) -> String {
        patterns.prefix(3).map { "'\($0)'" }.joined(separator: ", ")
            + (patterns.count > 3 ? " and \(patterns.count - 3) more" : "")
    }
}

extension Refusal {
    /// The same for an unknown ID and for a wrong secret.
    package static let unknownToken = Refusal(
        .unauthenticated, "This cluster does not know the token. Ask an administrator for a new one.")

    static func noToken(_ word: String) -> Refusal {
        .ofName(word, of: "token")
            ?? Refusal(.notFound, "There is no token \(word). List the tokens with: holdfast access token list")
    }

    static func noRole(_ name: String) -> Refusal {
        Refusal(.notFound, "There is no role \(name). List the roles with: holdfast access role list")
    }
}
