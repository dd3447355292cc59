// The newer EVP interface allocates for each digest.
#define OPENSSL_SUPPRESS_DEPRECATED
#include "CGateways.h"

#include <lz4frame.h>
#include <openssl/sha.h>

_Static_assert(sizeof(SHA256_CTX) <= sizeof(cgw_hash_state), "the state must hold libcrypto's");
_Static_assert(sizeof(SHA_CTX) <= sizeof(cgw_hash_state), "the state must hold libcrypto's");

void cgw_sha256_start(cgw_hash_state *state) { SHA256_Init((SHA256_CTX *)state); }

void cgw_sha256_update(cgw_hash_state *state, const void *bytes, size_t count) {
    SHA256_Update((SHA256_CTX *)state, bytes, count);
}

void cgw_sha256_finish(cgw_hash_state *state, uint8_t *digest) { SHA256_Final(digest, (SHA256_CTX *)state); }

void cgw_sha1_start(cgw_hash_state *state) { SHA1_Init((SHA_CTX *)state); }

void cgw_sha1_update(cgw_hash_state *state, const void *bytes, size_t count) {
    SHA1_Update((SHA_CTX *)state, bytes, count);
}

void cgw_sha1_finish(cgw_hash_state *state, uint8_t *digest) { SHA1_Final(digest, (SHA_CTX *)state); }

int cgw_lz4_unpack(const void *packed, size_t packed_count, void *plain, size_t plain_count) {
    LZ4F_dctx *context;
    if (LZ4F_isError(LZ4F_createDecompressionContext(&context, LZ4F_VERSION))) return 0;
    size_t read = packed_count, written = plain_count;
    // The result is 0 only at the end of the frame.
    const size_t expected = LZ4F_decompress(context, plain, &written, packed, &read, NULL);
    LZ4F_freeDecompressionContext(context);
    return expected == 0 && read == packed_count && written == plain_count;
}
