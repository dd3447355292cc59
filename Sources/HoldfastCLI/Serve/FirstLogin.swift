internal import Foundation
internal import Holdfast
internal import Logging

/// Logs in the user who starts a cluster, so that the next command needs no option.
enum FirstLogin {
    /// Saves the administrator's token in a node's directory, if there is one. A failure does not stop the node.
    static func save(from directory: String, at endpoint: String, wasEmpty: Bool, logger: Logger) {
        let file = directory + "/admin.token"
        guard FileManager.default.fileExists(atPath: file), let path = Logins.path else { return }
        // The home of a service is its data directory, and nobody types commands as that user.
        guard !path.hasPrefix(URL(fileURLWithPath: directory).standardized.path + "/") else { return }
        let address = endpoint.replacing(/^0\.0\.0\.0:/, with: "127.0.0.1:").replacing("[::]:", with: "[::1]:")
        do {
            var before: Logins?
            let after = try Logins.change { logins in
                before = logins
                for token in try GlobalOptions.tokens(inFile: file) {
                    logins.adopt(token, at: address, wasEmpty: wasEmpty)
                }
            }
            guard let name = after.current?.name else { return }
            if name != before?.current?.name {
                logger.notice(
                    "Your commands now use this cluster, with the login '\(name)'.",
                    metadata: before?.current.map { ["before": "\($0.name)"] })
            } else if after.all.count != before?.all.count, let new = after.all.first {
                logger.warning(
                    """
                    The login '\(name)' knows this address as a member of another cluster. If this node's disk is missing, \
                    stop the node and mount the disk. To use the new cluster instead, type: holdfast login use \(new.name)
                    """)
            }
        } catch {
            logger.warning(
                "This node could not save a login for you. Give your commands --token-file \(file).",
                metadata: ["reason": "\(Failure(reporting: error)?.error.message ?? "\(error)")"])
        }
    }
}
