internal import Primitives

/// What the models of one prefix must satisfy: the value of the system key `policy/PREFIX`.
package struct ModelPolicy: Sendable, Hashable {
    /// What happens to files that run code when they are loaded.
    package enum CodeRule: UInt8, Sendable {
        case allow = 1
        case mark = 2
        case refuse = 3
        /// Chat templates are marked, and all other code is refused.
        case templatesOnly = 4
    }

    /// A public key, or the certificate of an authority, whose signatures count.
    package struct Signer: Sendable, Hashable {
        /// The SHA-256 of `der`.
        package var id: Digest
        package var name: String
        package var der: [UInt8]

        package init(id: Digest, name: String, der: [UInt8]) { (self.id, self.name, self.der) = (id, name, der) }
    }

    /// One model's name, or the beginning of names and a `*`.
    package var models: String
    package var signers: [Signer] = []
    /// Public keys that no longer count, whatever certificate they have.
    package var withdrawn: [Digest] = []
    /// Whether only signed versions may be published.
    package var requiresSignature = false
    /// The aliases that only signed versions may carry.
    package var signedAliases: [String] = []
    /// Nil leaves the choice to a shorter prefix.
    package var code: CodeRule?
    /// Whether the nodes log who reads these models.
    package var isProtected = false

    package init(models: String) { self.models = models }

    /// Every publish walks over all policies.
    package static let countMax = 256
    /// Signers, and signed aliases, of one policy.
    package static let itemsMax = 16
    package static let withdrawnMax = 256
    /// A certificate with an RSA key of 8,192 bits has about 2,500 bytes.
    package static let signerBytesMax = 4_096

    package static let allKeys: Bytes = Array("policy/".utf8)[...]
    static func key(of models: String) -> Bytes { allKeys + models.utf8 }

    /// The models that the policy applies to.
    package var pattern: NamePattern {
        models.last == "*" ? NamePattern(prefix: String(models.dropLast())) : NamePattern(exactly: models)
    }

    package func covers(_ name: String) -> Bool { pattern.contains(Bytes(name.utf8)) }

    /// Why there can be no such policy, if so.
    package var refusal: Refusal? {
        guard Names.isModel(pattern.isPrefix ? models.dropLast() + "x" : models) else {
            return Refusal(.invalidArgument, "A policy needs a model's name or a prefix. Write it like 'team-a/*'.")
        }
        guard max(signers.count, signedAliases.count) <= Self.itemsMax, withdrawn.count <= Self.withdrawnMax else {
            return Refusal(
                .invalidArgument,
                "A policy can have \(Self.itemsMax) signers, \(Self.itemsMax) signed aliases and "
                    + "\(Self.withdrawnMax) withdrawn keys. Use fewer.")
        }
        guard signers.allSatisfy({ Names.isWord($0.name) && $0.der.count <= Self.signerBytesMax }) else {
            return Refusal(
                .invalidArgument,
                "A signer is not allowed. Use at most \(Self.signerBytesMax) bytes, and a name of letters, digits, "
                    + "'.', '_' and '-'.")
        }
        return signedAliases.lazy.compactMap { AliasChange(name: "", alias: $0, .delete).refusalOfAlias }.first
    }
}

/// The policies of a cluster. All that cover a model apply to it.
package struct PolicyTable: Sendable, Hashable {
    /// Sorted by `models`. A `*` sorts before every byte of a name, so a prefix stands before the longer ones.
    package private(set) var all: [ModelPolicy] = []

    package init() {}

    package subscript(models: String) -> ModelPolicy? {
        get { all.first { $0.models == models } }
        set {
            all.removeAll { $0.models == models }
            if let newValue { all.insert(newValue, at: all.firstIndex { $0.models > models } ?? all.count) }
        }
    }

    /// The policies of a model, the widest first.
    package func covering(_ name: String) -> [ModelPolicy] {
        all.filter { $0.covers(name) && $0.models != name } + all.filter { $0.models == name }
    }

    /// Whether the nodes log who reads this model.
    package func isProtected(_ name: String) -> Bool { all.contains { $0.isProtected && $0.covers(name) } }

    /// The rule of the narrowest policy that has one. But no policy lifts what a wider one refuses.
    package func codeRule(of name: String) -> ModelPolicy.CodeRule {
        let rules = covering(name).compactMap(\.code)
        return [.refuse, .templatesOnly].first(where: rules.contains) ?? rules.last ?? .mark
    }
}

extension ModelPolicy: Coded {
    package static var codedName: String { "policy" }

    package func encode(into writer: inout ByteWriter) {
        writer.text(models)
        writer.varint(signers.count)
        for signer in signers {
            writer.digest(signer.id)
            writer.text(signer.name)
            writer.string(signer.der[...])
        }
        withdrawn.encode(into: &writer)
        writer.bool(requiresSignature)
        writer.varint(signedAliases.count)
        for alias in signedAliases { writer.text(alias) }
        writer.byte(code?.rawValue ?? 0)
        writer.bool(isProtected)
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> ModelPolicy {
        var policy = ModelPolicy(models: try reader.text())
        for _ in 0..<(try reader.count(itemBytes: Digest.byteCount)) {
            policy.signers.append(
                Signer(id: try reader.digest(), name: try reader.text(), der: Array(try reader.string())))
        }
        policy.withdrawn = try .decode(from: &reader)
        policy.requiresSignature = try reader.bool()
        for _ in 0..<(try reader.count(itemBytes: 2)) { policy.signedAliases.append(try reader.versionName()) }
        let rule = try reader.byte()
        policy.code = CodeRule(rawValue: rule)
        policy.isProtected = try reader.bool()
        guard policy.code != nil || rule == 0, policy.refusal == nil else { throw .invalid(what: codedName) }
        return policy
    }
}
