#include "store.h"

#include <rocksdb/env.h>
#include <rocksdb/file_system.h>

namespace holdfast_rocks {

namespace {

class RowFiles final : public rocksdb::FileSystemWrapper {
public:
    RowFiles() : rocksdb::FileSystemWrapper(rocksdb::FileSystem::Default()) {}

    const char *Name() const override { return "holdfast.RowFiles"; }

    // A checkpoint copies its files if links are "not supported". But RocksDB says so only for EXDEV and ENOTSUP, and a
    // file system without hard links answers EPERM or ENOSYS. If the cause is another one, the copy fails and names it.
    rocksdb::IOStatus LinkFile(const std::string &from, const std::string &to, const rocksdb::IOOptions &options,
                               rocksdb::IODebugContext *context) override {
        const rocksdb::IOStatus linked = target()->LinkFile(from, to, options, context);
        return linked.ok() ? linked : rocksdb::IOStatus::NotSupported(linked.ToString());
    }

    // A table takes room only as it grows. Else a compaction takes up to 35 MiB at once, however little it writes. On a
    // disk that is almost full, this is the room that flushes need.
    rocksdb::FileOptions OptimizeForCompactionTableWrite(const rocksdb::FileOptions &options,
                                                         const rocksdb::ImmutableDBOptions &database) const override {
        rocksdb::FileOptions optimized = target()->OptimizeForCompactionTableWrite(options, database);
        optimized.allow_fallocate = false;
        return optimized;
    }
};

}  // namespace

rocksdb::Env *environment() {
    // Never freed: background threads may use it while the process exits.
    static rocksdb::Env *const made = rocksdb::NewCompositeEnv(std::make_shared<RowFiles>()).release();
    return made;
}

}  // namespace holdfast_rocks
