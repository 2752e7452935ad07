/* read_nowait.c: see read_nowait.h. */
#include "keydir/read_nowait.h"

#include "db/publication.h"
#include "keydir/read.h"
#include "log/fileio.h"

#define RECORD_MAX ((uint64_t)64 << 10)  /* bytes; a larger record takes too long to verify */

/* The header of the first block with this hash if it is cold, otherwise 0. Requires: pinned. */
static uint64_t first_cold(const vel_engine *e, const vel_collection *c, uint64_t hash) {
    table_probe probe;
    uint32_t position;
    table_probe_begin(&c->table, hash, &probe);
    vel_ref ref = table_probe_next(&probe, &position);
    if (!ref) return 0;
    const uint8_t *block = slab_at(&e->slab, ref);
    return block_is_cold(e, block) ? block_header(block) : 0;
}

/* Requires: pinned. */
static bool read_cached(vel_engine *e, uint64_t header, vel_buffer *out, size_t *at) {
    vel_segment *s = log_segment(&e->log, header & BLOCK_ADDRESS);
    vel_error ignored;
    if (block_bytes(header) > RECORD_MAX || !segment_try_hold(s)) return false;
    file_reads_nowait(true);
    vel_status status = engine_read_address(e, header, out, at, &ignored);
    file_reads_nowait(false);
    segment_release(s);
    return !status;
}

vel_status engine_read_nowait(vel_engine *e, vel_collection *c, uint64_t hash, const uint8_t *id,
                              size_t id_size, vel_buffer *out) {
    size_t at = 0;
    out->size = 0;
    if (overlay_may_have(e, c) || engine_enter(e)) return VEL_BUSY;
    epoch_slot *pin = epoch_pin_take();
    uint64_t header = engine_readable(e, c) ? 0 : first_cold(e, c, hash);
    bool found = header && read_cached(e, header, out, &at);
    epoch_pin_give(pin);
    found = found && record_has_id(out->data + at, id, id_size) &&
            !engine_is_expired(e, record_expiry(out->data + at));
    if (found) {
        engine_admit(e, c, hash, header, out->data + at);
        if (engine_evicts(e)) counter_add(&e->cache_misses, 1);
        out->size = record_size(out->data + at);
        memmove(out->data, out->data + at, out->size);
    }
    engine_leave(e);
    return found ? VEL_OK : VEL_BUSY;
}
