// The known answers of the C modules, for a processor on which the Swift tests cannot run. Tests/arm64 runs this.
//
// A wrong answer ends the program. Results that no standard gives are printed, so that two processors can be compared.
#define _GNU_SOURCE
#include "CAge.h"
#include "CGateways.h"
#include "CHoldfast.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <lz4frame.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>
#include <zlib.h>
#include <zstd.h>

enum { bytes_max = CHF_PACK_BYTES_MAX };
static uint8_t noise[bytes_max], base[bytes_max], raw[bytes_max], packed[bytes_max], other[bytes_max];

static const char *hex(const uint8_t *bytes, size_t count) {
    static char text[2 * 72 + 1];
    for (size_t i = 0; i < count; i++) sprintf(text + 2 * i, "%02x", bytes[i]);
    return text;
}

static int is(const uint8_t *bytes, const char *text) { return strcmp(hex(bytes, strlen(text) / 2), text) == 0; }

static void from_hex(uint8_t *bytes, const char *text) {
    for (; *text; text += 2) sscanf(text, "%2hhx", bytes++);
}

static void show(const char *name, const uint8_t *bytes, size_t count) {
    uint8_t digest[32];
    chf_sha256(bytes, count, digest);
    printf("%s: %zu bytes, %s\n", name, count, hex(digest, 32));
}

static void check_crc(void) {
    // RFC 3720, appendix B.4.
    uint8_t block[32] = {0};
    assert(chf_crc32c(0, block, 32) == 0x8a9136aa);
    assert(chf_crc32c(0, memset(block, 0xff, 32), 32) == 0x62a8ab43);
    assert(chf_crc32c(0, "123456789", 9) == 0xe3069283);
    // Each alignment and many lengths, against the definition, which takes one bit at a time.
    for (size_t start = 0; start < 8; start++) {
        uint32_t sum = ~0u;
        for (size_t count = 1; count < 7000; count++) {
            sum ^= noise[start + count - 1];
            for (int bit = 0; bit < 8; bit++) sum = sum >> 1 ^ (sum & 1 ? 0x82f63b78 : 0);
            if (count > 64 && count % 61) continue;
            assert(chf_crc32c(0, noise + start, count) == ~sum);
            assert(chf_crc32c(chf_crc32c(0, noise + start, count / 3), noise + start + count / 3, count - count / 3) == ~sum);
        }
    }
}

static void check_hashes(void) {
    // The examples of FIPS 180 and RFC 1321.
    const char *of_abc = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
    uint8_t digest[32], alone[32];
    chf_sha256("abc", 3, digest);
    assert(is(digest, of_abc));
    chf_sha256(memset(raw, 'a', 1000000), 1000000, digest);
    assert(is(digest, "cdc76e5c9914fb9281a1c7e284d73e67f1809a48a497200e046d39ccc7112cd0"));
    cgw_hash_state state;
    cgw_sha256_start(&state), cgw_sha256_update(&state, "abc", 3), cgw_sha256_finish(&state, digest);
    assert(is(digest, of_abc));
    cgw_sha1_start(&state), cgw_sha1_update(&state, "abc", 3), cgw_sha1_finish(&state, digest);
    assert(is(digest, "a9993e364706816aba3e25717850c26c9cd0d89d"));
    assert(cage_md5("abc", 3, digest) && is(digest, "900150983cd24fb0d6963f7d28e17f72"));
    for (int streams = 1; streams <= 8; streams++) {
        chf_sha256_state states[8];
        const void *starts[8];
        for (int lane = 0; lane < streams; lane++) chf_sha256_start(states + lane), starts[lane] = noise + lane;
        chf_sha256_update_each(states, starts, streams, 10001);
        for (int lane = 0; lane < streams; lane++) {
            chf_sha256_finish(states + lane, digest), chf_sha256(starts[lane], 10001, alone);
            assert(memcmp(digest, alone, 32) == 0);
        }
    }
}

