internal import Holdfast

// `bucket status` for people.
extension BucketStatus {
    var lines: [String] {
        var lines = ["bucket   \(url)"]
        lines.append(
            "stored   \(Units.bytes(bytes)) in \(Report.count(objects, "object")), which take \(Units.bytes(storedBytes))"
        )
        let delay = Units.span(seconds: delayMilliseconds / 1_000)
        let when = isOwn && !isLeaving ? "; a version goes after \(delay), or when a cache needs the room" : ""
        lines.append("waiting  " + (waitingBytes == 0 ? "nothing" : Units.bytes(waitingBytes) + when))
        let listed = listedMilliseconds.map { "at \(Units.time(milliseconds: $0))" } ?? "not yet"
        lines.append("checked  \(listed); to read all takes \(Units.age(seconds: Double(readRoundSeconds)))")
        var table = Table([
            ("NODE", .right), ("CACHE", .right), ("LIMIT", .right), ("READS", .right), ("FROM CACHE", .right),
        ])
        for node in nodes where node.answers {
            let share = 100 - 100 * Double(min(node.bucketReads, node.reads)) / Double(max(node.reads, 1))
            table.add([
                "\(node.id)", node.cacheBytes.map(Units.bytes) ?? "-", node.cacheBytesMax.map(Units.bytes) ?? "none",
                "\(node.reads)", node.reads == 0 ? "-" : Units.decimal(share, 0) + " %",
            ])
        }
        return lines + [""] + table.lines + (advice.isEmpty ? [] : [""] + advice)
    }

    /// What keeps single nodes from using the bucket.
    var obstacles: [String] {
        nodes.compactMap { node in
            node.answers ? node.trouble.map { "Node \(node.id): \($0)" } : "Node \(node.id) does not answer."
        }
    }

    private var advice: [String] {
        var lines: [String] = []
        if let trouble { lines.append("WARNING: The leader cannot store chunks. \(trouble)") }
        lines += obstacles.filter { obstacle in trouble.map { !obstacle.hasSuffix($0) } ?? true }.map {
            "WARNING: " + $0
        }
        if badObjects > 0 {
            lines.append(
                "WARNING: Missing, damaged or archived objects: \(badObjects). See the models with: holdfast status")
        }
        if isLeaving {
            lines.append("The cluster is leaving the bucket. Every node fetches all models.")
        } else if !isOwn {
            lines.append(
                "This cluster only reads the bucket, because it was restored, recovered, copied or replaced. If the "
                    + "former owner is gone for good, type: holdfast bucket take-over")
        } else if nodes.contains(where: { $0.answers && $0.cacheBytesMax == nil }) {
            lines.append("A node without a limit drops nothing. Start it with --cache-bytes SIZE.")
        }
        return lines
    }
}
