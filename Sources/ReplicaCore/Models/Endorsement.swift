/// The leader's finding that a signature covers every file of a version: the value of the system key
/// `signed/NAME@VERSION`.
package struct Endorsement: Sendable, Hashable {
    /// The IDs of the signers that the signature leads to.
    package var signers: [Digest]
    /// The key that signed, and those of its certificates.
    package var keys: [Digest]

    package init(signers: [Digest] = [], keys: [Digest] = []) { (self.signers, self.keys) = (signers, keys) }

    static let allKeys: Bytes = Array("signed/".utf8)[...]
    static func key(_ name: String, _ version: String) -> Bytes { allKeys + "\(name)@\(version)".utf8 }
}

extension ModelPolicy.CodeRule {
    /// Whether a version may not have such a file.
    package func refuses(_ mark: FileMark) -> Bool {
        mark.isCode && (self == .refuse || self == .templatesOnly && mark != .template)
    }
}

extension PolicyTable {
    /// How a version breaks a policy.
    package enum Breach: Sendable, Hashable {
        case code
        /// No signer of the policy for these models has signed it.
        case unsigned(models: String)
        case withdrawn
    }

    /// Why this content may not be visible under this version or alias, if so. A version that is called `prod` needs
    /// what the alias `prod` needs, because readers cannot tell the two apart.
    package func breach(_ name: String, as word: String, _ marks: FileMarks, _ signed: Endorsement) -> Breach? {
        if codeRule(of: name).refuses(marks.worst) { return .code }
        for policy in covering(name) where policy.requiresSignature || policy.signedAliases.contains(word) {
            if isWithdrawn(signed, for: name) { return .withdrawn }
            if !policy.signers.contains(where: { signed.signers.contains($0.id) }) {
                return .unsigned(models: policy.models)
            }
        }
        return nil
    }

    /// Whether a policy of the model has withdrawn a key that the signature rests on.
    package func isWithdrawn(_ signed: Endorsement, for name: String) -> Bool {
        covering(name).contains { $0.withdrawn.contains(where: signed.keys.contains) }
    }

    /// The signers of all policies of a model, each once.
    package func signers(of name: String) -> [ModelPolicy.Signer] {
        var seen: Set<Digest> = []
        return covering(name).flatMap(\.signers).filter { seen.insert($0.id).inserted }
    }

    /// The names of those whose signature counts today.
    package func names(in signed: Endorsement, for name: String) -> [String] {
        isWithdrawn(signed, for: name) ? [] : signers(of: name).filter { signed.signers.contains($0.id) }.map(\.name)
    }
}

extension PolicyTable.Breach {
    /// The refusal for a version that exists; with nil, for one that is being published.
    package func refusal(_ name: String, _ version: String?) -> Refusal {
        let label = version.map { "\(name)@\($0)" } ?? "this version"
        let list = "See the policies with: holdfast model policy list"
        let text =
            switch self {
            case .code:
                "A policy refuses files that may run code, and \(label) has one. "
                    + (version == nil ? list : "See which with: holdfast model show \(label)")
            case .withdrawn: "The key that signed \(label) was withdrawn. Sign with another key, and push again."
            case .unsigned(let models):
                "The policy for '\(models)' needs a signature, and none of its signers is known to have signed "
                    + "\(label). " + (version == nil ? list : "Look for one with: holdfast model policy check \(label)")
            }
        return Refusal(.preconditionFailed, text)
    }
}

extension ModelReader {
    /// Who is known to have signed a version.
    package static func endorsement<Rows: RowReader & ~Copyable>(
        _ name: String, _ version: String, at revision: UInt64, rows: borrowing Rows
    ) throws(RowError) -> Endorsement {
        guard let kv = try History.key(Endorsement.key(name, version), in: .system, at: revision, rows: rows) else {
            return Endorsement()
        }
        do throws(DecodeError) {
            return try Endorsement(decoding: kv.value)
        } catch {
            throw .corrupted("the signers of a version", error)
        }
    }
}

extension Endorsement: Coded {
    package static var codedName: String { "signers of a version" }

    package func encode(into writer: inout ByteWriter) {
        signers.encode(into: &writer)
        keys.encode(into: &writer)
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> Endorsement {
        Endorsement(signers: try .decode(from: &reader), keys: try .decode(from: &reader))
    }
}
