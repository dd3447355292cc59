// Packs a chunk. It is judged block by block from small samples, so it needs no manifest and may mix types.
// For the name of one parameter, which the shared library takes too.
#define ZSTD_STATIC_LINKING_ONLY
#include "pack.h"

// A block stays in the processor's cache with its planes. A sample has so many windows, spread over its bytes.
enum { block_bytes = 256 << 10, windows = 32, window_bytes = 64, probe_bytes = 16 << 10 };

// Once something does not fit, `is_full` is set and the bytes mean nothing.
typedef struct {
    uint8_t *at, *end;
    bool is_full, vectors;
    pack_space *space;
} writer;

static void put(writer *w, const void *bytes, size_t count) {
    if ((w->is_full |= count > (size_t)(w->end - w->at))) return;
    memcpy(w->at, bytes, count);
    w->at += count;
}

static void put_number(writer *w, size_t bytes, size_t number) { put(w, &number, bytes); }

// How a plane is coded. `repeats_only` serves to find out whether there are any.
typedef enum { as_is, huffman, level_1, repeats_only } coding;

// One zstd frame: its bytes, or SIZE_MAX if it does not fit.
static size_t compress(pack_space *space, coding how, uint8_t *to, size_t room, const uint8_t *from, size_t count) {
    ZSTD_CCtx *packer = space->packer;
    ZSTD_CCtx_reset(packer, ZSTD_reset_session_and_parameters);
    ZSTD_CCtx_setParameter(packer, ZSTD_c_compressionLevel, how == repeats_only ? -1 : 1);
    if (how != level_1) ZSTD_CCtx_setParameter(packer, ZSTD_c_minMatch, 7);
    if (how == huffman) {
        // Short matches among exponents are chance, and cost time and bytes. These steps are too long to find any.
        ZSTD_CCtx_setParameter(packer, ZSTD_c_hashLog, 6);
        ZSTD_CCtx_setParameter(packer, ZSTD_c_targetLength, ZSTD_BLOCKSIZE_MAX);
        // Long steps would turn Huffman coding off.
        ZSTD_CCtx_setParameter(packer, ZSTD_c_literalCompressionMode, 1);
    }
    size_t written = ZSTD_compress2(packer, to, room, from, count);
    return ZSTD_isError(written) ? SIZE_MAX : written;
}

// How often each byte occurs in a sample, for each offset modulo 4.
typedef struct { uint16_t counts[4][256]; size_t total; } sample;

static size_t window_step(size_t count) {
    return count <= windows * window_bytes ? window_bytes : (count - window_bytes) / (windows - 1) & ~(size_t)3;
}

static sample take_sample(const uint8_t *bytes, size_t count) {
    sample s = {0};
    for (size_t start = 0, step = window_step(count); start < count; start += step)
        for (const uint8_t *p = bytes + start, *end = bytes + count; p < bytes + start + window_bytes && end - p >= 4; p += 4)
            s.counts[0][p[0]]++, s.counts[1][p[1]]++, s.counts[2][p[2]]++, s.counts[3][p[3]]++, s.total += 4;
    return s;
}

// The chance that two bytes of the sample are equal, times 256: 1 for random bytes, 256 if all are the same.
static double sameness(const sample *s) {
    uint32_t pairs = 0;
    for (int byte = 0; byte < 256; byte++) {
        uint32_t count = s->counts[0][byte] + s->counts[1][byte] + s->counts[2][byte] + s->counts[3][byte];
        pairs += count * (count - 1);
    }
    return s->total ? 256.0 * pairs / (s->total * (s->total - 1)) : 1;
}

// Whether two offsets have bytes of different kinds, beyond chance. Zeros say nothing: they fill whole values.
static bool differ(const sample *s, int one, int other) {
    int32_t distance = 0, size = 0;
    for (int byte = 1; byte < 256; byte++) {
        int32_t a = s->counts[one][byte], b = s->counts[other][byte];
        distance += (a - b) * (a - b) - a - b, size += a * a + b * b;
    }
    return 4 * distance > size;
}

static void put_plane(writer *w, const uint8_t *plane, size_t count, coding how, bool tries_level_1) {
    put_number(w, 4, count);
    if (w->is_full) return;
    size_t room = w->end - w->at, stored = how == as_is ? SIZE_MAX : compress(w->space, how, w->at, room, plane, count);
    if (tries_level_1) {
        size_t second = compress(w->space, level_1, w->space->second_try, plane_max, plane, count);
        if (second < stored && second <= room) memcpy(w->at, w->space->second_try, stored = second);
    }
    if (stored >= count) return put(w, plane, count);
    memcpy(w->at - 4, &stored, 4);
    w->at += stored;
}

// Below a sameness of 1.1, Huffman codes save less than a 50th of a plane, and below 1.6 about a 20th. Only a difference
// is worth the time for that. They need a bit for each byte, so above 150, where one byte fills three quarters of the
// plane, runs may be shorter.
static void put_judged_plane(writer *w, const uint8_t *plane, size_t count, bool is_difference, bool repeats) {
    sample s = take_sample(plane, count);
    double same = sameness(&s);
    put_plane(w, plane, count, same < (is_difference ? 1.1 : 1.6) ? as_is : huffman, repeats || same > 150);
}

