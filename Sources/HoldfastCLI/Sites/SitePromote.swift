internal import ArgumentParser
internal import Holdfast

extension SiteCommand {
    /// `site promote`.
    struct Promote: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "promote",
            abstract: "Fail over: make this site the primary when the other is lost.",
            discussion: """
                Writes that have not reached this site are lost, unless the old primary comes back or its backups \
                hold them. First make sure that no client can reach the old primary: it takes writes until it hears \
                of this site.

                A promotion needs both --force and --accept-loss. Without them, the command changes nothing. It says \
                how much may be lost, and what to type.

                A lost write may be a revocation. The command lists the revoked tokens and withdrawn grants that work \
                again, as far as this site has heard of them.

                If both sites were promoted, the one that was promoted last stays the primary. So the command also \
                works at a primary, which loses nothing.

                Example:
                  holdfast site promote --force --accept-loss 600 --endpoint STANDBY
                """)

        @Flag(help: "Promote without asking the primary.")
        var force = false
        @Option(help: ArgumentHelp("How many seconds of writes may be lost, or 'unknown'.", valueName: "seconds"))
        var acceptLoss: String?
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        /// The recovery point grows while a person reads the suggested command and decides.
        private static let marginSeconds = 300.0

        func validate() throws {
            guard let acceptLoss, acceptLoss != "unknown" else { return }
            guard let seconds = Units.secondsOrSpan(in: acceptLoss), seconds >= 0 else {
                throw ValidationError("--accept-loss takes a number of seconds, a time such as 5m, or 'unknown'.")
            }
        }

        func run() async throws {
            guard force, let acceptLoss else { throw await missingOptions() }
            let (back, wasPrimary, isRepeated) = try await global.withStore { store in
                let status = try await store.siteStatus()
                if !global.json { for line in Self.risks(status) { StandardError.line(line) } }
                let back = try await store.promoteSite(acceptingLossOf: Units.secondsOrSpan(in: acceptLoss))
                guard status.role == .primary else { return (back, false, false) }
                return (back, true, try await store.siteStatus().epoch == status.epoch)
            }
            if isRepeated {
                StandardError.line(
                    "Nothing has changed, because this site was promoted less than a minute ago. If the other site was "
                        + "promoted since then, it would win. In that case, repeat this command in a minute.")
            }
            guard global.json else {
                let rescue = "If the old primary made backups, they may hold the lost writes: holdfast backup list"
                return Report.print(
                    [isRepeated ? "This site is still the primary." : "This site is now the primary."]
                        + back.lines(isPromoted: true) + (wasPrimary ? [] : [rescue]))
            }
            StandardOutput.json(
                SiteDocument(try await global.withStore { try await $0.siteStatus() }, broughtBack: back))
        }

        /// Names both options at once, in a command that fits the state of the site.
        private func missingOptions() async -> Failure {
            let needs = "A promotion needs both --force and --accept-loss."
            do {
                let status = try await global.withStore { store in try await store.siteStatus() }
                let back = try await global.returningAccess().flatMap {
                    $0.tokens.isEmpty && $0.roles.isEmpty ? nil : $0
                }.map {
                    "It brings back \(Report.count($0.tokens.count, "withdrawn token")) and grants of \(Report.count($0.roles.count, "role"))."
                }
                return .usage(
                    ([needs] + Self.risks(status) + (back.map { [$0] } ?? []) + [Self.advice(status)]).joined(
                        separator: " "))
            } catch {
                return .usage("\(needs) \(Failure(reporting: error)?.error.message ?? "\(error)")")
            }
        }

        private static func risks(_ status: SiteStatus) -> [String] {
            guard status.role != .alone else { return [] }
            guard status.role != .primary else { return ["This site is the primary already, so it loses nothing."] }
            let missing = status.missingVersions.joined(separator: ", ")
            return [Report.lossSentence(status.recoveryPointSeconds)]
                + (missing.isEmpty ? [] : ["This site may lack parts of \(missing), so these may be lost."])
        }

        /// What to type next.
        static func advice(_ status: SiteStatus) -> String {
            guard status.role != .alone else { return "But this cluster has no second site to take over from." }
            if status.role == .standby, status.link == .connected {
                return "But the primary still answers, and a switchover loses nothing: "
                    + "holdfast site switchover --endpoint \(status.peer.joined(separator: ","))"
            }
            let seconds = status.role == .primary ? 0 : status.recoveryPointSeconds.map { $0 + marginSeconds }
            let accepted = seconds.map { "\(UInt64($0.rounded(.up)))" } ?? "unknown"
            return
                "If no client can reach the other site, type: holdfast site promote --force --accept-loss \(accepted)"
        }
    }
}
