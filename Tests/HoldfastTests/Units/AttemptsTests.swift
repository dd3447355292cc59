import NIOCore
import Testing

@testable import Holdfast

@Suite struct AttemptsTests {
    private func failure(_ code: HoldfastError.Code, _ message: String, isAnswer: Bool) -> CallFailure {
        CallFailure(error: HoldfastError(code, message), mayHaveHappened: false, isAnswer: isAnswer)
    }

    @Test func `what a node said stands before what others did not say, and those are named`() {
        var attempts = Attempts()
        #expect(attempts.summary.code == .deadlineExceeded)
        _ = attempts.failed(failure(.unavailable, "nobody listens at a", isAnswer: false), at: "a")
        #expect(attempts.summary.message == "nobody listens at a")
        _ = attempts.failed(failure(.notLeader, "node 2 knows no leader", isAnswer: true), at: "b")
        _ = attempts.failed(failure(.deadlineExceeded, "no answer in time", isAnswer: false), at: "c")
        _ = attempts.failed(failure(.unavailable, "nobody listens at a", isAnswer: false), at: "a")
        #expect(attempts.summary.code == .notLeader)
        #expect(attempts.summary.message == "No node answers at a, c. node 2 knows no leader")
        _ = attempts.failed(failure(.notLeader, "node 1 knows no leader", isAnswer: true), at: "a")
        #expect(attempts.summary.message == "No node answers at c. node 1 knows no leader")
    }

    @Test(arguments: HoldfastError.Code.allCases)
    func `a write that may have happened is reported as failed only by a node that knows`(code: HoldfastError.Code) {
        let lost = CallFailure(error: HoldfastError(.unavailable, "the connection ended"), mayHaveHappened: true)
        for isWrite in [true, false] {
            var attempts = Attempts(isWrite: isWrite)
            guard case .askAgain = attempts.failed(lost, at: "a") else {
                Issue.record("a lost connection ended the request")
                return
            }
            let repeated: Set<HoldfastError.Code> = [
                .notLeader, .unavailable, .overloaded, .outcomeUnknown, .deadlineExceeded,
            ]
            // These come from the state machine, under the command's number.
            let known: Set<HoldfastError.Code> = [
                .invalidArgument, .notFound, .alreadyExists, .preconditionFailed, .compacted, .reseedRequired,
            ]
            switch attempts.failed(failure(code, "no", isAnswer: true), at: "b") {
            case .askElsewhere: Issue.record("nobody else was to be asked")
            case .askAgain: #expect(repeated.contains(code))
            case .giveUp(let error):
                #expect(!repeated.contains(code))
                #expect(error.code == (isWrite && !known.contains(code) ? .outcomeUnknown : code))
            }
            #expect((attempts.outcome.code == .outcomeUnknown) == isWrite)
            let closed = attempts.outcome(after: HoldfastError(.unavailable, "closed"))
            #expect(closed.code == (isWrite ? .outcomeUnknown : .unavailable))
        }
    }

    @Test func `a node without room gives way to each other one once, and a site that names the primary to that`() {
        var attempts = Attempts(isWrite: true)
        var asked = 0
        while case .askElsewhere = attempts.failed(
            failure(.resourceExhausted, "full", isAnswer: true), at: "a", others: 2)
        { asked += 1 }
        #expect(asked == 2)
        let fenced = failure(.fenced, "a standby", isAnswer: true)
        guard case .askAgain = attempts.failed(fenced, at: "a", isFollowed: true),
            case .giveUp = attempts.failed(fenced, at: "a")
        else { return #expect(Bool(false)) }
    }

    @Test func `nodes that name each other are asked without a pause twice`() {
        var attempts = Attempts()
        for _ in 0..<2 {
            #expect((0..<4).map { _ in attempts.followsHint() } == [true, true, false, false])
            _ = attempts.nextPause()
        }
    }

    @Test func `pauses are short for as long as a change of the leader takes, and then grow to a bound`() {
        var attempts = Attempts()
        var longest = TimeAmount.zero
        for _ in 0..<Attempts.shortPauses { longest = max(longest, attempts.nextPause()) }
        #expect(longest <= .milliseconds(40))
        for _ in 0..<8 { _ = attempts.nextPause() }
        for _ in 0..<100 {
            let pause = attempts.nextPause()
            #expect(pause >= .milliseconds(160) && pause <= .milliseconds(500))
        }
    }

    @Test func `a refusal is said once a minute, and at once where it says something else`() {
        var refusals = Refusals()
        let now = NIODeadline.now()
        var news: [Bool] = []
        for (node, sentence, after) in [
            (1, "another cluster", 0), (1, "another cluster", 59), (2, "another cluster", 0), (1, "no member", 0),
            (1, "no member", 60),
        ] as [(UInt64, String, Int64)] {
            news.append(refusals.isNews(node, sentence, now: now + .seconds(after)))
        }
        #expect(news == [true, false, true, true, true])
    }
}