// How a block is packed. `repeats` says that runs of its bytes occur again, and `how` codes a block that is not split.
typedef struct { pack_method method; size_t width; coding how; bool repeats; } plan;

static bool is_split(plan p) { return p.method != method_values || p.width > 1; }

static void put_segment(writer *w, plan p, const uint8_t *raw, const uint8_t *base, size_t length, pack_list list) {
    put_number(w, 1, p.method), put_number(w, 1, p.width), put_number(w, 4, length);
    if (!is_split(p)) return put_plane(w, raw, length, p.how, false);
    size_t count = p.method == method_sparse ? list.changes : length / p.width;
    if (p.method == method_sparse) {
        put_number(w, 4, list.gaps), put_number(w, 4, list.changes);
        put_judged_plane(w, w->space->gaps, list.gaps, true, false);
    } else chf_pack_split((pack_values){p.width, count, base, p.method == method_rotated, w->vectors}, raw, w->space);
    for (size_t k = 0; k < p.width; k++) put_judged_plane(w, w->space->planes[k], count, base != NULL, p.repeats);
}

static plan plan_block(const writer *w, const uint8_t *raw, const uint8_t *base, size_t length) {
    sample s = take_sample(raw, length);
    size_t width = differ(&s, 0, 2) || differ(&s, 1, 3) ? 4 : differ(&s, 0, 1) ? 2 : 1;
    if (base) {
        size_t seen = 0, changed = 0, step = (length / 256 | 4) / width * width;
        for (size_t i = 0; i + width <= length; i += step) seen++, changed += memcmp(raw + i, base + i, width) != 0;
        return (plan){4 * changed < 3 * seen ? method_sparse : method_dense, width};
    }
    // Below a sameness of 1.6 lie random and most quantised data. They would lose a 16th of their size at best.
    plan bytes = {method_values, 1, level_1};
    if (width == 1 && (sameness(&s) >= 1.6 || length <= probe_bytes)) return bytes;
    size_t count = length < probe_bytes ? length / width * width : probe_bytes;
    const uint8_t *probe = raw + (length - count) / 8 * 4;
    uint8_t *spare = w->space->gaps;
    size_t unrepeated = compress(w->space, repeats_only, spare, plane_max, probe, count);
    if (width == 1) return unrepeated < count - count / 16 ? bytes : (plan){method_values, 1, as_is};
    // F32 that was made from 16 bits has a plane of zeros. The rotation would put the signs there, and take more time.
    bool rotates = s.counts[0][0] < s.total / 4;
    plan values = {rotates ? method_rotated : method_values, width, .repeats = unrepeated < count - count / 4};
    if (!values.repeats) return values;
    writer trial = {spare, spare + plane_max, false, w->vectors, w->space};
    put_segment(&trial, values, probe, NULL, count, (pack_list){0});
    return compress(w->space, level_1, spare, plane_max, probe, count) <= (size_t)(trial.at - spare) ? bytes : values;
}

// The whole packed form in at most `room` bytes: their count, or 0.
static size_t put_chunk(writer w, const uint8_t *raw, const uint8_t *base, size_t count) {
    uint8_t *head = w.at;
    put_number(&w, 1, base ? form_difference : form_alone), put_number(&w, 4, count), put_number(&w, 4, 0);
    // The blocks from `start` to `end` wait to become one segment. Text and lists of changes gain by long segments.
    plan open = {0};
    pack_list list = {0};
    for (size_t start = 0, end = 0; start < count && !w.is_full;) {
        size_t length = count - end < block_bytes ? count - end : block_bytes;
        plan next = length ? plan_block(&w, raw + end, base ? base + end : NULL, length) : open;
        // A block adds at most one gap for each byte, and the values before it one for each `gap_more`.
        bool has_room = list.gaps + block_bytes + count / gap_more < plane_max;
        bool joins = length && next.method == open.method && next.width == open.width && next.how == open.how &&
                     (!is_split(open) || (open.method == method_sparse && has_room));
        if (end > start && !joins) {
            put_segment(&w, open, raw + start, base ? base + start : NULL, end - start, list);
            start = end, list = (pack_list){0};
        }
        open = next, length -= length % open.width;
        pack_values values = {open.width, length / open.width, base ? base + end : NULL, false, w.vectors};
        if (open.method == method_sparse) chf_pack_list(values, raw + end, &list, w.space);
        end += length;
    }
    size_t written = w.is_full ? 0 : w.at - head;
    if (written) memcpy(head + 5, &written, 4);
    return written;
}

size_t chf_pack(void *to, const void *raw, size_t count, const void *base, int vectors) {
    if (count <= CHF_PACK_HEAD_BYTES || count > CHF_PACK_BYTES_MAX) return 0;
    pack_space *space = chf_pack_take_space();
    writer w = {to, (uint8_t *)to + count - (count + 31) / 32, false, vectors, space};
    size_t written = base ? put_chunk(w, raw, base, count) : 0;
    if (written) {
        // This ends as soon as it is as long as the difference: after one block, for a training step.
        size_t alone = put_chunk((writer){space->alone, space->alone + written, false, vectors, space}, raw, NULL, count);
        if (alone) memcpy(to, space->alone, written = alone);
    } else written = put_chunk(w, raw, NULL, count);
    chf_pack_return_space(space);
    return written;
}
