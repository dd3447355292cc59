internal import Primitives
internal import Glibc
package import ReplicaCore

/// The variables that the tools of AWS read. An empty one counts as not set.
package struct S3Environment: Sendable {
    /// Those of this process.
    package static let process = S3Environment { name in getenv(name).map { String(cString: $0) } }

    private let find: @Sendable (String) -> String?

    package init(_ find: @escaping @Sendable (String) -> String?) { self.find = find }

    /// The first of these variables that is set.
    package func first(_ names: String...) -> (name: String, value: String)? {
        for name in names { if let value = find(name), !value.isEmpty { return (name, value) } }
        return nil
    }

    /// The variable with the URL of a service, such as `S3`.
    func endpoint(of service: String) -> (name: String, value: String)? {
        guard first("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS")?.value.lowercased() != "true" else { return nil }
        return first("AWS_ENDPOINT_URL_" + service, "AWS_ENDPOINT_URL")
    }

    /// The URL of a bucket with the endpoint, the region and the authority that it lacks. So it means the same on every
    /// machine. Any other URL stays as it is.
    package func completing(_ url: String) throws(Refusal) -> String {
        guard url.hasPrefix("s3://") else { return url }
        var (url, address) = (url, try S3Address(parsing: url.dropFirst("s3://".count)))
        let given = url.drop { $0 != "?" }.dropFirst().split(separator: "&").map { $0.prefix { $0 != "=" } }
        func add(_ parameter: Substring, _ variable: (name: String, value: String)?) throws(Refusal) {
            guard !given.contains(parameter), let variable else { return }
            url += (url.contains("?") ? "&" : "?") + "\(parameter)=" + variable.value.percentEncoded(keeping: "/:[]")
            do throws(Refusal) {
                address = try S3Address(parsing: url.dropFirst("s3://".count))
            } catch {
                throw Refusal(error.code, "The variable \(variable.name) cannot be used. " + error.message)
            }
        }
        try add("endpoint", endpoint(of: "S3"))
        try add("region", first("AWS_REGION", "AWS_DEFAULT_REGION"))
        if address.origin.usesTLS, let bundle = first("AWS_CA_BUNDLE") {
            try add("ca", (bundle.name, Self.absolute(bundle.value)))
        }
        return url
    }

    private static func absolute(_ path: String) -> String {
        guard !path.hasPrefix("/"), let directory = getcwd(nil, 0) else { return path }
        defer { free(directory) }
        return String(cString: directory) + "/" + path
    }
}
