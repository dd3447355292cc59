/// What the members of one site agree on about the things that happen without a person. It makes no revision, so the
/// other site has its own, and a restored cluster begins with an empty one. It needs `FeatureVersion.fourth`.
package struct AutomationRecord: Sendable, Hashable {
    package struct Pause: Sendable, Hashable {
        package var by: Sender.Who
        package var reason: String
        /// Milliseconds since 1970.
        package var since: UInt64
    }

    package static let reasonBytesMax = 200

    /// Nil unless a person has paused everything.
    package var pause: Pause?
    /// When one voter last took the place of another, whoever asked for it: milliseconds since 1970. 0 for never.
    package var replacedAt: UInt64 = 0

    package init() {}
}

extension AutomationRecord: Coded {
    package static var codedName: String { "record of automation" }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(replacedAt)
        writer.bool(pause != nil)
        guard let pause else { return }
        pause.by.encode(into: &writer)
        writer.text(pause.reason)
        writer.varint(pause.since)
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> AutomationRecord {
        var record = AutomationRecord()
        record.replacedAt = try reader.varint()
        guard try reader.bool() else { return record }
        record.pause = Pause(by: try .decode(from: &reader), reason: try reader.text(), since: try reader.varint())
        return record
    }
}

extension ReplicatedState {
    /// The learners that wait to take the place of a lost voter, ascending.
    package var spares: [UInt64] { members.learners.filter { roster[$0]?.wish == .spare } }
}

extension Refusal {
    /// The refusal of something that not every member may know yet.
    package static func needsUpgrade(_ what: String, to version: UInt32 = FeatureVersion.fourth) -> Refusal {
        Refusal(
            .preconditionFailed,
            "\(what) needs feature version \(version). Upgrade all nodes first: holdfast cluster status")
    }
}

extension Applier {
    /// Pauses for a reason, or resumes if there is none. A second pause changes only a reason.
    mutating func pauseAutomation(_ reason: String?, _ group: inout ApplyGroup) -> Outcome {
        guard featureVersion >= FeatureVersion.fourth else { return .refused(.needsUpgrade("Pausing")) }
        let before = automation.pause
        guard reason != before?.reason, before == nil || reason != "" else { return .done(revision: state.revision) }
        automation.pause = reason.map { .init(by: group.sender.who, reason: $0, since: before?.since ?? group.time) }
        group.action = AuditAction(reason == nil ? "automation.resume" : "automation.pause", "", reason ?? "")
        group.overlay.put(RowKey.automation, automation.encoded())
        return .done(revision: state.revision)
    }

    /// Refuses the vote that a leader gives a spare by itself, if a person's command came first in the log.
    func checkUnasked(_ change: MembershipChange, to changed: Members) throws(Refusal) {
        guard change.stamp?.sender == .cluster,
            let spare = change.steps.first(where: { $0.kind == .addVoter && roster[$0.node]?.wish == .spare })?.node
        else { return }
        guard automation.pause == nil else { throw Refusal(.preconditionFailed, "Automation is paused.") }
        guard members.learners.contains(spare), changed.voters.count == members.voters.count else {
            throw Refusal(.preconditionFailed, "The members have changed meanwhile.")
        }
    }

    /// Remembers the time of a change that exchanges voters.
    mutating func noteReplacement(by changed: Members, at time: UInt64, _ group: inout ApplyGroup) {
        guard featureVersion >= FeatureVersion.fourth, changed.voters != members.voters,
            changed.voters.count == members.voters.count
        else { return }
        automation.replacedAt = time
        group.overlay.put(RowKey.automation, automation.encoded())
    }
}
