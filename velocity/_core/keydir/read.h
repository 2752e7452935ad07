/* read.h: reads single records. scan.h reads whole collections.
 *
 * Threads: each says what it requires.
 */
#ifndef VEL_READ_H
#define VEL_READ_H

#include "db/block.h"
#include "db/write.h"

/* Copy the current record of an id into buffer (capacity bytes). Returns VEL_OK with *size;
 * VEL_NOT_FOUND (absent or expired); VEL_E_TOO_LARGE with *size needed; VEL_BUSY when it is on
 * disk: call engine_read_cold without the GIL. Thread attached. */
vel_status engine_read(vel_engine *e, vel_collection *c, uint64_t hash, const uint8_t *id,
                       size_t id_size, uint8_t *buffer, size_t capacity, size_t *size);
/* The same from anywhere without the GIL, into *out (replaced), reading the disk when needed and
 * keeping the record in the cache. */
vel_status engine_read_cold(vel_engine *e, vel_collection *c, uint64_t hash, const uint8_t *id,
                            size_t id_size, vel_buffer *out, vel_error *error);
/* Whether an id is there; as engine_read. */
vel_status engine_has(vel_engine *e, vel_collection *c, uint64_t hash, const uint8_t *id,
                      size_t id_size);
/* Whether a read or a write of this document may have to wait for the disk. Without the GIL. */
bool engine_may_read_disk(const vel_engine *e, const vel_collection *c, uint64_t hash);
/* Prefetch the slot of an id. Later, when the slot has come, prefetch its record, or what an insert
 * reads. Thread attached. */
void engine_prefetch_slot(const vel_engine *e, const vel_collection *c, uint64_t hash);
void engine_prefetch_record(const vel_engine *e, const vel_collection *c, uint64_t hash);

typedef struct {
    const uint8_t *id;
    uint32_t id_size;
    uint64_t hash;             /* out */
    size_t at;                 /* out: offset + 1 in the arena, 0: absent */
} vel_key;
/* Copy many records into *arena, 8-aligned. attached: the thread is attached, and VEL_BUSY comes
 * back when a record is on disk; else it runs without the GIL and reads the disk. */
vel_status engine_read_many(vel_engine *e, vel_collection *c, vel_key *keys, size_t count,
                            bool attached, vel_buffer *arena, vel_error *error);

/* Append the operation that a block's header names to *out, checked; *at: offset of its record
 * there. Requires: pinned slot, or commit_lock. */
vel_status engine_read_address(vel_engine *e, uint64_t header, vel_buffer *out, size_t *at,
                               vel_error *error);
/* The record of a block. One that is on disk is read into *cold, which loses what it had. Requires
 * the same. */
VEL_INLINE vel_status engine_read_block(vel_engine *e, const uint8_t *block, vel_buffer *cold,
                                        const uint8_t **record, vel_error *error) {
    size_t at;
    *record = block_record(e, block);
    if (!block_is_cold(e, block)) return VEL_OK;
    cold->size = 0;
    vel_status status = engine_read_address(e, block_header(block), cold, &at, error);
    if (!status) *record = cold->data + at;
    return status;
}

/* --- shared by the functions that read records --- */

/* Check that the engine and the collection may be used. Call it after pinning, because close and
 * drop wait for pins before they free memory. */
vel_status engine_readable(const vel_engine *e, const vel_collection *c);
bool engine_is_expired(int64_t expiry);  /* by now; expiry 0: never */
/* Check an operation that was read from `offset` of a segment: it is the whole put of a document.
 * VEL_OK or VEL_E_CORRUPT. */
vel_status logged_put_check(const vel_segment *s, uint64_t offset, const uint8_t *p, size_t size,
                            bool whole, vel_error *error);
/* As engine_read, for a document that has a large block. The record is held instead of copied. It
 * stays as it is until slab_release, whatever is written and also when the engine is closed.
 * VEL_BUSY: the document has no large block, or is on disk. */
vel_status engine_read_held(vel_engine *e, vel_collection *c, uint64_t hash, const uint8_t *id,
                            size_t id_size, const uint8_t **record, slab_mapping **held);
/* Let the cache know that a block was read. Requires: pinned. */
void engine_mark_visited(const vel_engine *e, const uint8_t *block);
/* Keep a record that was read from disk in memory, if its block's header still names it. VEL_OK,
 * VEL_E_NOMEM, VEL_E_MEMORY_LIMIT. Requires: commit_lock. */
vel_status engine_put_in_memory(vel_engine *e, vel_collection *c, uint64_t hash, uint64_t header,
                                const uint8_t *record);
/* The same, but not when it would have to wait. Requires: not pinned. */
void engine_admit(vel_engine *e, vel_collection *c, uint64_t hash, uint64_t header,
                  const uint8_t *record);
/* Read into the cache what a batch will look at under commit_lock. Of a large batch it reads only a
 * sample, unless that needs the disk. Requires: not pinned, without the GIL. */
void engine_preload(vel_engine *e, const vel_write *writes, size_t count);

#endif
