import Foundation
import ReplicaCore
import Storage

// Gives a node with a bucket the rows of so many chunks, for Cluster/benchmarks/bucket-figures. The commands are the real ones, but
// neither the log nor the bucket gets anything. The node must be its cluster's only member, and stopped in order.
let arguments = CommandLine.arguments
guard arguments.count == 3, let total = UInt64(arguments[2]), total > 0 else {
    print("usage: ManyChunks DATA-DIRECTORY CHUNKS")
    exit(64)
}
let rows = try RowStore(path: DataLayout(arguments[1]).rows)
var applier = try Applier(loading: rows)
let before = applier.state

@MainActor @discardableResult
func run(_ command: Command) throws -> Outcome {
    var (payload, batch, output) = ([UInt8](), WriteBatch(), ApplyOutput())
    EntryPayload.append(Envelope(time: UInt64(Date().timeIntervalSince1970 * 1_000), command: command), to: &payload)
    let entry = CommittedEntry(index: applier.state.index + 1, term: before.term, content: .normal(payload))
    try applier.apply([entry], reader: rows, hash: SHA256.self, into: &batch, output: &output)
    try rows.write(batch)
    let outcome = output.outcomes[0].outcome
    if case .refused(let refusal) = outcome { throw refusal }
    return outcome
}

guard let bucket = applier.bucket else { throw Refusal(.notFound, "The node has no bucket.") }
// A version has 100 GB. The chunks ascend, which saves RocksDB the work of a long life but leaves the same rows.
for first in stride(from: 0, to: total, by: 25_000) {
    let ids = (first..<min(first + 25_000, total)).map { number in
        ChunkID(number * (.max / total), .random(in: 0 ... .max), .random(in: 0 ... .max), .random(in: 0 ... .max))
    }
    let (upload, name) = (UploadID(1, first + 1), "many/m\(first / 25_000)")
    try run(.uploadBegin(upload, name: name, version: nil))
    for start in stride(from: 0, to: ids.count, by: Limits.bucketBatchMax) {
        let some = Array(ids[start...].prefix(Limits.bucketBatchMax))
        try run(.uploadAdd(upload, first: UInt64(start), ids: some))
        let stored = some.map {
            BucketRow(
                BucketObject(chunk: $0, generation: bucket.generation, random: .random(in: 0 ... .max)),
                rawBytes: 4 << 20,
                storedBytes: 2_800_000)
        }
        try run(.bucket(bucket.number, .stored(batch: applier.bucket?.batches ?? 0, stored)))
    }
    let publication = Publication(
        upload: upload, name: name, version: nil, root: ids[0], bytes: UInt64(ids.count) << 22,
        chunks: UInt64(ids.count),
        files: 1, durableOn: applier.members.voters.map { Publication.Receipt(node: $0, incarnation: .zero) })
    guard case .model(let model) = try run(.publish(publication)) else { continue }
    try run(.bucket(bucket.number, .whole(upload, number: model.record.uploadNumber, losses: bucket.losses)))
}
var (state, batch) = (applier.state, WriteBatch())
state.index = before.index
// The row of the applied state, as Docs/Reference/DataFormat.md gives it.
batch.put([UInt8(ascii: "m"), 1], state.encoded())
try rows.write(batch)
try rows.flush()
