internal import ArgumentParser
internal import Holdfast

/// `holdfast model …`: versions of models.
struct ModelCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "model",
        abstract: "Push, pull, check and delete models.",
        discussion: "Example:\n  holdfast model push all-minilm ./all-minilm --endpoint 127.0.0.1:7001",
        subcommands: [
            ModelPush.self, ModelCommit.self, ModelPull.self, ModelFollow.self, ModelServing.self, ModelListVerb.self,
            ModelShow.self,
            ModelVerify.self, ModelDelete.self,
            ModelUndelete.self, ModelRetire.self,
            ModelAliasCommand.self, ModelRollback.self, ModelRollout.self, ModelLogVerb.self, ModelWatch.self,
            ModelCopy.self,
            ModelDiff.self, ModelImport.self, ModelPin.self, ModelUnpin.self, ModelBlock.self, ModelUnblock.self,
            ModelEvict.self, ModelUploads.self, ModelPolicyCommand.self,
        ])
}

/// `model uploads list|abort`.
struct ModelUploads: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "uploads",
        abstract: "List or abort uploads that are not published.",
        discussion: "Example:\n  holdfast model uploads list",
        subcommands: [List.self, Abort.self])

    /// `model uploads list`.
    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list",
            abstract: "List the open uploads, and the parts that wait for a commit.",
            discussion: "Example:\n  holdfast model uploads list --json")

        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        private struct Document: Encodable {
            var uploads: [UploadDocument]
            var parts: [ModelPart]
        }

        func run() async throws {
            let (uploads, parts) = try await global.withStore { store in
                (try await store.uploads(), try await store.parts())
            }
            if global.json {
                return StandardOutput.json(Document(uploads: uploads.map { UploadDocument($0) }, parts: parts))
            }
            if uploads.isEmpty, parts.isEmpty { StandardError.line("There are no unfinished pushes.") }
            if !uploads.isEmpty { print(uploads) }
            if !uploads.isEmpty, !parts.isEmpty { StandardOutput.line("") }
            if !parts.isEmpty { print(parts) }
        }

        private func print(_ parts: [ModelPart]) {
            var table = Table([
                ("UPLOAD", .left), ("MODEL", .left), ("FOLDER", .left), ("PART", .right), ("ATTEMPT", .left),
            ])
            for part in parts { table.add([part.upload, part.name, part.folder, part.shownName, part.attempt ?? "-"]) }
            table.print()
        }

        private func print(_ uploads: [UploadStatus]) {
            var table = Table([
                ("UPLOAD", .left), ("MODEL", .left), ("VERSION", .left), ("CHUNKS", .right), ("LAST USED", .left),
            ])
            for upload in uploads {
                table.add([
                    upload.upload, upload.name, upload.version ?? "(next)", "\(upload.chunks)",
                    Units.time(milliseconds: upload.touchedMilliseconds),
                ])
            }
            table.print()
        }
    }

    /// `model uploads abort ID`.
    struct Abort: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "abort",
            abstract: "Abort an upload. Garbage collection frees its bytes.",
            discussion: "Example:\n  holdfast model uploads abort 6f1c…")

        @Argument(help: "The upload's ID, 32 hex digits. With --folder, the name of a model.")
        var id: String
        @Option(help: ArgumentHelp("Abort all parts in this folder of the model.", valueName: "name"))
        var folder: String?
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            if let folder { return try await abortParts(in: folder) }
            try await global.withStore { store in try await store.abortUpload(id) }
            if global.json {
                StandardOutput.json(["upload": id, "state": "aborted"])
            } else {
                StandardOutput.line("aborted upload \(id)")
            }
        }

        private func abortParts(in folder: String) async throws {
            let uploads = try await global.withStore { store in
                let uploads = try await store.parts(of: id).filter { $0.folder.utf8.elementsEqual(folder.utf8) }.map(
                    \.upload)
                for upload in uploads { try await store.abortUpload(upload) }
                return uploads
            }
            guard !uploads.isEmpty else {
                throw HoldfastError(
                    .notFound, "'\(folder)' of \(id) has no parts. List all parts with: holdfast model uploads list")
            }
            if global.json { return StandardOutput.json(["uploads": uploads]) }
            StandardOutput.line("aborted \(Report.count(uploads.count, "part")) of \(folder)")
        }
    }
}
