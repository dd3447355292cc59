internal import ReplicaCore

/// Decides which parts of a folder a commit takes. It never lets a part of an earlier attempt fill a gap if it can tell.
struct PartChoice {
    private let listed: [ListedPart]
    private let name: String
    private let folder: String

    init(_ listed: [ListedPart], of name: String, in folder: String) {
        (self.listed, self.name, self.folder) = (listed, name, folder)
    }

    /// The parts 0 to `count` - 1, and a warning if others stay out.
    func numbered(_ count: Int, attempt: String?, allowIncomplete: Bool) throws(HoldfastError) -> (
        [ListedPart], [PushWarning]
    ) {
        let chosen = try take((0..<count).map(String.init), advice: "Push what is missing, and commit again.")
        let attempts = Dictionary(grouping: chosen, by: \.part.name.attempt)
        // The part that was begun last belongs to the attempt that the caller most likely means.
        let meant = attempt ?? chosen.max { $0.number < $1.number }?.part.name.attempt
        let others = chosen.filter { $0.part.name.attempt != meant }
        guard others.isEmpty else {
            let which = attempt == nil ? "the newest attempt" : "the attempt"
            let wanted = meant.map { "\(which) '\($0)'" } ?? "the same attempt as the rest, which has no ID"
            throw refusal("These parts of '\(folder)' do not belong to \(wanted)", others, "Push them again.")
        }
        // Releases up to 0.3.0 have stored parts without an attempt.
        if attempts[nil] != nil, let most = chosen.map(\.part.writes).max(),
            case let older = chosen.filter({ $0.part.writes < most }), !older.isEmpty
        {
            throw refusal(
                "Only some parts of '\(folder)' were written twice or more, so these may be from an earlier attempt",
                older, "Push all parts again, with one --attempt ID.")
        }
        let rest = listed.filter { !(0..<count).contains(Int($0.part.name.part) ?? -1) }
        // Only what another attempt has written before this one began is known to be no share of this version.
        let first = chosen.map(\.number).min() ?? 0
        let shares = rest.filter { $0.part.name.attempt == meant || $0.number > first }
        guard shares.isEmpty || allowIncomplete else {
            throw refusal(
                "You have asked for \(count) parts, but '\(folder)' also has these", shares,
                "Correct the number of parts, or leave them out with --allow-incomplete.")
        }
        let text = "These parts of '\(folder)' are not in the version: \(Self.list(rest.map(\.shownName)))."
        return (chosen, rest.isEmpty ? [] : [PushWarning(.leftOut, text)])
    }

    /// The parts that are named after these files.
    func named(_ files: [String: UInt64]) throws(HoldfastError) -> [ListedPart] {
        guard !files.isEmpty else { throw HoldfastError(.invalidArgument, "Name the files to commit.") }
        let sorted = files.sorted { $0.key < $1.key }
        let chosen = try take(
            sorted.map { Part.Name(folder: folder, file: $0.key).part },
            advice: "Save again, to the same URL on all ranks.")
        let wrong = zip(chosen, sorted).filter { $0.bytes != $1.value }.map(\.0)
        guard wrong.isEmpty else {
            throw refusal(
                "These files of '\(folder)' do not have the length that was written", wrong,
                "Another job may share the folder, or the files are not in the default format of PyTorch.")
        }
        return chosen
    }

    private func take(_ names: [String], advice: String) throws(HoldfastError) -> [ListedPart] {
        let parts = Dictionary(listed.map { ($0.part.name.part, $0) }) { $1 }
        let missing = names.filter { parts[$0] == nil }.map(ListedPart.shown)
        guard missing.isEmpty else {
            let causes =
                listed.isEmpty
                ? " Parts end with a commit, a change of sites, a restore or a recovery, and they expire. See the versions with: "
                    + "holdfast model list \(name)"
                : " \(advice)"
            throw HoldfastError(
                .notFound,
                "'\(folder)' of \(name) lacks \(missing.count == 1 ? "part" : "parts") \(Self.list(missing)). "
                    + "Nothing was published.\(causes)",
                details: ["missingParts": missing.prefix(1_024).joined(separator: ",")])
        }
        return names.compactMap { parts[$0] }
    }

    private func refusal(_ subject: String, _ parts: [ListedPart], _ advice: String) -> HoldfastError {
        HoldfastError(
            .preconditionFailed, "\(subject): \(Self.list(parts.map(\.shownName))). Nothing was published. \(advice)")
    }

    /// Such as "0 to 3, 7". It names at most 20 items.
    private static func list(_ names: [String]) -> String {
        var runs: [[String]] = []
        for name in names {
            if let last = runs.last?.last.flatMap({ Int($0) }), Int(name) == last + 1 {
                runs[runs.count - 1].append(name)
            } else {
                runs.append([name])
            }
        }
        let items = runs.prefix(20).flatMap { $0.count > 8 ? ["\($0[0]) to \($0[$0.count - 1])"] : $0 }
        let more = runs.dropFirst(20).joined().count
        return items.joined(separator: ", ") + (more > 0 ? " and \(more) more" : "")
    }
}

extension ListedPart {
    /// The part in messages.
    var shownName: String { Self.shown(part.name.part) }

    fileprivate static func shown(_ name: String) -> String { name.hasPrefix("/") ? "'\(name.dropFirst())'" : name }
}
