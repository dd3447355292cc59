internal import Primitives
internal import Holdfast
internal import NIOCore

// The history of a branch. That of an upstream's commit is not known.
extension HubDoor {
    /// The commits that led to a snapshot, newest first.
    func commits(through snapshot: HubSnapshot, _ visit: Visit, as caller: Store) async throws -> WebResponse {
        let line = try await visit.inTime { try await ancestry(of: snapshot, as: caller) }
        var commits = line.filter { !$0.isDeleted }.map(HubCommit.init)
        if commits.isEmpty, snapshot.commit != HubUploads.emptyCommit {
            commits = [HubCommit(snapshot.commit, message: snapshot.message, milliseconds: snapshot.milliseconds)]
        }
        let isFormatted = visit.query.all("expand[]").contains("formatted")
        return .json(encoded: try await ByteBuffer(json: commits) { isFormatted ? $0.withHTML : $0 })
    }

    /// By the indexes of the nodes, the commits that have last changed them. One that lies far back is left out.
    func lastCommits(of nodes: [HubSnapshot.Node], in snapshot: HubSnapshot, as caller: Store) async throws -> [Int:
        HubCommit]
    {
        let line = try await ancestry(of: snapshot, as: caller)
        var (found, open) = ([Int: HubCommit](), Array(nodes.indices))
        for (step, version) in line.prefix(Limits.searchedCommitsMax).enumerated() where !open.isEmpty {
            // Only the files of its parent show what a commit has changed.
            let hasParent = version.origin.parent?.isEmpty == false
            if step + 1 < line.count ? line[step + 1].isDeleted : hasParent { break }
            let before = step + 1 < line.count ? try await catalog.snapshot(of: line[step + 1], as: caller).files : []
            let unchanged = try await offThePool { [open] in
                open.filter { index in
                    switch nodes[index] {
                    case .file(let file): before.file(at: file.path)?.etag == file.etag
                    case .folder(let path):
                        before.below(path + "/").elementsEqual(snapshot.files.below(path + "/")) {
                            ($0.path, $0.etag) == ($1.path, $1.etag)
                        }
                    }
                }
            }
            let commit = HubCommit(version)
            for index in Set(open).subtracting(unchanged) { found[index] = commit }
            open = unchanged
        }
        return found
    }

    private func ancestry(of snapshot: HubSnapshot, as caller: Store) async throws -> [ModelVersion] {
        guard let last = snapshot.version, !last.isFetched else { return [] }
        let all = try await catalog.read(as: caller) { try await $0.everyVersion(of: last.name, consistency: $1) }
        return all.filter { !$0.isPartial }.ancestry(of: last)
    }
}

extension [ModelVersion] {
    /// Among the versions of one model, this one and those that it follows, also deleted ones. A commit follows its parent,
    /// and a push follows what was pushed or committed to `main` before. Neighbours with the same files are one commit.
    func ancestry(of last: ModelVersion) -> [ModelVersion] {
        let isByTime = contains { $0.origin.isBroughtIn }
        func age(_ version: ModelVersion) -> (UInt64, Revision) {
            (isByTime ? version.publishedMilliseconds : 0, version.revision)
        }
        let byWord = Dictionary(map { ($0.version, $0) }) { $1 }
        // A tag of release 0.2.0 looks like a push without an author. It has a name and the content of an earlier version.
        var seen: Set<String> = []
        var main = sorted { age($0) < age($1) }.filter { $0.origin.kind == .push }
            .filter { $0.isDeleted || seen.insert($0.commit).inserted || UInt64($0.version) != nil || $0.author != nil }
        var line: [ModelVersion] = []
        var next: ModelVersion? =
            last.origin.kind == .branch || main.contains(where: { $0.version == last.version })
            ? last : main.last { $0.root == last.root && !$0.isDeleted } ?? last
        while let version = next {
            if line.last?.commit == version.commit, !version.isDeleted { line.removeLast() }
            if line.last?.commit != version.commit || version.isDeleted { line.append(version) }
            while main.last.map({ age($0) >= age(version) }) == true { main.removeLast() }
            next = main.last
            if let parent = version.origin.parent {
                // Each step goes back in time. After a copy, the parent's name may mean a later version.
                next = byWord[parent].flatMap { age($0) < age(version) ? $0 : nil }
            }
        }
        return line
    }
}
