internal import ArgumentParser
internal import Foundation
internal import Holdfast

/// `model policy set|list|delete|check`.
struct ModelPolicyCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "policy",
        abstract: "Require signatures, and refuse files that run code.",
        discussion: "Example:\n  holdfast model policy set 'team-a/*' --code refuse",
        subcommands: [Change.self, List.self, Delete.self, Check.self])

    /// `model policy set MODELS`.
    struct Change: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "set",
            abstract: "Make or change the policy of a prefix.",
            discussion: """
                Settings that you leave out stay as they are. All policies that cover a model apply to it. Versions and \
                aliases that exist stay. A signed version has the file model.sig, which model_signing writes.

                Example:
                  holdfast model policy set 'team-a/*' --code refuse
                  holdfast model policy set 'team-a/*' --signer ci.pub --require-signature
                  holdfast model policy set '*' --signer ca.pem --signed-alias prod
                  holdfast model policy set '*' --withdraw stolen.pem
                """)

        @Argument(help: "A model's name, or a prefix such as 'team-a/*'.")
        var models: String
        @Option(help: ArgumentHelp("Trust this public key or certificate too.", valueName: "file"), completion: .file())
        var signer: [String] = []
        @Option(help: ArgumentHelp("Stop trusting a key: a signer's name, or a file.", valueName: "signer"))
        var withdraw: [String] = []
        @Flag(inversion: .prefixedNo, help: "Only signed versions may be published.")
        var requireSignature: Bool?
        @Option(help: ArgumentHelp("Only signed versions may carry this alias.", valueName: "alias"))
        var signedAlias: [String] = []
        @Option(help: ArgumentHelp("Any version may carry this alias again.", valueName: "alias"))
        var noSignedAlias: [String] = []
        @Option(
            help: ArgumentHelp("Files that may run code: allow, mark, refuse or templates-only.", valueName: "rule"),
            completion: .list(ModelPolicy.CodeRule.allCases.map(\.rawValue)),
            transform: { word in
                guard let rule = ModelPolicy.CodeRule(rawValue: word) else {
                    throw ValidationError("Write allow, mark, refuse or templates-only.")
                }
                return rule
            })
        var code: ModelPolicy.CodeRule?
        @Flag(inversion: .prefixedNo, help: "Log who reads these models.")
        var protected: Bool?
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func validate() throws {
            if (signer + withdraw + signedAlias + noSignedAlias).isEmpty, requireSignature == nil, code == nil,
                protected == nil
            {
                throw ValidationError("The command changes nothing. Add a setting, such as --code refuse.")
            }
        }

        func run() async throws {
            let policy = try await global.withStore(creating: true) { try await $0.updatePolicy(for: models, change) }
            if global.json { StandardOutput.json(PolicyDocument(policy)) } else { Report.print(policy.lines) }
        }

        private func change(_ policy: inout ModelPolicy) throws(HoldfastError) {
            for word in withdraw {
                var keys = policy.signers.filter { $0.name == word }.map(\.keyID)
                if keys.isEmpty { keys = [try ModelSigner(file: word).keyID] }
                policy.signers.removeAll { keys.contains($0.keyID) }
                policy.withdrawnKeys += keys
            }
            for new in try ModelSigner.all(inFiles: signer) {
                policy.withdrawnKeys.removeAll { $0 == new.keyID }
                if !policy.signers.contains(new) { policy.signers.append(new) }
            }
            guard !policy.signers.isEmpty || requireSignature != true && signedAlias.isEmpty else {
                throw HoldfastError(
                    .invalidArgument, "The policy has no signer. Give a key or a certificate with --signer.")
            }
            policy.signedAliases = policy.signedAliases.filter { !noSignedAlias.contains($0) } + signedAlias
            policy.requiresSignature = requireSignature ?? policy.requiresSignature
            policy.code = code ?? policy.code
            policy.isProtected = protected ?? policy.isProtected
        }
    }

    /// `model policy list [MODEL]`.
    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list", abstract: "List the policies.",
            discussion: "Example:\n  holdfast model policy list team-a/llama")

        @Argument(help: "Only the policies that cover this model.")
        var model: String?
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            let policies = try await global.withStore { try await $0.policies(of: model) }
            if global.json { return StandardOutput.json(["policies": policies.map(PolicyDocument.init)]) }
            let none = ["There is no policy. Files that run code are marked, and no signature is needed."]
            Report.print(policies.isEmpty ? none : Array(policies.map(\.lines).joined(separator: [""])))
        }
    }

    /// `model policy delete MODELS`.
    struct Delete: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "delete", abstract: "Delete the policy of a prefix.",
            discussion: "Example:\n  holdfast model policy delete 'team-a/*'")

        @Argument(help: "The name or the prefix, as the list shows it.")
        var models: String
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            try await global.withStore { try await $0.deletePolicy(for: models) }
            if global.json { return StandardOutput.json(["models": models, "state": "deleted"]) }
            StandardOutput.line("deleted the policy for \(models)")
        }
    }

    /// `model policy check NAME[@VERSION]`.
    struct Check: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "check", abstract: "Let the cluster check the signature of an older version.",
            discussion: """
                The cluster checks a signature during the push. If you add its signer to a policy later, this command \
                makes the cluster accept the signature.

                Example:
                  holdfast model policy check team-a/llama@3
                """)

        @OptionGroup
        var model: ModelArgument
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            let reference = try model.reference()
            let version = try await global.withStore(showing: "check \(reference)") { store, _ in
                try await store.checkSignature(of: reference)
            }
            if global.json { return StandardOutput.json(VersionDocument(version)) }
            StandardOutput.line("\(version.reference) is signed by \(version.signerWords)")
        }
    }
}

