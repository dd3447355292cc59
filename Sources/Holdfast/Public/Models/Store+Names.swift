internal import Primitives
internal import ReplicaCore

/// A version under one of the words that name it.
public struct NamedVersion: Codable, Sendable, Hashable {
    /// `Store.namedVersions` gives so many at a time.
    public static let pageMax = Int(RequestLimits.versionsPage)

    /// The version's own name, an alias, or `latest`.
    public var word: String
    /// The version.
    public var version: ModelVersion

    /// `NAME@WORD`.
    public var text: String { "\(version.name)@\(word)" }
}

extension Store {
    /// The models that a name means in any letter case, and under other names of an upstream hub.
    public func home(of name: String, consistency: ReadConsistency = .linearizable) async throws(HoldfastError)
        -> ModelHome
    {
        try await router.call(NameRequests.home, NameRequests.HomeQuestion(name: name), consistency, deadline: deadline)
    }

    /// Whether somebody has ever pushed a model of this one's organisation; nil if the caller may not pull the name.
    package func organisationWasPushed(of name: String) async throws(HoldfastError) -> Bool? {
        let home: ModelHome
        do throws(HoldfastError) {
            let asked = NameRequests.HomeQuestion(name: name, withOrganisation: true)
            home = try await router.call(NameRequests.home, asked, .linearizable, deadline: deadline)
        } catch  where error.code == .permissionDenied {
            return nil
        }
        if home.isHidden { return nil }
        if let answer = home.organisationWasPushed { return answer }
        // A node of release 0.3.0 does not say it.
        let start = name.prefix { $0 != "/" }.lowercased() + "/"
        return try await models(includingDeleted: true).contains {
            $0.name.lowercased().hasPrefix(start) && !$0.isFetched
        }
    }

    /// One page of the names `NAME@WORD`, sorted by their bytes. Its cost does not grow with the number of versions. A
    /// page with fewer than `limit` names is the last one. Deleted and partial versions are left out.
    ///
    /// - Parameters:
    ///   - from: the first name that is wanted.
    ///   - limit: 1 to `NamedVersion.pageMax`.
    ///   - ending: what follows each name when it is sorted and compared, such as `/`.
    ///   - delimiter: of all names that are equal up to this text behind the prefix, one is enough.
    ///   - onlyMain: gives one name for each model: `main`, or else `latest`, or else its first. Then only the models'
    ///     names are sorted and compared.
    ///   - ignoringCase: with `onlyMain` and without a prefix, sorts and compares them in small letters.
    public func namedVersions(
        startingWith prefix: String = "", from: String = "", limit: Int = NamedVersion.pageMax, ending: String = "",
        delimiter: String = "", onlyMain: Bool = false, ignoringCase: Bool = false,
        consistency: ReadConsistency = .linearizable
    ) async throws(HoldfastError) -> [NamedVersion] {
        // No name is this long, so the rest decides nothing.
        func short(_ text: String) -> String { String(text.unicodeScalars.prefix(256)) }
        var page = NamePage(
            prefix: short(prefix), from: short(from), limit: limit, ending: ending, delimiter: short(delimiter),
            onlyMain: onlyMain)
        page.ignoresCase = ignoringCase
        return try await router.call(NameRequests.named, page, consistency, deadline: deadline).names
    }

    /// The versions that are not deleted for good, with the listings of the cache but without its files.
    package func withListings(of name: String?, _ consistency: ReadConsistency) async throws(HoldfastError)
        -> [ModelVersion]
    {
        try await versions(ModelFilter(name: name, partialPrefix: MirrorRecord.listingPrefix), consistency)
    }
}
