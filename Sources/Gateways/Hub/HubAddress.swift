internal import Primitives

/// A path of the Hub, cut into the name of a model and what follows it.
///
/// A name has one part or two, and a part may look like a route. So the rest must be a whole route, and a name of two
/// parts is tried first. The organisation `_` stands for none, because some clients insist on one.
struct HubAddress: Sendable, Equatable {
    var name: String
    /// Empty, or an action and its arguments, such as `["tree", "main", "onnx"]`.
    var rest: [String]

    /// How many arguments each action takes.
    private static let actions: [String: ClosedRange<Int>] = [
        "refs": 0...0, "auth-check": 0...1, "revision": 1...1, "commits": 1...1, "paths-info": 1...1,
        "preupload": 1...1, "commit": 1...1, "xet-write-token": 1...1, "branch": 1...1, "tag": 1...1, "settings": 0...0,
        "tree": 1...Int.max,
    ]

    /// Reads `/api/models/NAME/…`. Nil for other paths, and for unknown actions.
    init?(api path: [String]) {
        guard path.starts(with: ["api", "models"]) else { return nil }
        let parts = Array(path.dropFirst(2).dropLast(path.last == "" ? 1 : 0))
        // `a/refs` may also be a model. The Hub's reads try that if there is no model `a`.
        let asksOfShortName =
            parts.count == 2 && parts[0] != "_" && ["refs", "auth-check", "settings"].contains(parts[1])
        self.init(parts, partsOfName: asksOfShortName ? [1] : [2, 1]) { rest in
            rest.first.map { Self.actions[$0]?.contains(rest.count - 1) == true } ?? true
        }
    }

    /// Reads `/api/datasets/NAME/…` and `/datasets/NAME/resolve/…`.
    init?(dataSet path: [String]) {
        if path.starts(with: ["api", "datasets"]) {
            self.init(api: ["api", "models"] + path.dropFirst(2))
        } else if path.first == "datasets" {
            self.init(Array(path.dropFirst()), partsOfName: [2, 1]) { $0.count >= 3 && $0[0] == "resolve" }
        } else {
            return nil
        }
    }

    /// Reads `/NAME/resolve/REVISION/PATH`. Nil for other paths, also for those of other doors that only look alike.
    init?(download path: [String]) {
        guard HubAddress(api: path) == nil else { return nil }
        self.init(path, partsOfName: [2, 1]) { $0.count >= 3 && $0[0] == "resolve" }
        let isOfImage = path[0] == "v2" && ["manifests", "blobs", "tags"].contains(rest[1])
        guard Names.isModel(name), !isOfImage, !(path[0] == "models" && rest[1].contains("@")) else { return nil }
    }

    private init?(_ parts: [String], partsOfName: [Int], isRoute: ([String]) -> Bool) {
        guard let count = partsOfName.first(where: { $0 <= parts.count && isRoute(Self.joiningRef(parts[$0...])) })
        else {
            return nil
        }
        name = String(parts[..<count].joined(separator: "/").trimmingPrefix("_/"))
        rest = Self.joiningRef(parts[count...])
    }

    /// A proxy may decode the slashes of a revision such as `refs/pr/7`.
    private static func joiningRef(_ route: ArraySlice<String>) -> [String] {
        let route = Array(route)
        guard route.count > 3, route[1] == "refs", ["pr", "heads", "tags", "convert"].contains(route[2]) else {
            return route
        }
        return [route[0], route[1...3].joined(separator: "/")] + route[4...]
    }

    /// The model `a`, if the name `a/b` may also be a route of the Hub for that model.
    var shortName: String? {
        let others = ["discussions", "jwt", "lfs-files", "like", "likers", "resource-group", "scan"]
        let routes = others + Array(Self.actions.keys)
        let parts = name.split(separator: "/").map(String.init)
        return rest.isEmpty && parts.count == 2 && routes.contains(parts[1]) ? parts[0] : nil
    }

    /// The name with an organisation, so that no path can be taken for a part of it.
    var fullName: String { name.contains("/") ? name : "_/" + name }

    /// The branch, tag or commit that the route names.
    var revision: String { rest.dropFirst().first ?? "main" }

    /// The file or folder that follows the revision; empty for the top.
    var path: String { rest.dropFirst(2).joined(separator: "/") }
}
