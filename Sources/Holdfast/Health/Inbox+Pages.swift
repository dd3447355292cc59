internal import NIOCore
internal import NIOHTTP1
internal import ReplicaCore
internal import Transport

extension Inbox {
    /// What the member answers over HTTPS: its metrics, and on all other paths what `handler` says. The member answers
    /// the probes unless the handler has pages of that name.
    func answer(
        _ exchange: HTTPExchange, orAsk handler: (@Sendable (WebRequest) async -> WebResponse?)?
    ) async -> HTTPAnswer {
        let isForMetrics = exchange.head.uri.prefix { $0 != "?" } == "/metrics"
        let arrival = NIODeadline.now()
        let response = isForMetrics ? nil : await handler?(WebRequest(exchange: exchange))
        if let probe = Probe(exchange.head) {
            if let response, response.status != .notFound { return response.answer }
            let parts = handler == nil || response != nil ? member?.parts : nil
            return await probe.response { (parts?.readiness ?? .unavailable).rawValue }.answer
        }
        if !isForMetrics, handler != nil {
            member?.service.figures.requestTimes.http.add(since: arrival)
            return response?.answer ?? HTTPAnswer(.serviceUnavailable, "The node is starting or stopping.")
        }
        guard exchange.head.method == .GET else { return Self.page(.methodNotAllowed, "Use GET.\n") }
        guard isForMetrics else { return Self.page(.notFound, "There is no such page. Try /metrics.\n") }
        let words = exchange.head.headers.first(name: "Authorization")?.split(separator: " ") ?? []
        let token = words.count == 2 && words[0].lowercased() == "bearer" ? String(words[1]) : ""
        do {
            return try await metrics(
                for: token, at: exchange.peer, isStrict: exchange.head.uri == "/metrics?names=strict")
        } catch {
            return Self.page(.serviceUnavailable, "\(error)\n")
        }
    }

    /// The token needs what the same request needs on any other connection.
    ///
    /// - Parameter isStrict: leaves out the one released name that breaks the naming rules of Prometheus.
    private func metrics(for token: String, at address: String, isStrict: Bool) async throws(HoldfastError)
        -> HTTPAnswer
    {
        guard let member else { throw HoldfastError(.unavailable, "The node is starting or stopping.") }
        do throws(HoldfastError) {
            let sender = try await member.service.gate.sender(of: token, at: address)
            do throws(HoldfastError) {
                try member.state.require(NodeRequests.metrics.access, of: sender)
            } catch {
                member.accessLog.answered(sender, with: error)
                throw error
            }
        } catch {
            if error.code == .unavailable { throw error }
            return Self.page(error.code == .permissionDenied ? .forbidden : .unauthorized, error.message + "\n")
        }
        do {
            let metrics = try await LocalTarget(name: member.endpoint, inbox: self)
                .call(NodeRequests.metrics, Nothing(), deadline: .now() + .seconds(10))
            guard isStrict else { return Self.page(.ok, metrics.text) }
            let lines = metrics.text.split(separator: "\n").filter { !$0.contains("holdfast_certificate_days_left") }
            return Self.page(.ok, lines.joined(separator: "\n") + "\n")
        } catch {
            throw error.error
        }
    }

    private static func page(_ status: HTTPResponseStatus, _ text: String) -> HTTPAnswer {
        var headers: HTTPHeaders = ["Content-Type": "text/plain; version=0.0.4; charset=utf-8"]
        if status == .unauthorized { headers.add(name: "WWW-Authenticate", value: "Bearer") }
        return HTTPAnswer(status, headers: headers, body: ByteBuffer(string: text))
    }
}
