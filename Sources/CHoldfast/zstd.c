#include "CHoldfast.h"

#include <zstd.h>

size_t chf_zstd_size(const void *from, size_t count) {
    unsigned long long size = ZSTD_getFrameContentSize(from, count);
    return size == ZSTD_CONTENTSIZE_UNKNOWN || size == ZSTD_CONTENTSIZE_ERROR ? 0 : (size_t)size;
}

int chf_zstd_expand(void *to, size_t capacity, const void *from, size_t count) {
    size_t written = ZSTD_decompress(to, capacity, from, count);
    return !ZSTD_isError(written) && written == capacity;
}

const char *chf_zstd_version(void) { return ZSTD_versionString(); }
