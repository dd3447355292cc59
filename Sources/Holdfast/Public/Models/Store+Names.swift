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
        do throws(HoldfastError) {
            return try await router.call(
                NameRequests.home, NameRequests.HomeQuestion(name: name), consistency, deadline: deadline)
        } catch  where error.code != .incompatible {
            throw error
        } catch {
            // A node of release 0.2.0 can only list all models.
            let all = try await withListings(of: nil, consistency)
            var spellings: [String: Resolver.Spelling] = [:]
            for version in all where version.name.lowercased() == name.lowercased() {
                spellings[version.name, default: Resolver.Spelling(name: version.name)].add(version.resolvable)
            }
            var home = ModelHome(
                of: name, among: spellings.values.sorted { $0.name < $1.name }, mayPull: { _ in true },
                mayShare: { _ in true }, wasPushed: { _ in false })
            home.revision = all.map(\.revision).max() ?? 0
            return home
        }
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
        do throws(HoldfastError) {
            return try await router.call(NameRequests.named, page, consistency, deadline: deadline).names
        } catch  where error.code != .incompatible {
            throw error
        } catch {
            let models = Dictionary(grouping: try await withListings(of: nil, consistency), by: \.name)
            let all = models.values.flatMap { versions -> [NamedVersion] in
                let named = versions.named
                let main = [Resolver.main, AliasTable.latest].compactMap { word in named.first { $0.word == word } }
                return onlyMain ? Array((main + named).prefix(1)) : named
            }
            func key(_ named: NamedVersion) -> String {
                !onlyMain ? named.text + ending : ignoringCase ? named.version.name.lowercased() : named.version.name
            }
            return Array(
                all.filter { key($0).hasPrefix(prefix) && key($0) >= from }.sorted { key($0) < key($1) }.prefix(limit))
        }
    }

    /// The versions that are not deleted for good, with the listings from which `latest` follows.
    package func withListings(of name: String?, _ consistency: ReadConsistency) async throws(HoldfastError)
        -> [ModelVersion]
    {
        try await versions(ModelFilter(name: name, partialPrefix: FetchedVersion.listingPrefix), consistency)
    }
}

extension [ModelVersion] {
    /// The whole versions of one model under all their words.
    fileprivate var named: [NamedVersion] {
        let own = filter { !$0.isDeleted && !$0.isPartial }.flatMap { version in
            ([version.version] + version.aliases).map { NamedVersion(word: $0, version: version) }
        }
        return own + (latest.map { [NamedVersion(word: AliasTable.latest, version: $0)] } ?? [])
    }
}
