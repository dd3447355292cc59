// A few work spaces are kept between calls, because new pages cost more than the packing itself.
#include "pack.h"

#include <stdatomic.h>
#include <stdlib.h>

enum { kept_max = 8 };
static pack_space *_Atomic kept[kept_max];

pack_space *chf_pack_take_space(void) {
    pack_space *space;
    for (int i = 0; i < kept_max; i++)
        if ((space = atomic_exchange(&kept[i], NULL))) return space;
    // Without memory the process ends, as it does in Swift. A failed call would make a good chunk look damaged.
    space = malloc(sizeof *space);
    if (!space || !(space->packer = ZSTD_createCCtx()) || !(space->unpacker = ZSTD_createDCtx())) abort();
    return space;
}

void chf_pack_return_space(pack_space *space) {
    for (int i = 0; i < kept_max; i++)
        if (atomic_compare_exchange_strong(&kept[i], &(pack_space *){NULL}, space)) return;
    ZSTD_freeCCtx(space->packer);
    ZSTD_freeDCtx(space->unpacker);
    free(space);
}
