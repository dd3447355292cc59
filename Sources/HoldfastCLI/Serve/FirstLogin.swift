internal import Foundation
internal import Holdfast
internal import Logging

/// Saves a login for the user who starts a cluster. Unless another one is current, the next command needs no option.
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
                    logins.adopt(token, at: address)
                }
            }
            guard after.all.count != before?.all.count, let new = after.all.first?.name else { return }
            guard let current = before?.current else {
                return logger.notice("Your commands now use this cluster, with the login '\(new)'.")
            }
            let lacksDisk = wasEmpty && current.members.count > 1 && current.members.contains(address)
            let doubt =
                " It knows this address as one of its members. If this node's disk is missing, stop the node and mount "
                + "the disk."
            logger.warning(
                """
                Your commands still use the login '\(current.name)', which is of another cluster.\(lacksDisk ? doubt : "") \
                To use this node's cluster instead, type: holdfast login use \(new)
                """)
        } catch {
            logger.warning(
                "This node could not save a login for you. Give your commands --token-file \(file).",
                metadata: ["reason": "\(Failure(reporting: error)?.error.message ?? "\(error)")"])
        }
    }
}
