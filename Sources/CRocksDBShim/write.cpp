// A batch on its way into RocksDB's buffer. The buffer is a skip list, and finding a row's place in it is the largest
// cost of a put. So the rows of a batch are sorted, each search begins where the last row of the same kind went
// (InsertHints), and keys are compared in place.

#include "store.h"

#include <rocksdb/memtablerep.h>
#include <rocksdb/write_batch.h>

#include <algorithm>
#include <cstring>
#include <optional>
#include <vector>

using rocksdb::Slice;

namespace holdfast_rocks {

namespace {

constexpr size_t header_bytes = 12;
constexpr char delete_tag = 0, put_tag = 1;

struct Record {
    Slice key;
    Slice whole;
};

// Takes a length and that many bytes off the front.
Slice take_string(const char *&at) {
    size_t count = 0;
    for (int shift = 0;; shift += 7) {
        const auto byte = static_cast<uint8_t>(*at++);
        count |= static_cast<size_t>(byte & 0x7F) << shift;
        if (byte < 0x80) break;
    }
    at += count;
    return Slice(at - count, count);
}

// The same batch in the order of its keys; writes to one key keep their order. Nothing if it deletes a range.
std::optional<std::string> sorted(const char *bytes, size_t count) {
    std::vector<Record> records;
    for (const char *at = bytes + header_bytes; at < bytes + count;) {
        const char *start = at++;
        if (*start != put_tag && *start != delete_tag) return std::nullopt;
        const Slice key = take_string(at);
        if (*start == put_tag) take_string(at);
        records.push_back({key, Slice(start, static_cast<size_t>(at - start))});
    }
    std::sort(records.begin(), records.end(), [](const Record &left, const Record &right) {
        const int order = left.key.compare(right.key);
        return order != 0 ? order < 0 : left.whole.data() < right.whole.data();
    });
    std::string batch;
    batch.reserve(count);
    batch.append(bytes, header_bytes);
    for (const Record &record : records) batch.append(record.whole.data(), record.whole.size());
    return batch;
}

// RocksDB's own order of a buffer: by the bytes of the key, and then the newest write first. Its own comparison reaches
// this through a second virtual call and a thread's counters, and takes twice as long.
class BufferOrder final : public rocksdb::MemTableRep::KeyComparator {
public:
    Slice decode_key(const char *entry) const override { return take_string(entry); }
    int operator()(const char *left, const char *right) const override {
        return compare(take_string(left), take_string(right));
    }
    int operator()(const char *left, const Slice &right) const override { return compare(take_string(left), right); }

private:
    // Eight bytes follow each key: the kind of the write, and its sequence number in seven bytes, little-endian.
    static int compare(Slice left, Slice right) {
        const size_t left_count = left.size() - 8, right_count = right.size() - 8;
        if (const int order = memcmp(left.data(), right.data(), std::min(left_count, right_count))) return order;
        if (left_count != right_count) return left_count < right_count ? -1 : 1;
        for (size_t at = left_count + 7; at > left_count; --at) {
            if (const int order = static_cast<uint8_t>(right[at]) - static_cast<uint8_t>(left[at])) return order;
        }
        return 0;
    }
};

class BufferFactory final : public rocksdb::SkipListFactory {
public:
    using rocksdb::SkipListFactory::CreateMemTableRep;
    rocksdb::MemTableRep *CreateMemTableRep(const rocksdb::MemTableRep::KeyComparator &, rocksdb::Allocator *allocator,
                                            const rocksdb::SliceTransform *prefixes, rocksdb::Logger *log) override {
        // Never freed: background threads may use it while the process exits.
        static const BufferOrder *const order = new BufferOrder();
        return rocksdb::SkipListFactory::CreateMemTableRep(*order, allocator, prefixes, log);
    }
};

}  // namespace

rocksdb::MemTableRepFactory *make_buffer_factory() { return new BufferFactory(); }

}  // namespace holdfast_rocks

bool hfr_write(hfr_store *store, const void *bytes, size_t count, hfr_status *status) {
    const char *given = static_cast<const char *>(bytes);
    std::optional<std::string> sorted = holdfast_rocks::sorted(given, count);
    const int deletes_range = sorted ? 0 : 1;
    rocksdb::WriteBatch batch(sorted ? std::move(*sorted) : std::string(given, count));
    rocksdb::WriteOptions options;
    options.disableWAL = true;
    store->hints->range_deletions += deletes_range;
    const rocksdb::Status result = store->database->Write(options, &batch);
    store->hints->range_deletions -= deletes_range;
    return holdfast_rocks::report(result, status);
}