/// A policy in `--json`.
private struct PolicyDocument: Encodable {
    var models: String
    var signers: [[String: String]]
    var withdrawnKeys: [String]
    var requiresSignature: Bool
    var signedAliases: [String]
    var code: String?
    var protected: Bool

    init(_ policy: ModelPolicy) {
        models = policy.models
        signers = policy.signers.map { ["name": $0.name, "key": $0.keyID] }
        withdrawnKeys = policy.withdrawnKeys
        requiresSignature = policy.requiresSignature
        signedAliases = policy.signedAliases
        code = policy.code?.rawValue
        protected = policy.isProtected
    }
}

extension ModelPolicy {
    fileprivate var lines: [String] {
        let needs =
            (requiresSignature ? ["needed to publish"] : []) + signedAliases.map { "needed for the alias \($0)" }
        var lines = ["policy for \(models)"]
        lines += (needs.isEmpty ? ["not needed"] : needs).map { "  signature  \($0)" }
        lines += signers.map { "  signer     \($0.name) (key \(Table.hash($0.keyID)))" }
        lines += withdrawnKeys.map { "  withdrawn  key \(Table.hash($0))" }
        if let code { lines.append("  code       \(code.rawValue)") }
        if isProtected { lines.append("  protected  reads are logged") }
        return lines
    }
}

extension ModelVersion {
    /// Who has signed it; empty for nobody.
    var signerWords: String { (signers ?? []).joined(separator: ", ") }
}

extension ModelSigner {
    /// Reads a PEM file, and names the signer after it.
    init(file path: String) throws(HoldfastError) {
        try self.init(name: Self.name(ofFile: path), pem: String(decoding: try SigningFile.read(path), as: UTF8.self))
    }
}

/// A key, a certificate or a signature on this machine.
enum SigningFile {
    static func read(_ path: String) throws(HoldfastError) -> [UInt8] {
        do {
            return try Input.file(path, limit: 16 << 20, what: "a signer or a signature")
        } catch {
            throw error.error
        }
    }
}
