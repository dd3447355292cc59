internal import Holdfast
internal import NIOCore
internal import NIOHTTP1
internal import Synchronization

/// What one gateway has counted since its start, and the page `/metrics` that shows it.
final class GatewayMetrics: Sendable {
    /// By the door, and then by the status.
    private let requests = Mutex<[String: [UInt: UInt64]]>([:])
    /// The downloads of mirrored files that the cluster could serve, and those that needed the upstream.
    let hits = Atomic<UInt64>(0)
    let misses = Atomic<UInt64>(0)
    /// The bytes of the files that were fetched and kept.
    let fetchedBytes = Atomic<UInt64>(0)

    /// Counts an answer, and passes it on.
    func counting(_ response: WebResponse, at door: String) -> WebResponse {
        requests.withLock { $0[door, default: [:]][response.status.code, default: 0] += 1 }
        return response
    }

    /// The page in the text format of Prometheus. As at a node, it needs a token with the right `metrics`.
    func answer(_ visit: Visit, upstream: Upstream?) async -> WebResponse {
        do {
            try visit.allow([.GET])
            guard let token = try visit.token() else { throw Caller.stranger }
            let decision = try await visit.inTime {
                try await visit.writer().checkAccess(of: token.id, to: "metrics", consistency: .stale)
            }
            guard decision.isAllowed else { throw Refusal(.forbidden, decision.reason) }
        } catch {
            return Refusal(error).hubResponse
        }
        return WebResponse(
            .ok, headers: ["Content-Type": "text/plain; version=0.0.4; charset=utf-8"],
            body: ByteBuffer(string: text(upstream: upstream)))
    }

    private func text(upstream: Upstream?) -> String {
        var text = ""
        func add(_ short: String, _ help: String, _ series: [String]) {
            let name = "holdfast_gateway_\(short)"
            text += "# HELP \(name) \(help)\n# TYPE \(name) \(short.hasSuffix("_total") ? "counter" : "gauge")\n"
            for line in series { text += "\(name)\(line)\n" }
        }
        let counted: [String] = requests.withLock { $0 }.flatMap { door, counts in
            counts.map { "{door=\"\(door)\",status=\"\($0.key)\"} \($0.value)" }
        }
        add("requests_total", "The answered requests, by door and status.", counted.sorted())
        add(
            "cache_hits_total", "Downloads of mirrored files that the cluster had.",
            [" \(hits.load(ordering: .relaxed))"])
        add("cache_misses_total", "Downloads that needed the upstream.", [" \(misses.load(ordering: .relaxed))"])
        add("fetched_bytes_total", "Bytes of the fetched files.", [" \(fetchedBytes.load(ordering: .relaxed))"])
        if let upstream {
            add(
                "upstream_up", "0 if the last request to the upstream has failed.",
                [upstream.outage == nil ? " 1" : " 0"])
        }
        return text
    }
}
