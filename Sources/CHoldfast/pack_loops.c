// The loops between values and planes. A vector loop does what it can, and the plain loop does the rest, or all.
#include "pack.h"

// Floats as integers in the order of their values, so that neighbours differ by 1. Each formula serves vectors and
// single values. `top` is the number of the sign bit. For a single value, the bits above it must be cut off afterwards.
#define ORDERED(x, top) ((x) ^ (-((x) >> (top)) | 1u << (top)))
#define UNORDERED(x, top) ((x) ^ ((((x) >> (top)) - 1) | 1u << (top)))
// 0, -1, 1, -2 … as 0, 1, 2, 3 …
#define ZIGZAG(x, top) ((x) << 1 ^ -((x) >> (top)))
#define UNZIGZAG(x) ((x) >> 1 ^ -((x) & 1))
#define INLINE static inline __attribute__((always_inline))

INLINE uint32_t load(const uint8_t *p, size_t width) {
    return width == 1 ? p[0] : width == 2 ? p[0] | p[1] << 8 : p[0] | p[1] << 8 | p[2] << 16 | (uint32_t)p[3] << 24;
}

INLINE uint32_t subtract(uint32_t value, uint32_t base, size_t width) {
    uint32_t top = 8 * width - 1, step = (ORDERED(value, top) - ORDERED(base, top)) & ~0u >> (31 - top);
    return ZIGZAG(step, top);
}

INLINE uint32_t add(uint32_t difference, uint32_t base, size_t width) {
    uint32_t top = 8 * width - 1, sum = (ORDERED(base, top) + UNZIGZAG(difference)) & ~0u >> (31 - top);
    return UNORDERED(sum, top);
}

static void split_plainly(pack_values v, size_t from, size_t to, const uint8_t *raw, pack_space *space) {
    for (size_t i = from; i < to; i++) {
        uint32_t value = load(raw + i * v.width, v.width);
        if (v.base) value = subtract(value, load(v.base + i * v.width, v.width), v.width);
        if (v.rotates) value = value << 1 | raw[(i ? i : v.count) * v.width - 1] >> 7;
        for (size_t k = 0; k < v.width; k++) space->planes[k][i] = value >> 8 * k;
    }
}

INLINE void note(pack_values v, size_t i, size_t *next, const uint8_t *raw, pack_list *list, pack_space *space) {
    size_t gap = list->unchanged + i - *next;
    for (; gap >= gap_more; gap -= gap_more) space->gaps[list->gaps++] = gap_more;
    space->gaps[list->gaps++] = gap;
    uint32_t value = subtract(load(raw + i * v.width, v.width), load(v.base + i * v.width, v.width), v.width);
    for (size_t k = 0; k < v.width; k++) space->planes[k][list->changes] = value >> 8 * k;
    list->changes++, list->unchanged = 0, *next = i + 1;
}

