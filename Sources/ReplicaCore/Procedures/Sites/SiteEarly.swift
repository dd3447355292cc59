internal import Synchronization

/// Brings chunks of uploads that the primary has not published yet, beside the polls: what is pushed there crosses the
/// link meanwhile, and rows behind the publish wait only for the rest of it.
///
/// Nothing of it is replicated: the chunks lie on the leader's disk, named by no row, and are pinned until their
/// version is staged or the primary has given the upload up. After a change of the leader the next one asks the others
/// before it asks the primary.
///
/// Invariant: nothing of it is under way while a version's own chunks are brought (`rest`), so a chunk crosses once.
final class SiteEarly<Node: SiteServices>: Sendable {
    /// What is held of one upload.
    private struct Held {
        var number: UInt64
        /// The ordinals below are here.
        var next: UInt64 = 0
        var pins: [any Sendable] = []
        /// Those of which some are not here yet.
        var tried: (any Sendable)?
    }

    private let node: Node
    private let settings: SiteSettings
    private let held = Mutex<[UploadID: Held]>([:])
    private let work = Mutex<Task<Void, Never>?>(nil)

    init(node: Node, settings: SiteSettings) {
        self.node = node
        self.settings = settings
    }

    /// Works beside the caller from now on, unless it does already; whom it asks is looked up each time, since epochs
    /// and addresses change.
    func goOn() {
        work.withLock { work in
            if work == nil { work = node.start { await self.run() } }
        }
    }

    /// Returns when nothing of it is under way; what is here stays.
    func rest() async {
        let task = work.withLock { work in
            defer { work = nil }
            return work
        }
        task?.cancel()
        await task?.value
    }

    /// Ends it, and lets go of what is held.
    func end() async {
        await rest()
        held.withLock { $0.removeAll() }
    }

    private func run() async {
        var pause = Duration.zero
        while await node.sleeps(pause) {
            pause = settings.earlyPause
            do throws(Refusal) {
                try await pass()
            } catch {
                node.log(.debug, "Running pushes could not be copied ahead.", ["error": error.message])
                if error.code == .resourceExhausted {
                    held.withLock { $0.removeAll() }
                    pause = settings.earlyFullPause
                }
            }
        }
    }

    /// Everything that can be had now.
    private func pass() async throws(Refusal) {
        let site = node.state.site
        guard let peer = site.peer else { return }
        let epoch = site.epoch
        try requireUse(epoch)
        let uploads = try await node.uploads(at: peer)
        guard uploads.epoch == epoch, node.state.site.epoch == epoch else { return }
        let revision = try await node.view().state.revision
        held.withLock { held in
            held = held.filter { !uploads.isOver($0.key, number: $0.value.number, at: revision) }
        }
        for upload in uploads.open {
            try requireUse(epoch)
            do throws(Refusal) {
                try await bring(upload, epoch: epoch, from: peer)
            } catch {
                if error.code == .resourceExhausted { throw error }
                // One that is named before it is there: the next look finds it.
                node.log(
                    .debug, "A running push could not be copied ahead.",
                    ["upload": "\(upload.id)", "error": error.message])
            }
        }
    }

    private func requireUse(_ epoch: UInt64) throws(Refusal) {
        let site = node.state.site
        guard !Task.isCancelled, node.leads, site.role == .standby, site.epoch == epoch else {
            throw Refusal(.unavailable, "This site has stopped fetching chunks ahead of their version.")
        }
    }

    private func bring(_ upload: SiteUploads.Upload, epoch: UInt64, from peer: SitePeer) async throws(Refusal) {
        var next = held.withLock { held in
            if held[upload.id]?.number != upload.number { held[upload.id] = Held(number: upload.number) }
            return held[upload.id]?.next ?? 0
        }
        while next < upload.chunks {
            let ids = try await node.chunks(of: upload.id, number: upload.number, from: next, at: peer)
                .prefix(Int(min(upload.chunks - next, UInt64(Int32.max))))
            guard !ids.isEmpty else { return }
            for first in stride(from: ids.startIndex, to: ids.endIndex, by: settings.earlyWindow) {
                try requireUse(epoch)
                let some = Array(ids[first..<min(first + settings.earlyWindow, ids.endIndex)])
                // Before they are here: a sweep looks at the pins last.
                let pin = node.pin(some)
                held.withLock { $0[upload.id]?.tried = pin }
                try await node.gather(some, from: peer, isEarly: true)
                next += UInt64(some.count)
                held.withLock { [next] held in
                    guard held[upload.id]?.number == upload.number else { return }
                    held[upload.id]?.next = next
                    held[upload.id]?.pins.append(pin)
                    held[upload.id]?.tried = nil
                }
            }
        }
    }
}
