/* block.c: see block.h. */
#include "db/block.h"

#include "db/engine.h"

vel_ref engine_find_address(const vel_engine *e, const vel_collection *c, uint64_t hash,
                            uint64_t address) {
    table_probe probe;
    uint32_t position;
    vel_ref ref;
    table_probe_begin(&c->table, hash, &probe);
    while ((ref = table_probe_next(&probe, &position)))
        if ((block_header(slab_at(&e->slab, ref)) & BLOCK_ADDRESS) == address) return ref;
    return 0;
}
