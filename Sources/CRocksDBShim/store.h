// What the files of the shim share. Nothing but the two opaque types leaves namespace-less scope: librocksdb exports
// weak symbols of classes with plain names, and a class of ours with such a name would replace one of them.
#pragma once

#include "CRocksDBShim.h"

// Since RocksDB 8.0, cache.h only names the class.
#if __has_include(<rocksdb/advanced_cache.h>)
#include <rocksdb/advanced_cache.h>
#endif
#include <rocksdb/cache.h>
#include <rocksdb/db.h>
#include <rocksdb/listener.h>
#include <rocksdb/slice_transform.h>
#include <rocksdb/status.h>

#include <atomic>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <shared_mutex>
#include <string>

namespace holdfast_rocks {

// What happens in the background, as listeners reported it.
struct BackgroundState {
    std::mutex mutex;
    // Notified when a flush ended or an error came.
    std::condition_variable changed;
    // The worst background error that stands, and the worst one since the last Resume began.
    rocksdb::Status error;
    rocksdb::Status since_resume;
    std::atomic<uint64_t> count{0};
    // Everything up to this sequence number is in table files that the manifest names: flushes are installed in order.
    uint64_t flushed = 0;
};

// Fills `status` from a failure. Returns whether `result` was a success.
bool report(const rocksdb::Status &result, hfr_status *status);

// The prefix of an MVCC row: everything up to the mark that ends its key (0x00 0x01). Rows of other kinds have none.
// Returns its length, or 0.
size_t row_prefix(const char *bytes, size_t count);

const rocksdb::SliceTransform *make_row_prefix_transform();

// Has RocksDB remember where the last row of each kind went into its buffer. The first byte of a key is its kind.
struct InsertHints final : rocksdb::SliceTransform {
    // Batches that delete a range and are being written. They must get no hints: RocksDB 7.8 would share one hint
    // between its list of rows and its list of ranges, and lose rows (facebook/rocksdb pull request 12558).
    std::atomic<int> range_deletions{0};

    const char *Name() const override { return "holdfast.InsertHints"; }
    bool InDomain(const rocksdb::Slice &key) const override { return !key.empty() && range_deletions == 0; }
    rocksdb::Slice Transform(const rocksdb::Slice &key) const override { return rocksdb::Slice(key.data(), 1); }
};

// Makes the buffers that take writes: RocksDB's skip lists, with a quicker comparison of keys.
rocksdb::MemTableRepFactory *make_buffer_factory();

// The operating system as RocksDB sees it: a checkpoint also works without hard links.
rocksdb::Env *environment();

// Where RocksDB's warnings about the database in `directory` go.
std::shared_ptr<rocksdb::Logger> make_log(const std::string &directory, bool read_only);

}  // namespace holdfast_rocks

struct hfr_store {
    std::unique_ptr<rocksdb::DB> database;
    std::shared_ptr<rocksdb::Cache> cache;
    std::shared_ptr<holdfast_rocks::BackgroundState> background;
    std::shared_ptr<holdfast_rocks::InsertHints> hints = std::make_shared<holdfast_rocks::InsertHints>();
    // Shared by the calls that ask RocksDB for a flush. hfr_resume takes it alone.
    std::shared_mutex flush_requests;
    bool has_prefixes;
};
