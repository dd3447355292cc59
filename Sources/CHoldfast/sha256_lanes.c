// Several SHA-256 streams on one core (FIPS 180-4). Each round of a stream waits for the one before, so a single stream
// leaves most of a core unused. Only whole blocks are hashed here; libcrypto does the rest, and all on other processors.
#define OPENSSL_SUPPRESS_DEPRECATED
#include "CHoldfast.h"
#include <openssl/sha.h>
#include <pthread.h>
#include <string.h>

enum { block_bytes = 64, lanes_max = 8 };

// Adds so many blocks to each of `width` states.
static void (*kernel)(uint32_t states[][8], const uint8_t *const *bytes, size_t blocks);
static int width = 1;

#if defined(__x86_64__)
#include <cpuid.h>
#include <immintrin.h>

static const uint32_t constants[64] = {
    0x428a2f98, 0x71374491, 0xb5c0fbcf, 0xe9b5dba5, 0x3956c25b, 0x59f111f1, 0x923f82a4, 0xab1c5ed5,
    0xd807aa98, 0x12835b01, 0x243185be, 0x550c7dc3, 0x72be5d74, 0x80deb1fe, 0x9bdc06a7, 0xc19bf174,
    0xe49b69c1, 0xefbe4786, 0x0fc19dc6, 0x240ca1cc, 0x2de92c6f, 0x4a7484aa, 0x5cb0a9dc, 0x76f988da,
    0x983e5152, 0xa831c66d, 0xb00327c8, 0xbf597fc7, 0xc6e00bf3, 0xd5a79147, 0x06ca6351, 0x14292967,
    0x27b70a85, 0x2e1b2138, 0x4d2c6dfc, 0x53380d13, 0x650a7354, 0x766a0abb, 0x81c2c92e, 0x92722c85,
    0xa2bfe8a1, 0xa81a664b, 0xc24b8b70, 0xc76c51a3, 0xd192e819, 0xd6990624, 0xf40e3585, 0x106aa070,
    0x19a4c116, 0x1e376c08, 0x2748774c, 0x34b0bcb5, 0x391c0cb3, 0x4ed8aa4a, 0x5b9cca4f, 0x682e6ff3,
    0x748f82ee, 0x78a5636f, 0x84c87814, 0x8cc70208, 0x90befffa, 0xa4506ceb, 0xbef9a3f7, 0xc67178f2,
};

// Two streams take turns at the SHA instructions, which want a state as the words ABEF and CDGH.
__attribute__((target("sha,sse4.1")))
static void two_with_sha(uint32_t states[][8], const uint8_t *const *bytes, size_t blocks) {
    const __m128i swap = _mm_set_epi8(12, 13, 14, 15, 8, 9, 10, 11, 4, 5, 6, 7, 0, 1, 2, 3);
    __m128i abef[2], cdgh[2], words[2][4];
    for (int lane = 0; lane < 2; lane++) {
        const int *state = (const int *)states[lane];
        abef[lane] = _mm_set_epi32(state[0], state[1], state[4], state[5]);
        cdgh[lane] = _mm_set_epi32(state[2], state[3], state[6], state[7]);
    }
    for (size_t at = 0; at < blocks * block_bytes; at += block_bytes) {
        const __m128i before[2][2] = {{abef[0], cdgh[0]}, {abef[1], cdgh[1]}};
#pragma unroll
        for (int turn = 0; turn < 32; turn++) {
            const int step = turn / 2, lane = turn % 2;
            __m128i *w = words[lane], next;
            if (step < 4) {
                next = _mm_shuffle_epi8(_mm_loadu_si128((const void *)(bytes[lane] + at + 16 * step)), swap);
            } else {
                next = _mm_sha256msg1_epu32(w[step % 4], w[(step + 1) % 4]);
                next = _mm_add_epi32(next, _mm_alignr_epi8(w[(step + 3) % 4], w[(step + 2) % 4], 4));
                next = _mm_sha256msg2_epu32(next, w[(step + 3) % 4]);
            }
            w[step % 4] = next;
            next = _mm_add_epi32(next, _mm_loadu_si128((const void *)(constants + 4 * step)));
            cdgh[lane] = _mm_sha256rnds2_epu32(cdgh[lane], abef[lane], next);
            abef[lane] = _mm_sha256rnds2_epu32(abef[lane], cdgh[lane], _mm_shuffle_epi32(next, 0x0e));
        }
        for (int lane = 0; lane < 2; lane++) {
            abef[lane] = _mm_add_epi32(abef[lane], before[lane][0]);
            cdgh[lane] = _mm_add_epi32(cdgh[lane], before[lane][1]);
        }
    }
    for (int lane = 0; lane < 2; lane++) {
        _mm_storeu_si128((void *)states[lane], _mm_shuffle_epi32(_mm_unpackhi_epi64(abef[lane], cdgh[lane]), 0xb1));
        _mm_storeu_si128(
            (void *)(states[lane] + 4), _mm_shuffle_epi32(_mm_unpacklo_epi64(abef[lane], cdgh[lane]), 0xb1));
    }
}

// One word of each of eight streams. Wider vectors would lower the clock of the processors that need this code.
typedef uint32_t octet __attribute__((vector_size(32)));
#define ROTATED(x, n) ((x) >> (n) | (x) << (32 - (n)))
#define BY_TABLE(x, y, z, table) ((octet)_mm256_ternarylogic_epi32((__m256i)(x), (__m256i)(y), (__m256i)(z), table))
enum { parity = 0x96, choice = 0xca, majority = 0xe8 };

