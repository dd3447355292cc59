// Unpacks a chunk. The bytes may come from anybody: every number is checked before it is used.
#include "pack.h"

typedef struct { const uint8_t *at, *end; } reader;

static bool read_number(reader *r, size_t bytes, size_t *number) {
    if ((size_t)(r->end - r->at) < bytes) return false;
    *number = 0;
    memcpy(number, r->at, bytes);
    r->at += bytes;
    return true;
}

// The `count` bytes of the next plane: where they lie, or expanded into `to`. NULL if the plane is malformed.
static const uint8_t *read_plane(reader *r, size_t count, uint8_t *to, pack_space *space) {
    size_t stored, magic;
    if (!read_number(r, 4, &stored) || stored > count || stored > (size_t)(r->end - r->at)) return NULL;
    const uint8_t *plane = r->at;
    r->at += stored;
    if (stored == count) return plane;
    // libzstd would also take several frames, and frames of its early formats, whose decoders allocate.
    bool is_frame = read_number(&(reader){plane, r->at}, 4, &magic) && magic == ZSTD_MAGICNUMBER &&
                    ZSTD_findFrameCompressedSize(plane, stored) == stored;
    return is_frame && ZSTD_decompressDCtx(space->unpacker, to, count, plane, stored) == count ? to : NULL;
}

// Unpacks the next segment into at most `room` bytes. Returns their count, or 0.
static size_t read_segment(reader *r, const uint8_t *base, uint8_t *raw, size_t room, bool vectors, pack_space *space) {
    size_t method, width, length;
    if (!read_number(r, 1, &method) || !read_number(r, 1, &width) || !read_number(r, 4, &length)) return 0;
    if (method > (base ? method_sparse : method_rotated) || (width != 1 && width != 2 && width != 4)) return 0;
    if (length > room || length % width) return 0;
    if (method == method_values && width == 1) {
        const uint8_t *plane = read_plane(r, length, raw, space);
        if (plane && plane != raw) memcpy(raw, plane, length);
        return plane ? length : 0;
    }
    pack_values values = {width, length / width, method >= method_dense ? base : NULL, method == method_rotated, vectors};
    pack_list list = {.changes = values.count};
    const uint8_t *gaps = NULL, *planes[4];
    if (method == method_sparse) {
        if (!read_number(r, 4, &list.gaps) || !read_number(r, 4, &list.changes) || list.gaps > plane_max) return 0;
        // Else a few bytes could ask for half a million steps.
        if (list.gaps > values.count || list.changes > list.gaps) return 0;
        if (!(gaps = read_plane(r, list.gaps, space->gaps, space))) return 0;
    }
    if (list.changes > plane_max) return 0;
    for (size_t k = 0; k < width; k++)
        if (!(planes[k] = read_plane(r, list.changes, space->planes[k], space))) return 0;
    if (gaps) return chf_pack_patch(values, list, gaps, planes, raw) ? length : 0;
    chf_pack_join(values, planes, raw);
    return length;
}

int chf_pack_read_head(const void *packed, size_t count, chf_pack_head *head) {
    if (count < CHF_PACK_HEAD_BYTES) return 0;
    reader r = {packed, (const uint8_t *)packed + count};
    size_t form;
    if (!read_number(&r, 1, &form) || !read_number(&r, 4, &head->raw) || !read_number(&r, 4, &head->packed)) return 0;
    head->is_difference = form == form_difference;
    return (form == form_alone || form == form_difference) && head->raw <= CHF_PACK_BYTES_MAX &&
           head->packed > CHF_PACK_HEAD_BYTES && head->packed < head->raw;
}

int chf_unpack(void *raw, size_t raw_count, const void *packed, size_t count, const void *base, int vectors) {
    chf_pack_head head;
    if (!chf_pack_read_head(packed, count, &head) || head.raw != raw_count || head.packed != count) return 0;
    if (head.is_difference && !base) return 0;
    reader r = {(const uint8_t *)packed + CHF_PACK_HEAD_BYTES, (const uint8_t *)packed + count};
    pack_space *space = chf_pack_take_space();
    size_t done = 0;
    for (size_t length = 1; length && done < raw_count; done += length) {
        const uint8_t *rest = head.is_difference ? (const uint8_t *)base + done : NULL;
        length = read_segment(&r, rest, (uint8_t *)raw + done, raw_count - done, vectors, space);
    }
    chf_pack_return_space(space);
    return done == raw_count && r.at == r.end;
}
