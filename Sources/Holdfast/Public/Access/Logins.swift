internal import Glibc
internal import NIOCore
internal import Storage

/// The addresses of a cluster and a token for it, under a name.
public struct Login: Sendable, Hashable {
    /// What `holdfast login use` calls it.
    public var name: String
    /// The addresses that a person gave, `HOST:PORT`.
    public var endpoints: [String]
    /// The addresses that the cluster named when it last answered.
    public var members: [String]
    /// The token.
    public var token: Token

    /// Makes a login, and does not save it.
    public init(name: String, endpoints: [String], members: [String] = [], token: Token) {
        self.name = name
        self.endpoints = endpoints
        self.members = members
        self.token = token
    }

    /// Every address that is worth a try.
    public var allEndpoints: [String] { endpoints + members.filter { !endpoints.contains($0) } }
}

/// What `holdfast login` has saved for this user, in a file that nobody else can read.
///
/// ```swift
/// if let login = try Logins.read().current {
///     configuration = NodeConfiguration(.client(endpoints: login.allEndpoints))
/// }
/// ```
public struct Logins: Sendable, Equatable {
    /// Every login, the newest first.
    public private(set) var all: [Login] = []
    private var currentName: String?
    /// The IDs of the tokens that `adopt` has saved. A login that the user has removed must not come back.
    private var adopted: [String] = []

    /// `holdfast/logins.json` in `$XDG_CONFIG_HOME` or `~/.config`; nil for a process without a home.
    public static var path: String? {
        (variable("XDG_CONFIG_HOME") ?? variable("HOME").map { $0 + "/.config" }).map { $0 + "/holdfast/logins.json" }
    }

    /// The login for commands that name no store.
    public var current: Login? { all.first { $0.name == currentName } }

    /// The login of that name; throws `notFound`.
    public func named(_ name: String) throws(HoldfastError) -> Login {
        guard let login = all.first(where: { $0.name == name }) else {
            throw HoldfastError(.notFound, "There is no login '\(name)'. See all with: holdfast login list")
        }
        return login
    }

    /// Adds a login, or replaces the one of the same name.
    public mutating func set(_ login: Login) {
        guard let place = all.firstIndex(where: { $0.name == login.name }) else { return all.insert(login, at: 0) }
        all[place] = login
    }

    /// Makes a login the current one; throws `notFound`.
    public mutating func use(_ name: String) throws(HoldfastError) { currentName = try named(name).name }

    /// Removes a login; throws `notFound`. No other login becomes current: a command must not reach a cluster by surprise.
    public mutating func remove(_ name: String) throws(HoldfastError) {
        let login = try named(name)
        all.removeAll { $0 == login }
        if currentName == name { currentName = nil }
    }

    /// Saves the first administrator's token of a node that has just started at `endpoint`. The new login becomes the
    /// current one only if there is none.
    public mutating func adopt(_ token: Token, at endpoint: String) {
        if var known = all.first(where: { $0.token.id == token.id }) {
            // A lone node may have moved. Any other login learns addresses only from its cluster, because a copy that
            // was restored with the same secret has the same token.
            guard known.endpoints.isEmpty, known.members.count == 1, known.members != [endpoint] else { return }
            known.members.append(endpoint)
            set(known)
        } else if !adopted.contains(token.id) {
            var (name, number) = ("local", 1)
            while all.contains(where: { $0.name == name }) { (name, number) = ("local-\(number + 1)", number + 1) }
            set(Login(name: name, endpoints: [], members: [endpoint], token: token))
            adopted.append(token.id)
            if current == nil { currentName = name }
        }
    }

    // MARK: The file

    private struct Document: Codable {
        struct Entry: Codable {
            var name: String
            var endpoints: [String]
            var members: [String]
            var token: String
        }
        var current: String?
        var logins: [Entry]
        var adopted: [String]
    }

    /// Reads the logins; there are none if the file is missing. Throws `unavailable` or `corrupted`.
    public static func read(at path: String? = path) throws(HoldfastError) -> Logins {
        do {
            guard let path, let bytes = try PrivateFile.read(path) else { return Logins() }
            let document = try JSONForm.decode(Document.self, from: ByteBuffer(bytes: SavedText.utf8(bytes)))
            let all = try document.logins.map {
                Login(name: $0.name, endpoints: $0.endpoints, members: $0.members, token: try Token($0.token))
            }
            return Logins(all: all, currentName: document.current, adopted: document.adopted)
        } catch let error as FileError {
            throw failure(error)
        } catch {
            throw HoldfastError(.corrupted, "\(path ?? "") is damaged. Move the file away, and log in again.")
        }
    }

    /// Reads, changes and saves the logins, while other processes wait. Returns the new state.
    @discardableResult
    public static func change(at path: String? = path, _ body: (inout Logins) throws -> Void) throws -> Logins {
        guard let path else {
            throw HoldfastError(.invalidArgument, "There is no place for logins. Set HOME or XDG_CONFIG_HOME.")
        }
        var logins = Logins()
        do {
            try PrivateFile.replace(path) {
                let before = try read(at: path)
                logins = before
                try body(&logins)
                guard logins != before else { return nil }
                let entries = logins.all.map {
                    Document.Entry(name: $0.name, endpoints: $0.endpoints, members: $0.members, token: $0.token.text)
                }
                let document = Document(current: logins.currentName, logins: entries, adopted: logins.adopted)
                return Array(buffer: try JSONForm.encode(document))
            }
        } catch let error as FileError {
            throw failure(error)
        }
        return logins
    }

    private static func failure(_ error: FileError) -> HoldfastError {
        HoldfastError(
            .unavailable, "Holdfast \(error). Set XDG_CONFIG_HOME to a directory for your logins.",
            details: ["file": error.path])
    }

    /// A variable of the environment; nil if it is missing or empty.
    static func variable(_ name: String) -> String? {
        getenv(name).map { String(cString: $0) }.flatMap { $0.isEmpty ? nil : $0 }
    }
}
