internal import Holdfast
internal import Synchronization

/// The last line of a command that was sent to a site that is not the primary: it says which site answered.
enum SiteNote {
    private static let found = Mutex<Result<AnsweringSite, HoldfastError>?>(nil)
    /// Whether there is nothing more to say.
    private static let isSettled = Atomic(false)

    /// Remembers which site has answered `store`.
    static func take(from store: Store) async {
        do throws(HoldfastError) {
            guard let site = try await store.withTimeout(milliseconds: 1_000).answeringSite() else { return }
            found.withLock { $0 = .success(site) }
        } catch {
            found.withLock { $0 = .failure(error) }
        }
    }

    /// Prints the line now, for a watch, which may never end.
    static func printNow(of store: Store) async {
        await take(from: store)
        print(status: ExitStatus.ok, json: false)
        isSettled.store(true, ordering: .relaxed)
    }

    /// For a verb whose purpose is to go from one site to the other.
    static func forget() { isSettled.store(true, ordering: .relaxed) }

    /// Prints the line on standard error. If a command with `--json` has failed, its error stands there alone.
    static func print(status: Int32, json: Bool) {
        guard !isSettled.load(ordering: .relaxed) else { return }
        guard !json || status == ExitStatus.ok, let found = found.withLock({ $0 }) else { return }
        let isAnswered = [ExitStatus.ok, ExitStatus.conflict, ExitStatus.notFound].contains(status)
        switch found {
        case .success(.primary(let endpoint, let asked)):
            StandardError.line(
                isAnswered
                    ? "Answered by the primary at \(endpoint), not by \(asked)."
                    : "The node at \(asked) sent this on to the primary at \(endpoint).")
            StandardError.line("To read what the site at \(asked) has itself, use --stale.")
        case .success(.standby(let endpoint)) where isAnswered:
            StandardError.line("Answered by the standby at \(endpoint). It may lack the newest writes.")
        case .success(.stopped(let endpoint)) where isAnswered:
            StandardError.line("Answered by the site at \(endpoint), which gets no new writes any more.")
        case .failure(let error) where isAnswered:
            StandardError.line("The node that answered did not say which site it belongs to. \(error.message)")
        case .success, .failure: break
        }
    }
}
