internal import Holdfast

/// What `serve` prints while the first node is the only voter: how to use the cluster, and how to add to it.
struct Invitation {
    let directory: String
    /// Where others reach the node, `HOST:PORT`.
    let address: String
    /// A join token for each of two more nodes. Nil if the output may end up in a log, which many can read.
    let tokens: (Token, Token)?

    var text: String {
        let port = ":\(NodeConfiguration.defaultPort)"
        let place = address.hasSuffix(port) ? String(address.dropLast(port.count)) : address
        let use = """

            This cluster has one voter. Look at it with:
              holdfast cluster status --endpoint \(place)
            """
        let (second, third) = (tokens?.0.text ?? "TOKEN", tokens?.1.text ?? "TOKEN")
        let more = """
            Each token works once, within an hour. Make \(tokens == nil ? "them" : "another one") with:
              holdfast access token create --join --endpoint \(place)
            """
        guard Endpoint.isLoopback(address) else {
            return """
                \(use)
                Three nodes survive the loss of one. Run one of these on each of two machines:
                  \(Self.serve(directory)) --join \(place) --join-token \(second)
                  \(Self.serve(directory)) --join \(place) --join-token \(third)
                Add --listen with that machine's host name. Its IP address may then change.
                \(more)
                """
        }
        let ownPort = String(address.split(separator: ":").last ?? "")
        var stem = directory
        while stem.hasSuffix("/") { stem.removeLast() }
        // Nothing may lie inside this node's own directory.
        if stem.split(separator: "/").last?.allSatisfy({ $0 == "." }) ?? true { stem += "/../node" }
        return """
            \(use)
            Three nodes survive the loss of one. Start two more on this machine:
              \(Self.serve(stem + "-2", like: directory)) --join \(place) --join-token \(second)
              \(Self.serve(stem + "-3", like: directory)) --join \(place) --join-token \(third)
            \(more)
            To let other machines connect, restart this node instead:
              \(Self.serve(directory)) --listen 0.0.0.0\(address.hasSuffix(port) ? "" : ":" + ownPort)
            """
    }

    /// The command that serves a directory, as a shell takes it. It has `--encrypt` if `other` is encrypted.
    /// Without `other`, the directory itself decides.
    static func serve(_ directory: String, like other: String? = nil) -> String {
        let isPlain = directory.allSatisfy { $0.isLetter || $0.isNumber || "/._-".contains($0) }
        return "holdfast serve --data " + (isPlain ? directory : "'" + directory.replacing("'", with: #"'\''"#) + "'")
            + (DiskEncryption.isEncrypted(other ?? directory) ? " --encrypt" : "")
    }
}
