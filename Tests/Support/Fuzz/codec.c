// The codec of chunks under libFuzzer. It is C, so that the coverage counters and the sanitizers see its loops.
//
// For the target `unpack`, an input is a packed form. For `pack`, it is the recipe of a chunk that must come back.
#include "CHoldfast.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

static uint8_t noise[CHF_PACK_BYTES_MAX];
static int packs;

int LLVMFuzzerInitialize(int *count, char ***arguments) {
    const char *target = getenv("HOLDFAST_FUZZ_TARGET");
    packs = target && strcmp(target, "pack") == 0;
    uint64_t state = 1;
    for (size_t i = 0; i < sizeof noise; i++) noise[i] = (state = state * 6364136223846793005u + 1442695040888963407u) >> 56;
    return 0;
}

// Each buffer has its exact length, so that a step over its end shows.
static uint8_t *copy(const uint8_t *bytes, size_t count) { return memcpy(malloc(count), bytes, count); }

static void decode(const uint8_t *input, size_t count) {
    chf_pack_head head;
    uint8_t *packed = copy(input, count);
    // A wrong length of the whole would stop nearly every input.
    if (count >= CHF_PACK_HEAD_BYTES) memcpy(packed + 5, &(uint32_t){count}, 4);
    if (chf_pack_read_head(packed, count, &head)) {
        uint8_t *base = noise + sizeof noise - head.raw, *one = malloc(head.raw), *other = malloc(head.raw);
        int is_whole = chf_unpack(one, head.raw, packed, count, base, 1);
        assert(is_whole == chf_unpack(other, head.raw, packed, count, base, 0));
        assert(!is_whole || memcmp(one, other, head.raw) == 0);
        assert(!head.is_difference || !chf_unpack(one, head.raw, packed, count, NULL, 1));
        free(one), free(other);
    }
    free(packed);
}

static void round_trip(const uint8_t *raw, size_t count, const uint8_t *base) {
    uint8_t *one = malloc(count), *other = malloc(count);
    size_t packed = chf_pack(one, raw, count, base, 1);
    assert(packed == chf_pack(other, raw, count, base, 0) && memcmp(one, other, packed) == 0);
    assert(32 * packed <= 31 * count);
    assert(!packed || (chf_unpack(other, count, one, packed, base, 1) && memcmp(other, raw, count) == 0));
    free(one), free(other);
}

// Eight bytes describe a run: its length (3), a mask for each offset (4), and how rarely the base differs.
static void encode(const uint8_t *input, size_t count) {
    static uint8_t raw[CHF_PACK_BYTES_MAX], base[CHF_PACK_BYTES_MAX];
    size_t length = 0;
    for (const uint8_t *run = input; run + 8 <= input + count && run < input + 32; run += 8) {
        // Long runs are slow, so few inputs have one.
        size_t end = length + ((run[0] | (run[1] & 15) << 8) << (run[2] == 0xA5 ? run[1] >> 4 : 0));
        for (; length < end && length < sizeof raw; length++) {
            raw[length] = noise[length] & run[3 + length % 4];
            base[length] = raw[length] ^ (noise[sizeof noise - 1 - length] < run[7] ? noise[length / 2] : 0);
        }
    }
    uint8_t *exact = copy(raw, length), *exact_base = copy(base, length);
    round_trip(exact, length, NULL), round_trip(exact, length, exact_base);
    free(exact), free(exact_base);
}

int LLVMFuzzerTestOneInput(const uint8_t *input, size_t count) {
    (packs ? encode : decode)(input, count);
    return 0;
}
