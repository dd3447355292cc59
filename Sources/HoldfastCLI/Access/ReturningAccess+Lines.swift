internal import Holdfast

extension ReturningAccess {
    /// The list for people, with what the site cannot know. After a promotion it suggests commands.
    func lines(isPromoted: Bool) -> [String] {
        let works = isPromoted ? "works again" : "would work again"
        var lines = tokens.map { token in
            "-  The \(token.state) token \(token.name) \(works)." + (isPromoted ? " Type: \(token.commandAgain)" : "")
        }
        for role in roles {
            let grants = role.grants.flatMap(\.words).joined(separator: " ")
            lines.append(
                "-  The role \(role.name) \(isPromoted ? "has" : "would have") these withdrawn grants again: \(grants)")
        }
        for models in policies {
            lines.append("-  A change of the policy for '\(models)' \(isPromoted ? "is" : "would be") lost.")
        }
        if isPromoted, !roles.isEmpty { lines.append("Set each of these roles again. See: holdfast access role list") }
        if isCutOff { lines.append("The primary withdrew more than this list can hold.") }
        if isEmpty { lines.append("This site knows of no revoked token or withdrawn grant that comes back.") }
        return lines + [
            "This site cannot know what the other one has withdrawn since its last answer as the primary. "
                + "A rejoin of the other site shows that."
        ]
    }
}

extension TokenInfo {
    /// The command that revokes or suspends the token once more.
    var commandAgain: String {
        state == .suspended ? "holdfast access token suspend \(id)" : "holdfast access token revoke \(id)"
    }
}
