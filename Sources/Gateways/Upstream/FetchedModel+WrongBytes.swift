internal import Primitives
internal import Holdfast

// `Doubts` knows only the fetches of its own process. So the cluster records on which days the upstream has sent wrong
// bytes of a file.
extension FetchedModel {
    /// Tells all gateways and nodes that clients may have wrong bytes of this file.
    func recordWrongBytes(of file: HubSnapshot.File) async throws {
        try await store.changeMirror(of: name, [.wrongBytes(key: Self.key(of: file), day: Self.today)])
    }

    /// Refuses to resume a download if the upstream sent wrong bytes of this file yesterday or today.
    func requireSoundStart(of file: HubSnapshot.File, range header: String) async throws {
        // `WebResponse.file` reports a range outside the file.
        guard header.hasSuffix("-"), let range = try? WebResponse.range(header, of: file.bytes), range.lowerBound > 0
        else { return }
        if let day = try await state().record.wrongBytes[Self.key(of: file)], Self.today - 1 <= day {
            throw Doubts.refusal(file)
        }
    }

    private static var today: UInt64 { max(1, UInt64(WallClock.milliseconds / 86_400_000)) }

    private static func key(of file: HubSnapshot.File) -> String {
        // A file outside Git LFS has git's ID in a listing, and its SHA-256 in a version. Only its size is the same.
        file.bytes > Limits.gitFileBytesMax ? String(file.etag.prefix(40)) : String(file.bytes)
    }
}
