#include "store.h"

#include <rocksdb/env.h>
#include <rocksdb/file_system.h>

namespace holdfast_rocks {

namespace {

// A checkpoint copies its files if links are "not supported". But RocksDB says so only for EXDEV and ENOTSUP, and a file
// system without hard links answers EPERM or ENOSYS. If the cause is another one, the copy fails and names it.
class OptionalLinks final : public rocksdb::FileSystemWrapper {
public:
    OptionalLinks() : rocksdb::FileSystemWrapper(rocksdb::FileSystem::Default()) {}

    const char *Name() const override { return "holdfast.OptionalLinks"; }

    rocksdb::IOStatus LinkFile(const std::string &from, const std::string &to, const rocksdb::IOOptions &options,
                               rocksdb::IODebugContext *context) override {
        const rocksdb::IOStatus linked = target()->LinkFile(from, to, options, context);
        return linked.ok() ? linked : rocksdb::IOStatus::NotSupported(linked.ToString());
    }
};

}  // namespace

rocksdb::Env *environment() {
    // Never freed: background threads may use it while the process exits.
    static rocksdb::Env *const made = rocksdb::NewCompositeEnv(std::make_shared<OptionalLinks>()).release();
    return made;
}

}  // namespace holdfast_rocks
