internal import CHoldfast
internal import Glibc
package import HoldfastBase
internal import ReplicaCore
internal import Storage

/// What a push will read: the files of a directory in a fixed order, what each one was when it was looked at, and where
/// it will be cut. Making it reads directories and headers only, and `cutArchives` reads more.
///
/// Invariant: (1) `files` are in the order of their paths' bytes and every path passes `ModelPath`.
package struct PushPlan: Sendable {
    /// One file to be read.
    package struct File: Sendable {
        /// The path below the model's directory.
        package var path: String
        /// What the file was when the plan was made.
        package var identity: FileIdentity
        package var layout: FileLayout
    }

    /// The files.
    package private(set) var files: [File] = []
    /// The bytes of all files.
    package private(set) var totalBytes: UInt64 = 0
    /// What is left out, and what seems to be wrong with the files.
    package private(set) var warnings: [PushWarning]
    /// What the files say against the version.
    package private(set) var wholeness = Wholeness()
    /// It has the same files, in the same order.
    private let listing: FolderListing
    private let hubNotes: HubNotes
    /// The indexes of the files that are hashed twice, because a write may not change their times.
    private var writable: Set<Int> = []
    /// The indexes of the archives of PyTorch.
    private var archives: [Int] = []

    private var root: DirectoryHandle { listing.root }

    /// Plans the push of a directory, or of one file. Blocks on the disk.
    package init(path: String, selection: FileSelection = FileSelection()) throws(HoldfastError) {
        listing = try FolderListing(path: path, selection: selection)
        hubNotes = HubNotes(of: listing)
        warnings = listing.warnings
        guard !listing.files.isEmpty else {
            let what = selection.include.isEmpty && selection.exclude.isEmpty ? "" : " that the patterns let pass"
            let sentences = ["There is nothing to push: '\(path)' holds no files\(what)."] + warnings.map(\.message)
            throw HoldfastError(.invalidArgument, sentences.joined(separator: " "))
        }
        let check = WholenessCheck(listing.files.map { ($0.path, $0.identity.bytes) })
        for entry in listing.files { try add(entry, check) }
        wholeness = check.verdict()
        wholeness.note(missing: hubNotes.missingWeights, "from this download. Fetch the rest with 'hf download'.")
        wholeness.note(unusedIncludes: listing.unusedIncludes)
        warnings += hubNotes.warnings
        try measure()
    }

    /// Replaces the plain cuts of the archives of PyTorch. It reads such a file whole, unless the file keeps earlier cuts.
    package mutating func cutArchives(_ choose: ArchiveCuts.Finder) async throws(HoldfastError) {
        guard !archives.isEmpty, case .atTensors(let earlier) = try await choose() else { return }
        for index in archives {
            let file = files[index]
            let (opened, kept) = try await WorkThreads.models.run { [self] () throws(HoldfastError) in
                let opened = try open(file)
                return (opened, try Self.cuts(of: file, opened, in: earlier))
            }
            let cuts = if let kept { kept } else { try await ZipCuts.of(opened, bytes: file.identity.bytes) }
            guard cuts.reduce(0, { $0 + UInt64($1) }) == file.identity.bytes else { throw Self.changed(file) }
            files[index].layout.chunks = cuts
        }
        try measure()
    }

    /// The cuts that an archive has in an earlier version, if it seems to be the same file. Its end tells that, because
    /// the directory of an archive has the checksums of the members. A wrong guess costs only deduplication.
    private static func cuts(
        of file: File, _ opened: OpenModelFile, in earlier: Manifest?
    ) throws(HoldfastError) -> [UInt32]? {
        guard let earlier, let old = earlier.plainFile(at: file.path, bytes: file.identity.bytes),
            let last = earlier.chunks(of: old).last
        else { return nil }
        let end = try opened.read(count: Int(last.bytes), at: old.bytes - UInt64(last.bytes))
        return end.withUnsafeBytes { SHA256.digest(of: $0) } == last.id ? earlier.chunks(of: old).map(\.bytes) : nil
    }

    /// Throws if the version is past a limit. Hashes have a fixed length, so zeros can stand for them.
    private func measure() throws(HoldfastError) {
        let draft = Manifest(
            files.map(\.layout), digests: files.map { _ in .zero },
            chunks: files.flatMap(\.layout.chunks).map { Manifest.Chunk(id: .zero, bytes: $0) })
        _ = try draft.encodedWithinLimits()
    }

    /// Opens a planned file and checks that it is still the one that was planned. Blocks on the disk.
    package func open(_ file: File) throws(HoldfastError) -> OpenModelFile {
        let (directory, name) = try root.parent(of: file.path)
        let opened = try directory.file(name, flags: O_RDONLY, following: true)
        guard FileIdentity(try opened.status()) == file.identity else { throw Self.changed(file) }
        return opened
    }

    /// Checks after reading that neither the open file nor its name has changed.
    package func checkUnchanged(_ file: File, _ opened: OpenModelFile) throws(HoldfastError) {
        guard FileIdentity(try opened.status()) == file.identity else { throw Self.changed(file) }
        let (directory, name) = try root.parent(of: file.path)
        guard let status = try directory.status(name, following: true) else {
            throw Self.fault(file.path, "vanished", .notFound)
        }
        guard FileIdentity(status) == file.identity else { throw Self.changed(file) }
    }

    /// The error of a file that is not the one that was planned.
    package static func changed(_ file: File) -> HoldfastError { fault(file.path, "changed", .preconditionFailed) }

    /// Looks at everything again after all files were read as `manifest`. Throws unless the manifest shows the directory
    /// as it is now: a program that saves a checkpoint may have been half-way through it. Blocks on the disk.
    package func check(_ manifest: Manifest) throws(HoldfastError) {
        let now = try FolderListing(path: listing.path, selection: listing.selection)
        var places = Dictionary(uniqueKeysWithValues: files.enumerated().map { (Array($1.path.utf8), $0) })
        for entry in now.files {
            guard let place = places.removeValue(forKey: Array(entry.path.utf8)) else {
                throw Self.fault(entry.path, "was added", .preconditionFailed).offeringToExclude
            }
            let file = files[place]
            guard entry.identity == file.identity else { throw Self.changed(file) }
            // Either only its attributes have changed, or the writer has set the old time again.
            let isTouched = entry.touched != listing.files[place].touched
            if isTouched || writable.contains(place), try digest(of: file) != manifest.files[place].sha256 {
                throw Self.changed(file)
            }
        }
        if let place = places.values.min() { throw Self.fault(files[place].path, "vanished", .notFound) }
        if let place = hubNotes.digests.filter({ manifest.files[$0].sha256.hex != $1 }).keys.min() {
            throw HoldfastError(
                .invalidArgument,
                "'\(files[place].path)' is damaged in the Hugging Face cache: it does not have the SHA-256 that the "
                    + "cache states. Fetch it again with 'hf download --force-download'.",
                details: ["file": files[place].path])
        }
    }

    private static func fault(_ path: String, _ event: String, _ code: HoldfastError.Code) -> HoldfastError {
        HoldfastError(
            code, "'\(path)' \(event) while it was pushed. Push again when no program writes to it.",
            details: ["file": path])
    }

    private func digest(of file: File) throws(HoldfastError) -> Digest {
        let opened = try open(file)
        var (whole, offset) = (SHA256(), UInt64(0))
        for length in file.layout.chunks {
            try opened.read(count: Int(length), at: offset).withUnsafeBytes { whole.update($0) }
            offset += UInt64(length)
        }
        return whole.finish()
    }

    /// Plans one file, and shows it to `check`.
    private mutating func add(_ entry: FolderListing.File, _ check: WholenessCheck) throws(HoldfastError) {
        let opened: OpenModelFile
        do throws(HoldfastError) {
            let (directory, name) = try root.parent(of: entry.path)
            opened = try directory.file(name, flags: O_RDONLY, following: true)
        } catch {
            throw error.code == .permissionDenied && !listing.isSingle ? error.offeringToExclude : error
        }
        let bytes = entry.identity.bytes
        if !listing.selection.allowsCredentials { try CredentialScan.check(opened, at: entry.path) }
        // The cuts of a huge sparse file would fill the memory.
        try Manifest.check(totalBytes + bytes, "bytes", atMost: ModelLimits.modelBytesMax)
        let layout = try FileLayout(path: entry.path, bytes: bytes, from: opened.read(count:at:))
        try check.look(
            at: FileBytes(count: bytes, source: opened.read(count:at:)), path: entry.path,
            hasTable: layout.kind != .plain, isShorterThanOnHub: hubNotes.shorter.contains(entry.path))
        if let warning = layout.warning { warnings.append(warning) }
        if layout.kind == .plain, try ZipCuts.apply(to: opened, bytes: bytes) { archives.append(files.count) }
        if chf_may_hide_writes(opened.descriptor) == 1 { writable.insert(files.count) }
        files.append(File(path: entry.path, identity: entry.identity, layout: layout))
        totalBytes += bytes
    }
}