// The compiler turns these types into SSE2 or NEON, also when it does not optimise. Each loop returns where it ended.
enum { lanes = 32 };
typedef uint8_t lanes8 __attribute__((ext_vector_type(lanes), aligned(1), may_alias));
typedef uint16_t lanes16 __attribute__((ext_vector_type(lanes), aligned(1), may_alias));
typedef uint32_t lanes32 __attribute__((ext_vector_type(lanes), aligned(1), may_alias));
typedef bool lanes1 __attribute__((ext_vector_type(lanes)));
#define AS(type, vector) __builtin_convertvector(vector, type)
#define PLANE(type, k, i) AS(type, *(const lanes8 *)(planes[k] + (i)))
#define VECTOR_LOOPS(T, W, top) \
    static size_t split_##T(pack_values v, const uint8_t *raw, pack_space *space) { \
        size_t i = 1; \
        for (; i + lanes <= v.count; i += lanes) { \
            __builtin_prefetch(raw + i * W + 2048); \
            T x = *(const T *)(raw + i * W); \
            if (v.base) { \
                T base = *(const T *)(v.base + i * W); \
                x = ORDERED(x, top) - ORDERED(base, top), x = ZIGZAG(x, top); \
            } else if (v.rotates) x = x << 1 | *(const T *)(raw + i * W - W) >> top; \
            *(lanes8 *)(space->planes[0] + i) = AS(lanes8, x); \
            if (W > 1) *(lanes8 *)(space->planes[1] + i) = AS(lanes8, x >> 8 % (8 * W)); \
            if (W > 2) *(lanes8 *)(space->planes[2] + i) = AS(lanes8, x >> 16 % (8 * W)); \
            if (W > 2) *(lanes8 *)(space->planes[3] + i) = AS(lanes8, x >> 24 % (8 * W)); \
        } \
        return i; \
    } \
    static size_t join_##T(pack_values v, const uint8_t *const *planes, uint8_t *raw) { \
        size_t i = 0; \
        for (; i + lanes < v.count; i += lanes) { \
            T x = PLANE(T, 0, i); \
            if (W > 1) x |= PLANE(T, 1, i) << 8 % (8 * W); \
            if (W > 2) x |= PLANE(T, 2, i) << 16 % (8 * W) | PLANE(T, 3, i) << 24 % (8 * W); \
            if (v.base) { \
                T base = *(const T *)(v.base + i * W); \
                x = ORDERED(base, top) + UNZIGZAG(x), x = UNORDERED(x, top); \
            } else if (v.rotates) x = x >> 1 | PLANE(T, 0, i + 1) << top; \
            *(T *)(raw + i * W) = x; \
        } \
        return i; \
    } \
    static size_t list_##T(pack_values v, size_t *next, const uint8_t *raw, pack_list *list, pack_space *space) { \
        size_t i = 0; \
        for (v.width = W; i + lanes <= v.count; i += lanes) { \
            union { lanes1 lanes; uint32_t bits; } changed = { \
                AS(lanes1, *(const T *)(raw + i * W) != *(const T *)(v.base + i * W))}; \
            for (; changed.bits; changed.bits &= changed.bits - 1) \
                note(v, i + __builtin_ctz(changed.bits), next, raw, list, space); \
        } \
        return i; \
    }
VECTOR_LOOPS(lanes8, 1, 7)
VECTOR_LOOPS(lanes16, 2, 15)
VECTOR_LOOPS(lanes32, 4, 31)
#define FOR_WIDTH(loop) (v.width == 1 ? loop##_lanes8 : v.width == 2 ? loop##_lanes16 : loop##_lanes32)

void chf_pack_split(pack_values v, const uint8_t *raw, pack_space *space) {
    split_plainly(v, 0, 1, raw, space);
    split_plainly(v, v.vectors ? FOR_WIDTH(split)(v, raw, space) : 1, v.count, raw, space);
}

void chf_pack_join(pack_values v, const uint8_t *const *planes, uint8_t *raw) {
    for (size_t i = v.vectors ? FOR_WIDTH(join)(v, planes, raw) : 0; i < v.count; i++) {
        uint32_t value = 0;
        for (size_t k = 0; k < v.width; k++) value |= (uint32_t)planes[k][i] << 8 * k;
        if (v.base) value = add(value, load(v.base + i * v.width, v.width), v.width);
        if (v.rotates) value = value >> 1 | (uint32_t)planes[0][i + 1 < v.count ? i + 1 : 0] << (8 * v.width - 1);
        for (size_t k = 0; k < v.width; k++) raw[i * v.width + k] = value >> 8 * k;
    }
}

void chf_pack_list(pack_values v, const uint8_t *raw, pack_list *list, pack_space *space) {
    size_t next = 0;
    for (size_t i = v.vectors ? FOR_WIDTH(list)(v, &next, raw, list, space) : 0; i < v.count; i++)
        if (load(raw + i * v.width, v.width) != load(v.base + i * v.width, v.width)) note(v, i, &next, raw, list, space);
    list->unchanged += v.count - next;
}

bool chf_pack_patch(pack_values v, pack_list list, const uint8_t *gaps, const uint8_t *const *planes, uint8_t *raw) {
    memcpy(raw, v.base, v.count * v.width);
    size_t i = 0, change = 0;
    for (size_t gap = 0; gap < list.gaps; gap++) {
        i += gaps[gap];
        if (gaps[gap] == gap_more) continue;
        if (i >= v.count || change == list.changes) return false;
        uint32_t value = 0;
        for (size_t k = 0; k < v.width; k++) value |= (uint32_t)planes[k][change] << 8 * k;
        value = add(value, load(raw + i * v.width, v.width), v.width);
        for (size_t k = 0; k < v.width; k++) raw[i * v.width + k] = value >> 8 * k;
        i++, change++;
    }
    return change == list.changes;
}
