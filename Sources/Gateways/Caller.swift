internal import Primitives
internal import FoundationEssentials
internal import Glibc
internal import Holdfast
internal import NIOHTTP1

/// Who has sent a request, and the one decision on what that caller may do. Every door gets its store here.
///
/// Invariants:
/// 1. A caller with a token or with S3 keys has their rights, which the cluster checks. It also reads what a caller
///    without any may read.
/// 2. Any other caller only reads, and only the opened models. It gets a 401 for all else, whether that exists or not.
/// 3. Credentials for another service count as none. Damaged or ended credentials of ours are refused.
struct Caller: Sendable {
    private let store: Store
    /// Nil for a caller with credentials.
    private let opened: NamePatterns?
    /// The gateway's own store and the opened models, for a caller with credentials; nil if no model is opened.
    private var guest: (store: Store, opened: NamePatterns)?
    /// What a caller without credentials gets for all that is not opened.
    private var refusal = Self.stranger

    private init(store: Store, opened: NamePatterns) { (self.store, self.opened) = (store, opened) }

    /// Checks the credentials, and lets the connection count as this client's.
    ///
    /// - Parameter claim: the signature of a request to S3.
    init(of visit: Visit, claiming claim: S3Claim? = nil) async throws {
        let request = visit.request
        let acting: Store
        let id: String
        if let claim, S3Keys.isAccessKey(claim.accessKey) {
            let signature = try claim.signature(of: visit.method, path: visit.path, now: time(nil))
            do throws(HoldfastError) {
                acting = try await visit.store.acting(signedWith: signature, from: request.peer)
            } catch {
                // The gateway's token cannot act for these keys.
                if error.code == .permissionDenied, !visit.opened.isEmpty {
                    (store, opened) = (visit.store, visit.opened)
                    refusal = Refusal(error)
                    return
                }
                guard error.code == .unauthenticated else { throw Refusal(error) }
                throw Refusal(.forbidden, code: "SignatureDoesNotMatch", error.message)
            }
            id = String(claim.accessKey.trimmingPrefix("HOLD"))
        } else if let token = try visit.token() {
            (acting, id) = (try await visit.store.acting(as: token, from: request.peer), token.id)
        } else {
            guard !visit.opened.isEmpty else { throw Self.stranger }
            (store, opened) = (visit.store, visit.opened)
            return
        }
        try await request.admit(as: id)
        (store, opened) = (acting.withTimeout(milliseconds: Limits.callMilliseconds), nil)
        if !visit.opened.isEmpty { guest = (visit.store, visit.opened) }
    }

    /// The refusal of a request that needs credentials.
    static var stranger: Refusal {
        Refusal(
            .unauthorized,
            "This request needs a Holdfast token. Set yours with: eval \"$(holdfast env)\". For a gateway, add "
                + "--gateway HOST:PORT. OCI clients send the token as their password. A client that cannot send one "
                + "reads only what 'holdfast gateway --anonymous PATTERN' opens.")
    }

    /// The store for what no opened model covers: a write, the console, or who the caller is.
    func own() throws -> Store {
        guard opened == nil else { throw refusal }
        return store
    }

    /// The store that reads what a name means.
    func reader(of name: String, in catalog: Catalog) async throws -> Store {
        try await reader(ofAny: [name], in: catalog).store
    }

    /// The same for a request that may mean one of several names, with those that count for this caller.
    func reader(ofAny names: [String], in catalog: Catalog) async throws -> (store: Store, names: [String]) {
        guard let guest else {
            let open = try await counting(names, in: catalog)
            guard !open.isEmpty else { throw refusal }
            return (store, open)
        }
        guard names.contains(where: { guest.opened.matches($0, ignoringCase: true) }) else { return (store, names) }
        // The caller's own rights come first, so that a revocation ends its downloads.
        var hidden: [String] = []
        for name in names {
            if let home = try await catalog.home(of: name, as: store) {
                if home.wasPushed || home.fetched != nil { return (store, names) }
            } else {
                hidden.append(name)
            }
        }
        let open = try await Caller(store: guest.store, opened: guest.opened).counting(hidden, in: catalog)
        return open.isEmpty ? (store, names) : (guest.store, open)
    }

    /// Those names that are opened; all for a caller with credentials.
    private func counting(_ names: [String], in catalog: Catalog) async throws -> [String] {
        guard let opened, !opened.matchesAll else { return names }
        var open: [String] = []
        for name in names where opened.matches(name, ignoringCase: true) {
            // A name may mean a model of another spelling. As in roles, letter case tells pushed models apart.
            let home = try await catalog.home(of: name, as: store)
            if home?.pushed.allSatisfy({ opened.matches($0) }) != false,
                home?.fetched.map({ opened.matches($0, ignoringCase: true) }) != false
            {
                open.append(name)
            }
        }
        return open
    }

    /// This caller, and an anonymous one if any models are open to those. A list shows what either one sees.
    var views: [Caller] { [self] + (guest.map { [Caller(store: $0.store, opened: $0.opened)] } ?? []) }

    /// The store that lists models. An answer may show only those that the caller `sees`.
    var lister: Store { store }

    /// Whether a model that `lister` has named may be shown.
    func sees(_ model: String) -> Bool { opened?.matches(model) != false }
}

extension Visit {
    /// The store that reads a model for the caller.
    func reader(of name: String, in catalog: Catalog) async throws -> Store {
        try await inTime { try await Caller(of: self).reader(of: name, in: catalog) }
    }

    /// The store with the rights of the caller's own token.
    func writer() async throws -> Store { try await Caller(of: self).own() }

    /// The caller's Holdfast token; nil if it has sent none, or only credentials for another service.
    ///
    /// - Throws: a 401 for a damaged token.
    func token() throws -> Token? {
        for text in headers["authorization"].flatMap(Self.secrets) {
            if let token = Token(presented: text) { return token }
            // The tokens of the public Hub have 37 characters, and any letters after `hf_`.
            let isOurs =
                Token.Kind.allCases.contains { text.hasPrefix($0.rawValue) }
                || text.hasPrefix("hf_hold") && text.utf8.count != 37
            if isOurs { throw Refusal(.unauthorized, "The token has a typing error or is cut off. Copy it again.") }
        }
        return nil
    }

    /// What may be a token in an `Authorization` header: a bearer's word, or the password and the user of `Basic`.
    private static func secrets(in header: String) -> [String] {
        let words = header.split(whereSeparator: \.isWhitespace).map(String.init)
        guard words.count == 2, words[0].lowercased() == "basic" else { return words }
        let pair = String(decoding: Data(base64Encoded: words[1]) ?? Data(), as: UTF8.self)
        return pair.split(separator: ":", maxSplits: 1).reversed().map(String.init)
    }
}