static void check_keys(void) {
    // RFC 6979, appendix A.2.5.
    uint8_t secret[32], point[65], digest[32], signature[72], der[1024];
    from_hex(secret, "c9afa9d845ba75166b5c215767b1d6934e50c3db36e89b127b8a622b120f6721");
    assert(chf_key_point(secret, point) && chf_key_is_point(point));
    assert(is(point, "0460fed4ba255a9d31c961eb74c6356d68c049b8923b61fa6ce669622e60f29fb6"
                     "7903fe1008b8bc99a41ae9e95628bc64f2f1b20c2d7e9f5177a3c294d4462299"));
    from_hex(signature, "3046022100efd48b2aacb6a8fd1140dd9cd45e81d69d2c877b56aaf991c34d0ea84eaf3716"
                        "022100f7cb1c942d657c41d436c7a1b6e29f65f3e900dbb9aff4064dc4ab2f843acda8");
    chf_sha256("sample", 6, digest);
    assert(chf_key_verify(point, digest, signature, 72) && !chf_key_verify(point, noise, signature, 72));
    size_t count = chf_certificate_make(point, "node", "root", "URI:holdfast:1", 0, 1, 1ll << 32, secret, der, sizeof der);
    assert(chf_signer_verify(der, count, (const uint8_t *)"sample", 6, signature, 72));
    chf_certificate read;
    assert(chf_certificate_read(der, count, &read) && read.until == 1ll << 32 && strcmp(read.uri, "holdfast:1") == 0);
    assert(chf_key_verify(point, read.digest, read.signature, read.signature_count));
    assert(chf_key_verify(point, digest, signature, chf_key_sign(secret, digest, signature)));
    // RFC 5869, appendix A.3.
    assert(chf_key_derive(memset(secret, 0x0b, 22), 22, "", digest));
    assert(is(digest, "8da4e775a563c18f715f802a063c5a31b8a11f5c5ee1879ec3454e5f3c738d2d"));
}

static void check_ciphers(void) {
    // RFC 7748, section 6.1.
    uint8_t secret[32], result[32];
    from_hex(secret, "77076d0a7318a57d3c16c17251b26645df4c2f87ebc0992ab177fba51db92c2a");
    assert(cage_x25519(secret, (uint8_t[32]){9}, result));
    assert(is(result, "8520f0098930a754748b7ddcb43ef75a0dbf3a0d26381af4eba4a98eaa9b4e6a"));
    // RFC 8439, appendix A.1: block 1 of the key stream for a key of zeros.
    assert(cage_wrap(1, (uint8_t[32]){0}, (uint8_t[16]){0}, result) && is(result, "9f07e7be5551387a98ba977c732d080d"));
    const size_t count = 2 * CAGE_PIECE_BYTES + 7;
    assert(cage_stream(1, secret, noise, count, packed));
    show("age", packed, count + 3 * CAGE_TAG_BYTES);
    assert(cage_stream(0, secret, packed, count, other) && memcmp(other, noise, count) == 0);
    packed[count] ^= 1;
    assert(!cage_stream(0, secret, packed, count, other));
    assert(chf_key_wrap(1, secret, 32, noise, noise, packed) == 0);
    show("disk key", packed, CHF_WRAPPED_KEY_BYTES);
    assert(chf_key_wrap(0, secret, 32, noise, packed, other) == 0 && memcmp(other, noise, CHF_DISK_KEY_BYTES) == 0);
}

// Fills `base` with values whose top byte is a sign and one of few exponents, as in weights. It uses no floating point.
static void make_weights(size_t width, size_t count) {
    memcpy(base, noise, count);
    for (size_t i = width - 1; i < count; i += width) base[i] = (noise[i] & 0x80) | (0x3e - __builtin_ctz(noise[i] | 0x40));
}

