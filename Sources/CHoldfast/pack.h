// What the files of the chunk codec share. Docs/Reference/DataFormat.md describes the packed form.
#include "CHoldfast.h"

#include <stdbool.h>
#include <string.h>
#include <zstd.h>

_Static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "The codec reads values as the processor does.");

enum { form_alone = 2, form_difference = 3 };
// What the planes of a segment hold: its values, as they are or rotated; all differences; or those that are not 0.
typedef enum { method_values, method_rotated, method_dense, method_sparse } pack_method;
// A plane has at most `plane_max` bytes, unless it is the segment itself. The gap `gap_more` is followed by another gap.
enum { plane_max = 512 << 10, gap_more = 255 };

// The memory of one call. Only the pages that are used cost anything.
typedef struct {
    ZSTD_CCtx *packer;
    ZSTD_DCtx *unpacker;
    uint8_t planes[4][plane_max], gaps[plane_max], second_try[plane_max], alone[CHF_PACK_BYTES_MAX];
} pack_space;
pack_space *chf_pack_take_space(void);
void chf_pack_return_space(pack_space *space);

// `count` values of `width` bytes. Plane k has byte k of each. `base` is NULL unless the planes hold differences.
typedef struct {
    size_t width, count;
    const uint8_t *base;
    bool rotates, vectors;
} pack_values;
// How far the list of a sparse segment has come. `unchanged` values have passed since the last change.
typedef struct { size_t gaps, changes, unchanged; } pack_list;

void chf_pack_split(pack_values values, const uint8_t *raw, pack_space *space);
void chf_pack_join(pack_values values, const uint8_t *const *planes, uint8_t *raw);
// Adds the values that differ from the base to the list.
void chf_pack_list(pack_values values, const uint8_t *raw, pack_list *list, pack_space *space);
// Writes the base with the changes of a list. False if the list does not fit the values.
bool chf_pack_patch(pack_values values, pack_list list, const uint8_t *gaps, const uint8_t *const *planes, uint8_t *raw);
