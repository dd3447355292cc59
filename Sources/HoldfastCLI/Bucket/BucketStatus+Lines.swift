internal import Holdfast

// `bucket status` for people.
extension BucketStatus {
    var lines: [String] {
        var lines = ["bucket   \(url)"]
        lines.append(
            "stored   \(Units.bytes(bytes)) in \(Report.count(objects, "object")), which take \(Units.bytes(storedBytes))"
                + (badObjects > 0 ? "; of these, \(badObjects) bad" : "")
        )
        let delay = Units.span(seconds: max(delayMilliseconds / 1_000, 1))
        let when = isOwn && !isLeaving ? "; a version goes after \(delay), or when a cache needs the room" : ""
        lines.append("waiting  " + (waitingBytes == 0 ? "nothing" : Units.bytes(waitingBytes) + when))
        if let markedBytes, let graceMilliseconds, isOwn {
            let grace = Units.span(seconds: max(graceMilliseconds / 1_000, 1))
            let text = "\(Units.bytes(markedBytes)) wait for deletion: for \(grace), or longer for a backup or a hold"
            lines.append("marked   " + (markedBytes == 0 ? "nothing" : text))
        }
        let listed = listedMilliseconds.map { "at \(Units.time(milliseconds: $0))" } ?? "not yet"
        let round = "to read all takes \(Units.age(seconds: Double(readRoundSeconds)))"
        let scrub = !isOwn ? "only the bucket's owner scrubs" : scrubPercent == 0 ? "the scrub is turned off" : round
        lines.append("checked  \(listed); \(scrub)")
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

    /// What the regular check costs.
    var scrubSentences: [String] {
        guard isOwn, let now = scrubBytesPerMonth, let later = scrubBytesPerMonthAtTerabyte else { return [] }
        guard scrubPercent != 0 else { return ["The scrub is turned off, so it downloads 0 B a month."] }
        return [
            "The scrub downloads \(Units.bytes(now)) a month for today's models, and \(Units.bytes(later)) a month for 1 TB. "
                + "If traffic costs money, lower the nodes' bucketScrubPercent; 0 turns the scrub off."
        ]
    }

    var holdSentences: [String] {
        (holds ?? []).map { hold in
            guard hold.isSilent else { return "WARNING: Another cluster uses the bucket too. Its hold is \(hold.id)." }
            return "The hold \(hold.id) of another cluster is silent, and ends after the grace period."
                + (isOwn ? " If that cluster is gone for good, type: holdfast bucket purge --hold \(hold.id)" : "")
        }
    }

    private var advice: [String] {
        var lines = holdSentences
        if let holdTrouble, trouble == nil, obstacles.isEmpty {
            lines.append("WARNING: The leader cannot renew its hold. \(holdTrouble)")
        }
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
                "This cluster only reads the bucket, because it is a copy, or another cluster has taken over. If "
                    + "that owner is gone for good, type: holdfast bucket take-over")
        } else if nodes.contains(where: { $0.answers && $0.cacheBytesMax == nil }) {
            lines.append("A node without a limit drops nothing. Start it with --cache-bytes SIZE.")
        }
        return lines
    }
}