static void check_compression(void) {
    const size_t count = 300001;
    make_weights(1, count);
    size_t length = ZSTD_compress(packed, bytes_max, base, count, 3);
    show("zstd", packed, length);
    assert(chf_zstd_size(packed, length) == count);
    assert(chf_zstd_expand(memset(other, 0, count), count, packed, length) && memcmp(other, base, count) == 0);
    length = LZ4F_compressFrame(packed, bytes_max, base, count, NULL);
    assert(cgw_lz4_unpack(packed, length, memset(other, 0, count), count) && memcmp(other, base, count) == 0);
    length = bytes_max;
    assert(compress(packed, &length, base, count) == Z_OK);
    assert(chf_inflate(memset(other, 0, count), count, packed, length, 0) == count && memcmp(other, base, count) == 0);
}

// Which methods began a packed form, for each width. Docs/Reference/DataFormat.md has the numbers.
static int was_used[4][5];

// Packs `raw` with the vector loops and with the plain loops, and unpacks it with both.
static void pack(const char *kind, size_t width, size_t count, const uint8_t *from) {
    const size_t length = chf_pack(packed, raw, count, from, 1);
    assert(chf_pack(other, raw, count, from, 0) == length && memcmp(other, packed, length) == 0);
    printf("%s, width %zu, %zu bytes, ", kind, width, count), show("packed", packed, length);
    if (!length) return;
    was_used[packed[CHF_PACK_HEAD_BYTES]][packed[CHF_PACK_HEAD_BYTES + 1]] = 1;
    for (int vectors = 0; vectors < 2; vectors++)
        assert(chf_unpack(memset(other, 0, count), count, packed, length, from, vectors) && memcmp(other, raw, count) == 0);
    assert(!chf_unpack(other, count, packed, length - 1, from, 1));
}

static void check_codec(void) {
    const size_t counts[] = {130, 4099, 65536, 600001, bytes_max};
    for (size_t width = 1; width <= 4; width *= 2) {
        for (size_t each = 0; each < sizeof counts / sizeof *counts; each++) {
            const size_t count = counts[each];
            make_weights(width, count);
            memcpy(raw, base, count);
            pack("weights", width, count, NULL);
            for (size_t i = 0; i < count; i += width) raw[i] += noise[count - 1 - i] < 3;
            pack("few changes", width, count, base);
            for (size_t i = 0; i < count; i += width) raw[i] = base[i] + (noise[count - 1 - i] % 8 ? 1 : -1);
            pack("a training step", width, count, base);
            for (size_t i = 0; i < count; i++) raw[i] = i % width < width / 2 ? 0 : base[i];
            pack("widened weights", width, count, NULL);
        }
        // The data must reach each loop. Single bytes are never rotated.
        for (int method = 0; method < 4; method++) assert(was_used[method][width] || (method == 1 && width == 1));
    }
    memcpy(raw, noise, 65536);
    pack("noise", 1, 65536, NULL);
}

// The system calls have other numbers on arm64.
static void check_files(void) {
    const int file = open("one", O_CREAT | O_RDWR | chf_o_cloexec(), 0600), second = open("two", O_CREAT | O_RDWR, 0600);
    assert(file >= 0 && second >= 0);
    assert(chf_fallocate(file, 0, 8192) == 0 && lseek(file, 0, SEEK_END) == 8192 && lseek(file, 0, SEEK_SET) == 0);
    assert(chf_start_writeout(file, 0, 8192) == 0 && chf_copy_file_range(file, second, 8192) == 8192);
    assert(chf_lock_exclusive(file) == 0 && chf_lock_exclusive(open("one", O_RDONLY)) == EWOULDBLOCK);
    assert(chf_rename_exclusive("one", "two") == EEXIST && unlink("two") == 0);
    assert(chf_rename_exclusive("one", "two") == 0 && unlink("two") == 0);
}

int main(void) {
    uint64_t state = 1;
    for (size_t i = 0; i < bytes_max; i++) noise[i] = (state = state * 6364136223846793005u + 1442695040888963407u) >> 56;
    check_crc();
    check_hashes();
    check_keys();
    check_ciphers();
    check_compression();
    check_codec();
    check_files();
}
