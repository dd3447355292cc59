import Foundation
import NIOPosix
import TestRows

@testable import ObjectStores
@testable import ReplicaCore

/// What backups are kept in: the tar file of `holdfast snapshot save`, and the segments of the archive. The first byte
/// chooses.
enum FuzzContainer {
    /// Each input is written to this file. For speed, it lies in memory if the machine has `/dev/shm`.
    private static let path: String = {
        atexit { unlink(FuzzContainer.path) }
        return "\(access("/dev/shm", W_OK) == 0 ? "/dev/shm" : NSTemporaryDirectory())/holdfast-fuzz-\(getpid())"
    }()

    static func run(_ bytes: [UInt8]) {
        var input = Input(bytes)
        switch input.below(4) {
        case 0: _ = opens(input.rest())
        case 1: tar(&input)
        case 2: for segment in (try? [FeedSegment](decoding: input.rest())) ?? [] { replay(segment) }
        default: archive(&input)
        }
    }

    private static func opens(_ file: [UInt8]) -> Bool {
        do {
            try Data(file).write(to: URL(fileURLWithPath: path))
        } catch {
            preconditionFailure("'\(path)' cannot be written: \(error)")
        }
        return (try? TarStore(reading: path, threads: .singleton)) != nil
    }

    /// Makes a valid tar file, and then damages it.
    private static func tar(_ input: inout Input) {
        var file: [UInt8] = []
        for number in 0..<input.below(4) {
            let content = input.take(input.below(64))
            file += TarFormat.header(name: "objects/\(number)", bytes: content.count) + content
            file += [UInt8](repeating: 0, count: TarFormat.padding(after: content.count))
        }
        file += TarFormat.end
        precondition(opens(file), "a whole file is refused")
        while !input.isEmpty {
            let place = (input.below(256) << 8 | input.below(256)) % max(file.count, 1)
            switch input.below(3) {
            case 0 where !file.isEmpty: file[place] ^= input.byte()
            case 1: file.removeSubrange(place...)
            default: file.append(input.byte())
            }
        }
        _ = opens(file)
    }

    /// Makes a segment with right hashes over any keys and values. Random bytes alone would never pass the hashes.
    private static func archive(_ input: inout Input) {
        var (position, entries) = (SitePosition.start, [FeedEntry]())
        while !input.isEmpty, entries.count < 8 {
            let (kind, key) = (input.below(3), input.take(input.below(32))[...])
            let effect: FeedEntry.Effect =
                kind == 0
                ? .delete(.user, .prefix(key))
                : .put(kind == 1 ? .user : .system, key: key, value: input.take(input.below(256))[...], lease: 0)
            let entry = FeedEntry(revision: position.revision + 1, effects: [effect])
            position = SitePosition(revision: entry.revision, hash: entry.hash(after: position.hash, digest))
            entries.append(entry)
        }
        guard var segment = try? FeedSegment(after: 0, bytesMax: 1, at: AppliedState(), rows: ArrayRows()) else {
            preconditionFailure("an empty feed has no segment")
        }
        (segment.entries, segment.through) = (entries, position)
        replay(segment)
    }

    private static func replay(_ segment: FeedSegment) {
        precondition((try? FeedSegment(decoding: segment.encoded())) == segment, "a segment changes when it is stored")
        var (rows, batch) = (ArrayRows(), WriteBatch())
        Applier.format(members: Members(voters: [1]), into: &batch)
        guard (try? rows.write(batch)) != nil, var applier = try? Applier(loading: rows) else {
            preconditionFailure("new rows cannot be read")
        }
        guard (try? applier.replay(segment, rows: rows, digest, while: { _, _ in true })) != nil else { return }
        precondition(segment.through.revision == 0 || applier.position == segment.through, "a replay ends elsewhere")
    }

    private static func digest(_ bytes: UnsafeRawBufferPointer) -> Digest {
        var hash = FuzzHash()
        hash.update(bytes)
        return hash.finish()
    }
}
