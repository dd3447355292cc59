package import HoldfastBase
internal import Primitives
internal import ReplicaCore

/// The verdict on whether a version is whole: what its own files say against it (Docs/Design/Models.md).
///
/// The leader reaches it for every push. The push of a directory reaches it first, so that it sends nothing in vain.
package struct Wholeness: Sendable {
    /// The detail of the refusal. It names the first file that is missing or wrong.
    package static let detail = "incomplete"

    /// The finding against a version that has lost its weights. The next version without weights inherits it.
    package static let lostWeights = "This version has no weights, although an earlier one had."

    /// Files that are wrong in themselves.
    private var ofFiles: [PushWarning] = []
    /// Files that do not fit together.
    private var ofVersion: [PushWarning] = []

    /// A verdict that has found nothing.
    package init() {}

    /// Why the version may not load; empty if it is whole.
    package var findings: [PushWarning] { ofFiles + ofVersion }

    /// The verdict on the same files as one writer's share. Other parts have what seems to be missing.
    package var ofPart: Wholeness {
        var part = self
        part.ofVersion = []
        return part
    }

    /// The error for a push that does not allow an incomplete version; nil if the version is whole.
    package var refusal: HoldfastError? {
        guard let first = findings.first else { return nil }
        let shown = findings.prefix(3).map(\.message) + (findings.count > 3 ? ["More files are like that."] : [])
        return HoldfastError(
            .invalidArgument,
            "The model is incomplete, so nothing was published. \(shown.joined(separator: " ")) To publish it as it "
                + "is, add --allow-incomplete.",
            details: [Self.detail: first.paths.first ?? ""])
    }

    /// The first finding, as the value of a label; nil if the version is whole.
    package var label: String? {
        findings.first.map { first in
            let line = String(String.UnicodeScalarView(first.message.unicodeScalars.map { $0 < " " ? " " : $0 }))
            return line.shortened(toBytes: Limits.labelValueBytesMax)
        }
    }

    /// Notes a file that is wrong in itself. `fault` follows its name in a sentence.
    mutating func note(_ path: String, _ fault: String) {
        guard ofFiles.count < InspectionLimits.findingsMax else { return }
        ofFiles.append(PushWarning(.incomplete, "'\(path)' \(fault)", paths: [path]))
    }

    /// Notes that files are missing, if any. `reason` says who wants them, as the rest of a sentence.
    package mutating func note(missing paths: [String], _ reason: String) {
        guard !paths.isEmpty else { return }
        let shown = paths.prefix(3).map { "'\($0.shortened(toBytes: 200))'" }.joined(separator: ", ")
        note(
            "\(shown)\(paths.count > 3 ? " and more" : "") \(paths.count == 1 ? "is" : "are") missing \(reason)",
            paths: Array(paths.prefix(InspectionLimits.findingsMax)))
    }

    /// Notes the patterns that ask for files and have found none, if any.
    package mutating func note(unusedIncludes patterns: [String]) {
        guard let first = patterns.first else { return }
        note("No file matches --include '\(first)'. Correct or remove the pattern.", paths: patterns)
    }

    /// Notes that the version has no weights, and follows one that had.
    package mutating func noteLostWeights(beside configuration: String) {
        ofVersion.insert(PushWarning(.incomplete, Self.lostWeights, paths: [configuration]), at: 0)
    }

    /// Notes files that do not fit together.
    mutating func note(_ message: String, paths: [String]) {
        guard ofVersion.count < InspectionLimits.findingsMax else { return }
        ofVersion.append(PushWarning(.incomplete, message, paths: paths))
    }
}
