// What the gateways need from libcrypto, liblz4 and libyaml. Swift calls only libyaml directly.
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <yaml.h>

// A running hash, held by value. The words are libcrypto's SHA256_CTX or SHA_CTX.
typedef struct { uint64_t words[16]; } cgw_hash_state;

void cgw_sha256_start(cgw_hash_state *state);
void cgw_sha256_update(cgw_hash_state *state, const void *bytes, size_t count);
// Writes 32 bytes.
void cgw_sha256_finish(cgw_hash_state *state, uint8_t *digest);

void cgw_sha1_start(cgw_hash_state *state);
void cgw_sha1_update(cgw_hash_state *state, const void *bytes, size_t count);
// Writes 20 bytes.
void cgw_sha1_finish(cgw_hash_state *state, uint8_t *digest);

// Unpacks one whole LZ4 frame. Returns 1 only if the frame takes all of `packed` and fills all of `plain`.
int cgw_lz4_unpack(const void *packed, size_t packed_count, void *plain, size_t plain_count);
