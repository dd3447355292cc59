internal import Glibc
package import NIOCore
internal import NIOHTTP1
internal import Synchronization

/// What all HTTP connections of one server share: the handler, the loops, and the counts of running work.
package final class HTTPService: Sendable {
    package typealias Handler = @Sendable (HTTPExchange) async -> HTTPAnswer

    /// They carry the connections, with their TLS. Downloads keep them busy, so they should have no other work.
    let loops: [any EventLoop]
    /// A loop looks at its sockets only when no task is due. If each piece of a download were sent as it comes, a few
    /// fast downloads would keep the loop from hearing anybody else.
    private let turns: [LoopTurns]
    private let handler: Handler
    private let running = Atomic(0)
    /// By the name of the credential. No count is 0.
    private let downloads = Mutex<[String: Int]>([:])

    package init(on loops: [any EventLoop], handler: @escaping Handler) {
        self.loops = loops
        self.handler = handler
        turns = loops.map { LoopTurns($0, turn: HTTPLimits.sendingTurn) }
    }

    /// Sends a piece of a download when it has its turn on this loop.
    func inTurn(on loop: any EventLoop, _ send: @escaping () -> Void) {
        if let own = turns.first(where: { $0.loop === loop }) { own.take(send) } else { send() }
    }

    /// Answers a request in a task of its own.
    func start(_ exchange: HTTPExchange) -> Task<Void, Never> {
        running.add(1, ordering: .relaxed)
        return Task {
            await send(await handler(exchange), in: exchange)
            running.subtract(1, ordering: .relaxed)
        }
    }

    /// Waits until no request is running, for `HTTPLimits.stopPatience` at most.
    func waitForRequests() async {
        let deadline = ContinuousClock.now + HTTPLimits.stopPatience
        while running.load(ordering: .relaxed) > 0, .now < deadline {
            // Detached, so that a cancelled caller waits as well.
            await Task.detached { try? await Task.sleep(nanoseconds: 5_000_000) }.value
        }
    }

    private func send(_ answer: HTTPAnswer, in exchange: HTTPExchange) async {
        if exchange.holder == nil, [401, 403].contains(answer.status.code) {
            // This fails only if the connection is gone.
            try? await Task.sleep(nanoseconds: UInt64(TransportLimits.refusalDelay.nanoseconds))
        }
        guard answer.bodyBytes(for: exchange.head) > HTTPLimits.downloadBytesMin, let holder = exchange.holder else {
            return await exchange.send(answer)
        }
        // On a node, the writes come first. The priority belongs to the loop's thread. It is only advice.
        for loop in loops where exchange.isTLS {
            loop.execute { _ = setpriority(__priority_which_t(PRIO_PROCESS.rawValue), 0, 10) }
        }
        let count = countDownloads(of: holder, adding: 1)
        defer { countDownloads(of: holder, adding: -1) }
        let refusal = "\(HTTPLimits.downloadsMax) downloads are running, which is the limit. Try again in a moment."
        await exchange.send(count <= HTTPLimits.downloadsMax ? answer : HTTPAnswer(.serviceUnavailable, refusal))
    }

    @discardableResult
    private func countDownloads(of holder: String, adding change: Int) -> Int {
        downloads.withLock {
            let count = $0[holder, default: 0] + change
            $0[holder] = count == 0 ? nil : count
            return count
        }
    }
}
