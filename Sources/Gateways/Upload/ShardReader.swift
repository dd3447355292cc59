internal import Primitives
internal import NIOCore

/// Reads from a Xet shard of which chunks each file consists.
///
/// All records have 48 bytes: a hash and four numbers. After the head, each file has (hash, flags, n), then n terms of
/// (xorb, flags, bytes, first chunk, end chunk), with flag bit 31 also n proofs, and with bit 30 its SHA-256. A hash of
/// all ones ends the files. What follows describes xorbs, and is not needed.
struct ShardReader: Intake {
    /// Some chunks of one xorb.
    struct Term: Sendable {
        var xorb: String
        var chunks: Range<Int>
    }

    struct File: Sendable {
        /// The client's word.
        var sha256 = ""
        var bytes: UInt64 = 0
        var terms: [Term] = []
    }

    private var files: [File] = []
    private var rest = ByteBuffer()
    private var (hasHead, hasEnded) = (false, false)
    /// The file that is being read, and the records that it still lacks.
    private var file = File()
    private var due = (terms: 0, proofs: 0, hashes: 0)
    private var records = 0

    private static let tag = Array("HFRepoMetaData\0".utf8)

    mutating func add(_ bytes: ByteBuffer) throws {
        guard !hasEnded else { return }
        rest.discardReadBytes()
        rest.writeImmutableBuffer(bytes)
        while !hasEnded, let record = rest.readSlice(length: 48) { try take(record) }
    }

    /// Returns the files that have a SHA-256. A commit cannot name others.
    func finish() throws -> [File] {
        guard hasEnded else { throw Self.malformed("it ends too early") }
        return files
    }

    private mutating func take(_ record: ByteBuffer) throws {
        func number(_ place: Int) -> Int {
            Int(record.getInteger(at: 32 + 4 * place, endianness: .little, as: UInt32.self) ?? 0)
        }
        if !hasHead {
            guard record.readableBytesView.starts(with: Self.tag), number(0) == 2 else {
                throw Self.malformed("it does not begin like one of version 2")
            }
            hasHead = true
        } else if due.terms > 0 {
            file.bytes += UInt64(number(1))
            guard number(2) < number(3), file.bytes <= Limits.uploadedFileBytesMax else {
                throw Self.malformed("a file has a term without chunks, or more than 1 TiB")
            }
            file.terms.append(Term(xorb: Self.hash(in: record), chunks: number(2)..<number(3)))
            due.terms -= 1
        } else if due.proofs > 0 {
            due.proofs -= 1
        } else if due.hashes > 0 {
            file.sha256 = Self.hash(in: record)
            files.append(file)
            due.hashes = 0
        } else if record.readableBytesView.prefix(32).allSatisfy({ $0 == 0xff }) {
            hasEnded = true
        } else {
            let (flags, terms) = (number(0), number(1))
            records += 1 + terms
            guard records <= Limits.spoolRecordsMax / 2 else {
                throw Refusal(.payloadTooLarge, "The shard has too many files and terms. Commit fewer files at once.")
            }
            (file, due) = (File(), (terms, (flags >> 31) * terms, flags >> 30 & 1))
        }
    }

    /// Xet prints a hash as four little-endian numbers.
    private static func hash(in record: ByteBuffer) -> String {
        let bytes = Array(record.readableBytesView)
        return Hex.encode((0..<32).map { bytes[$0 ^ 7] })
    }

    private static func malformed(_ reason: String) -> Refusal { Refusal(.badRequest, "This is no shard: \(reason).") }
}
