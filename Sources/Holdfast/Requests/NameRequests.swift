internal import Primitives
internal import ReplicaCore

/// Requests that search among the names of models.
enum NameRequests {
    struct Page: Codable, Sendable {
        var names: [NamedVersion]
    }

    struct HomeQuestion: Codable, Sendable {
        var name: String
        var withOrganisation: Bool?
    }

    /// The models that a name means. A caller that may not pull the name learns nothing of hidden models.
    static let home = Request(
        "model.home", HomeQuestion.self, answers: ModelHome.self, for: .somewhere(.pull), isOfPrimary: true)
    /// One page of the names of versions.
    static let named = Request(
        "model.named", NamePage.self, answers: Page.self, for: .somewhere(.pull), isOfPrimary: true)

    static var handlers: [Handler] {
        [
            .read(home) { (asked, view, call) throws(HoldfastError) in
                try NameRules.check(asked.name)
                if view.isShared { return nil }
                var home = try view.home(of: asked.name, for: call)
                if asked.withOrganisation == true, !home.isHidden {
                    home.organisationWasPushed = try RequestService.rows { () throws(RowError) in
                        try ModelReader.organisationWasPushed(of: asked.name, at: view.point, rows: view.rows)
                    }
                }
                return home
            },
            .read(named) { (asked, view, call) throws(HoldfastError) in
                guard (1...NamedVersion.pageMax).contains(asked.limit) else {
                    throw HoldfastError(.invalidArgument, "A page has 1 to \(NamedVersion.pageMax) names.")
                }
                if view.isShared { return nil }
                return try RequestService.rows { () throws(RowError) in
                    let found = try ModelReader.named(asked, for: call.rights, at: view.point, rows: view.rows)
                    let versions = try view.withAliases(found.map(\.version), at: view.point.revision)
                    return Page(names: zip(found, versions).map { NamedVersion(word: $0.word, version: $1) })
                }
            },
        ]
    }
}

extension ReadView {
    /// The version of the model that the name means in another spelling. Throws if it can say why there is none.
    func model(atHomeOf asked: ModelQuestion, for call: Call) throws(HoldfastError) -> ModelVersion? {
        let (home, word) = (try home(of: asked.name, for: call), asked.version ?? RefTable.latest)
        guard let name = home.fallback else { return nil }
        let (found, all, record) = try RequestService.rows { () throws(RowError) in
            (
                try model(name, word), try ModelReader.versions(of: name, at: point, rows: rows),
                try MirrorReader.record(of: name, at: point, rows: rows)
            )
        }
        // A push under one name of a fetched model does not change what its other name means.
        if let found, home.wasPushed || found.isFetched { return found }
        let kept = all.filter { !$0.record.isDeleted }
        let versions = kept.filter { home.wasPushed ? $0.origin.kind != .cache : $0.origin.kind == .upstream }
        let commit =
            home.wasPushed
            ? nil
            : record.ref(for: word)?.commit
                ?? kept.compactMap(\.origin.commit).first { word.count >= 7 && $0.hasPrefix(word) }
        if let commit, let whole = versions.first(where: { $0.origin.commit == commit }) {
            throw HoldfastError(
                .notFound, "Only Hub clients know \(asked.name)@\(word). Name its version: \(name)@\(whole.version)")
        }
        if !home.wasPushed, versions.isEmpty || commit != nil {
            let source = "\(asked.name)\(commit == nil ? "" : "@\(word)")"
            throw HoldfastError(
                .notFound,
                "There is no model \(asked.name)\(asked.version.map { "@\($0)" } ?? ""), only files in the mirror's "
                    + "cache. Drop them with 'holdfast model evict', or make a version with: holdfast model import "
                    + "hf://\(source)")
        }
        guard word == RefTable.latest, !versions.isEmpty else { return nil }
        throw HoldfastError(
            .notFound, "\(name) has no latest version. List the versions with: holdfast model list \(name)")
    }

    /// Says that a version is deleted, and what its reader can do.
    func refusal(ofDeleted found: ModelVersion) throws(HoldfastError) -> HoldfastError {
        let tagged = try RequestService.rows { () throws(RowError) in
            try ModelReader.version(of: found.name, taggedAgainAs: found.version, at: point, rows: rows)
        }
        guard let tagged else {
            return HoldfastError(
                Refusal.isDeleted(found.name, found.version, isFreed: found.freedAfterMilliseconds == nil))
        }
        return HoldfastError(
            .notFound,
            "\(found.reference) is deleted, and a Hub client has made that tag again. Name its new version: "
                + "\(found.name)@\(tagged.version)")
    }

    /// The models that a name means to this caller.
    func home(of name: String, for call: Call) throws(HoldfastError) -> ModelHome {
        let (rights, policies) = (call.rights, call.parts.state.access.policies)
        return try RequestService.rows { () throws(RowError) in
            var home = try ModelHome(
                of: name, among: try ModelReader.spellings(of: name, at: point, rows: rows),
                mayPull: { rights.allows(.model(.pull, $0)) },
                // Otherwise somebody could bypass a policy by using another name for the model.
                mayShare: { other in policies.covering(name).allSatisfy { $0.covers(other) } },
                wasPushed: { other throws(RowError) in try ModelReader.spelling(other, at: point, rows: rows).wasPushed
                }
            )
            home.revision = point.revision
            home.leap = try Leaps.last(before: .max, at: point, rows: rows)
            home.isLeapDue = try Leaps.isDue(rows: rows)
            return home
        }
    }
}
