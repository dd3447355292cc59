// C that Swift cannot express: processor instructions, Linux calls hidden behind _GNU_SOURCE, libcrypto's SHA-256 and libzstd.
#ifndef CHOLDFAST_H
#define CHOLDFAST_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>
#include <time.h>

#ifdef __cplusplus
extern "C" {
#endif

// CRC32C (Castagnoli, RFC 3720 appendix B.4). `seed` is 0 for a new sum, or the value of the bytes before.
uint32_t chf_crc32c(uint32_t seed, const void *bytes, size_t count);

// SHA-256 (FIPS 180-4) of one buffer into 32 bytes.
void chf_sha256(const void *bytes, size_t count, uint8_t *digest);

// A running SHA-256, held by value: no allocation. The words are libcrypto's SHA256_CTX.
typedef struct { uint64_t words[16]; } chf_sha256_state;
void chf_sha256_start(chf_sha256_state *state);
void chf_sha256_update(chf_sha256_state *state, const void *bytes, size_t count);
void chf_sha256_finish(chf_sha256_state *state, uint8_t *digest);
// How many streams one core hashes at once, from 1 to 8.
int chf_sha256_lanes(void);
// Adds `count` of its own bytes to each state.
void chf_sha256_update_each(chf_sha256_state *states, const void *const *bytes, int streams, size_t count);

// P-256 keys. A private key is a number of 32 bytes, and a public key is a point of 65 bytes (SEC 1, uncompressed).
// The point of a private key: 1, or 0 if the number is no key.
int chf_key_point(const uint8_t *secret, uint8_t *point);
// Whether the point is on the curve.
int chf_key_is_point(const uint8_t *point);
// ECDSA over a SHA-256 digest, as DER of at most 72 bytes: their count, or 0.
size_t chf_key_sign(const uint8_t *secret, const uint8_t *digest, uint8_t *signature);
int chf_key_verify(const uint8_t *point, const uint8_t *digest, const uint8_t *signature, size_t count);
// 32 bytes by HKDF with SHA-256 and no salt (RFC 5869): 1, or 0.
int chf_key_derive(const uint8_t *secret, size_t count, const char *purpose, uint8_t *derived);

// An X.509 certificate for `point`, signed with `secret`, as DER: the count of its bytes, or 0. `subject` and `issuer`
// are common names, `names` are alternative names as in x509v3_config(5), and times are seconds since 1970.
size_t chf_certificate_make(
    const uint8_t *point, const char *subject, const char *issuer, const char *names, int may_sign, int64_t from,
    int64_t until, const uint8_t *secret, uint8_t *der, size_t capacity);
// What a certificate says. Texts end with a zero byte.
typedef struct {
    uint8_t point[65];
    char subject[65], issuer[65], uri[65];
    int64_t from, until;
    // The SHA-256 of the signed part, and the signature.
    uint8_t digest[32], signature[72];
    size_t signature_count;
} chf_certificate;
// 1, or 0 unless the bytes are one certificate with a P-256 key, and a URI as its first alternative name.
int chf_certificate_read(const uint8_t *der, size_t count, chf_certificate *read);
// Base 64 with a zero byte after it, into 4 * ((count + 2) / 3) + 1 bytes.
void chf_certificate_text(const uint8_t *der, size_t count, uint8_t *text);

// fallocate(2) with mode 0: 0, or the error number.
int chf_fallocate(int descriptor, off_t offset, off_t length);
// 1 if a program may write to this file without changing its times, and else 0: through a mapping, in a call that has
// already begun, or because the times are too coarse. To rule that out, it may sync the file. The descriptor must be open
// only for reading.
int chf_may_hide_writes(int descriptor);
// The same, as if the real-time clock showed `now`.
int chf_may_hide_writes_at(int descriptor, struct timespec now);
// sync_file_range(2) that starts write-out without waiting: 0, or the error number.
int chf_start_writeout(int descriptor, off_t offset, off_t length);
// renameat2(2) with RENAME_NOREPLACE: 0, or the error number. Without that flag it looks first and then renames.
int chf_rename_exclusive(const char *from, const char *to);
// Open flags that Glibc's module hides.
int chf_o_direct(void);
int chf_o_dsync(void);
int chf_o_cloexec(void);
// Switches O_DIRECT on or off for an open file: 0, or the error number.
int chf_set_direct(int descriptor, int is_on);
// Tells malloc to reuse freed blocks of up to `block_bytes`, and to keep `total_bytes` of them. It affects the whole process.
void chf_keep_freed_memory(int block_bytes, int total_bytes);
// Tells malloc that later threads share this many heaps. It affects the whole process.
void chf_share_heaps(int count);
// Gives the free pages inside all heaps of malloc back to the kernel.
void chf_release_freed_memory(void);
// Names the calling thread for `top -H` and `perf` (15 characters are kept).
void chf_name_thread(const char *name);
// copy_file_range(2): bytes copied, or -1 with errno set.
ssize_t chf_copy_file_range(int from, int to, size_t count);
// A non-blocking exclusive flock(2): 0, or the error number.
int chf_lock_exclusive(int descriptor);
// Gives up a lock of chf_lock_exclusive.
void chf_unlock(int descriptor);
// Random bytes of the kernel (getrandom(2)): 0, or the error number.
int chf_random(void *bytes, size_t count);

// The kernel's file encryption. Except for chf_fscrypt_lacks_key, each function returns 0 or an error number.
#define CHF_DISK_KEY_BYTES 64
#define CHF_DISK_KEY_ID_BYTES 16
#define CHF_WRAPPED_KEY_BYTES 72
#define CHF_SALT_BYTES 16
// Finds the identifier of a directory's key. ENODATA means that the directory is not encrypted.
int chf_fscrypt_identifier(int directory, uint8_t *identifier);
// Whether the kernel says that it does not have this key.
int chf_fscrypt_lacks_key(int directory, const uint8_t *identifier);
// Gives a key to the directory's file system, which answers with its identifier.
int chf_fscrypt_add_key(int directory, const uint8_t *key, uint8_t *identifier);
// Puts an empty directory under a key.
int chf_fscrypt_encrypt(int directory, const uint8_t *identifier);
// Wraps or unwraps a key. `to` has room for a wrapped key. EKEYREJECTED means a wrong secret.
int chf_key_wrap(
    int wraps, const uint8_t *secret, size_t secret_count, const uint8_t *salt, const uint8_t *from, uint8_t *to);

// How long a zstd frame (RFC 8878) says that its content is; 0 for none, or no frame.
size_t chf_zstd_size(const void *from, size_t count);
// Whether the frame's content is exactly `capacity` bytes, which are then at `to`.
int chf_zstd_expand(void *to, size_t capacity, const void *from, size_t count);

// The codec of chunks; see ChunkCodec. `base` is NULL, or as long as the raw bytes. With `vectors` 0, only plain loops run.
enum { CHF_PACK_HEAD_BYTES = 9, CHF_PACK_BYTES_MAX = 4 << 20 };
typedef struct { size_t raw, packed; int is_difference; } chf_pack_head;
// 1, or 0 if the bytes do not begin with a head.
int chf_pack_read_head(const void *packed, size_t count, chf_pack_head *head);
// Packs into `count` bytes at `to`: the packed bytes, or 0 if that would save less than a 32nd.
size_t chf_pack(void *to, const void *raw, size_t count, const void *base, int vectors);
// 1, or 0 unless `packed` is a whole packed form of `raw_count` bytes.
int chf_unpack(void *raw, size_t raw_count, const void *packed, size_t count, const void *base, int vectors);

// 1 if the bytes are equal, else 0. The time does not depend on where they differ.
int chf_same_secret(const void *left, const void *right, size_t count);

// What DER bytes are: the public key of an elliptic curve, a certificate, or neither.
enum { CHF_SIGNER_NONE, CHF_SIGNER_KEY, CHF_SIGNER_CERTIFICATE };
int chf_signer_kind(const uint8_t *der, size_t count);
// The SHA-256 of a public key, or of a certificate's key, into 32 bytes: 1, or 0 if there is no key.
int chf_signer_key_id(const uint8_t *der, size_t count, uint8_t *digest);
// Whether a key or a certificate has signed the message with ECDSA and the hash that fits its curve.
int chf_signer_verify(const uint8_t *der, size_t count, const uint8_t *message, size_t message_count,
                      const uint8_t *signature, size_t signature_count);
// Why the first of the certificates in `chain` may not sign code for the authority at that time; NULL if it may.
const char *chf_signer_chain_fault(const uint8_t *authority, size_t authority_count, const uint8_t *chain,
                                   size_t chain_count, int64_t seconds);
// Unpacks gzip, zlib or raw deflate until `to` is full, or the input ends or is damaged. Returns the bytes at `to`,
// CHF_NOT_DEFLATED if the damage comes first, or -1 without memory.
enum { CHF_NOT_DEFLATED = -2 };
ssize_t chf_inflate(uint8_t *to, uint32_t capacity, const uint8_t *from, uint32_t count, int is_raw);

// The versions of the libraries that are linked, such as "1.5.4".
const char *chf_zstd_version(void);
const char *chf_openssl_version(void);

#ifdef __cplusplus
}
#endif

// 1 if the other end of a Unix socket is this process's user or root, 0 if it is not, -1 with `errno` on failure.
int chf_peer_is_owner(int socket);

// The inode number of a file, or 0 where the file system may number its files anew at each mount: 0, or errno.
int chf_lasting_inode(int descriptor, uint64_t *inode);

#endif