// Reads four words of each stream, and transposes them.
__attribute__((target("avx512vl"), always_inline))
static inline void read_words(octet *words, const uint8_t *const *bytes, size_t at) {
    const __m128i swap = _mm_set_epi8(12, 13, 14, 15, 8, 9, 10, 11, 4, 5, 6, 7, 0, 1, 2, 3);
    __m256i rows[4];
    for (int lane = 0; lane < 4; lane++) {
        const __m256i row = _mm256_loadu2_m128i((const void *)(bytes[lane + 4] + at), (const void *)(bytes[lane] + at));
        rows[lane] = _mm256_shuffle_epi8(row, _mm256_broadcastsi128_si256(swap));
    }
    const __m256i low[2] = {_mm256_unpacklo_epi32(rows[0], rows[1]), _mm256_unpacklo_epi32(rows[2], rows[3])};
    const __m256i high[2] = {_mm256_unpackhi_epi32(rows[0], rows[1]), _mm256_unpackhi_epi32(rows[2], rows[3])};
    words[0] = (octet)_mm256_unpacklo_epi64(low[0], low[1]);
    words[1] = (octet)_mm256_unpackhi_epi64(low[0], low[1]);
    words[2] = (octet)_mm256_unpacklo_epi64(high[0], high[1]);
    words[3] = (octet)_mm256_unpackhi_epi64(high[0], high[1]);
}

__attribute__((target("avx512vl")))
static void eight_with_vectors(uint32_t states[][8], const uint8_t *const *bytes, size_t blocks) {
    octet sums[8], w[16];
    for (int each = 0; each < 64; each++) sums[each / 8][each % 8] = states[each % 8][each / 8];
    for (size_t at = 0; at < blocks * block_bytes; at += block_bytes) {
        octet a = sums[0], b = sums[1], c = sums[2], d = sums[3], e = sums[4], f = sums[5], g = sums[6], h = sums[7];
#pragma unroll
        for (int round = 0; round < 64; round++) {
            if (round >= 16) {
                const octet x = w[(round + 1) % 16], y = w[(round + 14) % 16];
                w[round % 16] += BY_TABLE(ROTATED(x, 7), ROTATED(x, 18), x >> 3, parity) + w[(round + 9) % 16]
                    + BY_TABLE(ROTATED(y, 17), ROTATED(y, 19), y >> 10, parity);
            } else if (round % 4 == 0) {
                read_words(w + round, bytes, at + 4 * round);
            }
            const octet first = h + constants[round] + w[round % 16] + BY_TABLE(e, f, g, choice)
                + BY_TABLE(ROTATED(e, 6), ROTATED(e, 11), ROTATED(e, 25), parity);
            const octet second =
                BY_TABLE(ROTATED(a, 2), ROTATED(a, 13), ROTATED(a, 22), parity) + BY_TABLE(a, b, c, majority);
            h = g, g = f, f = e, e = d + first, d = c, c = b, b = a, a = first + second;
        }
        sums[0] += a, sums[1] += b, sums[2] += c, sums[3] += d, sums[4] += e, sums[5] += f, sums[6] += g, sums[7] += h;
    }
    for (int each = 0; each < 64; each++) states[each % 8][each / 8] = sums[each / 8][each % 8];
}
#endif

static void choose_kernel(void) {
    // Without optimisation, libcrypto is many times faster.
#if defined(__x86_64__) && defined(__OPTIMIZE__)
    unsigned a, b, c, d;
    if (__get_cpuid_count(7, 0, &a, &b, &c, &d) && (b & bit_SHA)) {
        kernel = two_with_sha, width = 2;
    } else if (__builtin_cpu_supports("avx512vl")) {
        kernel = eight_with_vectors, width = 8;
    }
#endif
}

int chf_sha256_lanes(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, choose_kernel);
    return width;
}

void chf_sha256_update_each(chf_sha256_state *states, const void *const *bytes, int streams, size_t count) {
    if (streams < 2 || streams > chf_sha256_lanes() || count < 2 * block_bytes) {
        for (int lane = 0; lane < streams; lane++) chf_sha256_update(states + lane, bytes[lane], count);
        return;
    }
    uint32_t words[lanes_max][8] = {{0}};
    const uint8_t *starts[lanes_max];
    size_t blocks = count / block_bytes;
    for (int lane = 0; lane < streams; lane++) {
        SHA256_CTX *state = (SHA256_CTX *)(states + lane);
        // A stream may stand within a block.
        const size_t head = (block_bytes - state->num) % block_bytes;
        SHA256_Update(state, bytes[lane], head);
        starts[lane] = (const uint8_t *)bytes[lane] + head;
        if (head + blocks * block_bytes > count) blocks--;
        memcpy(words[lane], state->h, sizeof state->h);
    }
    for (int lane = streams; lane < width; lane++) starts[lane] = starts[0];
    kernel(words, starts, blocks);
    for (int lane = 0; lane < streams; lane++) {
        SHA256_CTX *state = (SHA256_CTX *)(states + lane);
        memcpy(state->h, words[lane], sizeof state->h);
        const uint64_t bits = ((uint64_t)state->Nh << 32 | state->Nl) + (uint64_t)blocks * block_bytes * 8;
        state->Nh = (uint32_t)(bits >> 32), state->Nl = (uint32_t)bits;
        const uint8_t *tail = starts[lane] + blocks * block_bytes;
        SHA256_Update(state, tail, (size_t)((const uint8_t *)bytes[lane] + count - tail));
    }
}
