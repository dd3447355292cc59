internal import NIOCore
internal import NIOHTTP1
internal import Transport

/// A page that tells anybody, in one word, how a node or a gateway is.
enum Probe: String {
    /// Whether the process works. It never depends on another node.
    case health = "/healthz"
    /// Whether it should get requests.
    case readiness = "/readyz"

    init?(_ head: HTTPRequestHead) {
        guard head.method == .GET || head.method == .HEAD else { return nil }
        self.init(rawValue: String(head.uri.prefix { $0 != "?" }))
    }

    /// The answer. `word` gives the raw value of a `Readiness`, and is called only if the probe asks for that.
    func response(_ word: () async -> String) async -> WebResponse {
        let said = self == .health ? "ok" : await word()
        let isGood = self == .health || said == Readiness.ready.rawValue
        var response = WebResponse(.ok)
        response.answer = HTTPAnswer(isGood ? .ok : .serviceUnavailable, said)
        response.headers.add(name: "Cache-Control", value: "no-store")
        return response
    }
}

extension Store {
    /// Answers `/healthz` and `/readyz` for a gateway on this store; nil for every other request.
    ///
    /// A node's store says whether that node is ready. A client is ready if it reaches a node that has a quorum.
    package func answerProbe(_ request: WebRequest) async -> WebResponse? {
        await Probe(request.head)?.response {
            do throws(HoldfastError) {
                let report = try await router.call(
                    ClusterRequests.members, Nothing(), router.learns ? .linearizable : .stale,
                    deadline: .now() + .milliseconds(900))
                return (router.learns ? nil : report.readiness) ?? Readiness.ready.rawValue
            } catch {
                return Readiness.unavailable.rawValue
            }
        }
    }
}