extension PushPlan: PushInput {
    var fileCount: Int { files.count }
    func reader(of index: Int) -> any PushReader { Reader(files[index], of: self) }
    func changed(at index: Int) -> HoldfastError { Self.changed(files[index]) }

    func confirm(_ manifest: Manifest) async throws(HoldfastError) {
        try await WorkThreads.models.run { () throws(HoldfastError) in try check(manifest) }
    }

    private final class Reader: PushReader {
        private let file: File
        private let plan: PushPlan
        private var opened: OpenModelFile?

        init(_ file: File, of plan: PushPlan) {
            self.file = file
            self.plan = plan
        }

        func layout() -> FileLayout { file.layout }

        func read(_ count: Int, at offset: UInt64, into buffer: ChunkBuffer) async throws(HoldfastError) {
            opened = try await WorkThreads.models.run { [file, plan, opened] () throws(HoldfastError) in
                let source = if let opened { opened } else { try plan.open(file) }
                // Advice only: a file system that ignores it is no fault.
                if opened == nil { _ = posix_fadvise(source.descriptor, 0, 0, POSIX_FADV_SEQUENTIAL) }
                try buffer.read(count, of: source, at: offset, changed: PushPlan.changed(file))
                if offset + UInt64(count) == file.identity.bytes { try plan.checkUnchanged(file, source) }
                return source
            }
        }
    }
}

/// How a push cuts the archives of PyTorch.
package enum ArchiveCuts: Sendable {
    /// A push asks only if it has such a file.
    package typealias Finder = () async throws(HoldfastError) -> ArchiveCuts

    /// As `ZipCuts` does. But a file that the earlier version has too keeps its cuts.
    case atTensors(earlier: Manifest?)
    /// Every 4 MiB, as release 0.2.0 does.
    case plain
}
