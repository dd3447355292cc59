internal import Primitives
internal import ReplicaCore

/// Requests that search among the names of models.
enum NameRequests {
    /// The models that a name means. A caller that may not pull the name learns nothing of hidden models.
    static let home = Request(
        "model.home", ModelQuestion.self, answers: ModelHome.self, for: .somewhere(.pull), isOfPrimary: true)
    /// One page of the names of versions.
    static let named = Request(
        "model.named", NamePage.self, answers: [NamedVersion].self, for: .somewhere(.pull), isOfPrimary: true)

    static var handlers: [Handler] {
        [
            .read(home) { (asked, view, call) throws(HoldfastError) in
                try NameRules.check(asked.name)
                return view.isShared ? nil : try view.home(of: asked.name, for: call)
            },
            .read(named) { (asked, view, call) throws(HoldfastError) in
                guard (1...NamedVersion.pageMax).contains(asked.limit) else {
                    throw HoldfastError(.invalidArgument, "A page has 1 to \(NamedVersion.pageMax) names.")
                }
                if view.isShared { return nil }
                return try RequestService.rows { () throws(RowError) in
                    let found = try ModelReader.named(asked, for: call.rights, at: view.point, rows: view.rows)
                    return zip(found, try view.withAliases(found.map(\.version), at: view.point.revision)).map {
                        NamedVersion(word: $0.word, version: $1)
                    }
                }
            },
        ]
    }
}

extension ReadView {
    /// The models that a name means to this caller.
    func home(of name: String, for call: Call) throws(HoldfastError) -> ModelHome {
        let (rights, policies) = (call.rights, call.parts.state.access.policies)
        return try RequestService.rows { () throws(RowError) in
            var home = try ModelHome(
                of: name, among: try ModelReader.spellings(of: name, at: point, rows: rows),
                mayPull: { rights.allows(.model(.pull, $0)) },
                // Otherwise a reader could get round a policy by fetching the model under another name first.
                mayShare: { other in policies.covering(name).allSatisfy { $0.covers(other) } },
                wasPushed: { other throws(RowError) in try ModelReader.spelling(other, at: point, rows: rows).wasPushed
                }
            )
            home.keepsBranchesApart = try ModelReader.featureVersion(rows: rows) >= FeatureVersion.fifth
            home.revision = point.revision
            return home
        }
    }
}
