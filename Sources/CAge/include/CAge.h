// The ciphers of the age format (https://age-encryption.org/v1), from libcrypto. Each function returns 1, or 0 if it fails.
#ifndef CAGE_H
#define CAGE_H

#include <stddef.h>
#include <stdint.h>

// A payload is cut into pieces of this size, and each piece is followed by its tag.
enum { CAGE_PIECE_BYTES = 65536, CAGE_TAG_BYTES = 16 };

// X25519 (RFC 7748) of a secret and a point, 32 bytes each. It fails if the result is all zero.
int cage_x25519(const uint8_t *secret, const uint8_t *point, uint8_t *result);

// Wraps a file key of 16 bytes into 32 bytes, or unwraps it: ChaCha20-Poly1305 with a nonce of zeros.
int cage_wrap(int seals, const uint8_t *key, const uint8_t *from, uint8_t *to);

// Seals or opens a whole payload (STREAM). `plain_count` counts the bytes without their tags, in both directions.
int cage_stream(int seals, const uint8_t *key, const void *from, size_t plain_count, void *to);

// MD5 into 16 bytes. It is no part of age: S3 asks for it with a list of deletions.
int cage_md5(const void *bytes, size_t count, uint8_t *digest);

#endif
