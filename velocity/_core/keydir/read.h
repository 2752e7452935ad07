/* read.h: reads individual records. scan/scan.h reads whole collections.
 *
 * Threads: see the requirements of each function.
 */
#ifndef VEL_READ_H
#define VEL_READ_H

#include "db/block.h"
#include "db/write.h"

#define READ_STACK_WORDS 512u  /* a stack buffer in which most cold records fit */
#define ADMITTED_SHARE 8u  /* reads do not cache a record above this fraction of the cache */

/* Copy the current record of an id into `buffer`, which has `capacity` bytes. Returns VEL_OK with
 * *size; VEL_NOT_FOUND if the document is absent or expired; VEL_E_TOO_LARGE with the required
 * *size; or VEL_BUSY if a disk read is needed, in which case call engine_read_cold without the GIL.
 * Requires an attached thread state. */
vel_status engine_read(vel_engine *e, vel_collection *c, uint64_t hash, const uint8_t *id,
                       size_t id_size, uint8_t *buffer, size_t capacity, size_t *size);
/* Like engine_read, but replaces the contents of *out, reads the disk if necessary and caches the
 * record. Call without the GIL. */
vel_status engine_read_cold(vel_engine *e, vel_collection *c, uint64_t hash, const uint8_t *id,
                            size_t id_size, vel_buffer *out, vel_error *error);
/* Whether an id exists. Returns and requires the same as engine_read. */
vel_status engine_has(vel_engine *e, vel_collection *c, uint64_t hash, const uint8_t *id,
                      size_t id_size);
/* Prefetch the slot of an id. Later, once the slot is in the CPU cache, prefetch its record, or the
 * memory that an insert reads. Both require an attached thread state. */
void engine_prefetch_slot(const vel_engine *e, const vel_collection *c, uint64_t hash);
void engine_prefetch_record(const vel_engine *e, const vel_collection *c, uint64_t hash);

typedef struct {
    const uint8_t *id;
    uint32_t id_size;
    uint64_t hash;             /* out */
    size_t at;                 /* out: offset + 1 in the arena, 0: absent */
} vel_key;
#define KEY_UNREAD SIZE_MAX    /* in vel_key.at */
/* Lookups in memory that are not in the cache statistics yet. */
typedef struct {
    uint64_t hits, misses;
} read_counts;
/* Add them once a call is complete: after VEL_BUSY, it repeats its lookups. */
VEL_INLINE void engine_count_reads(vel_engine *e, const read_counts *counts) {
    if (!engine_evicts(e)) return;
    counter_add(&e->cache_hits, counts->hits);
    counter_add(&e->cache_misses, counts->misses);
}
/* Which of the records that are read from disk may displace others from a full cache. */
typedef enum {
    ADMIT_NONE,
    ADMIT_SCATTERED,  /* those far apart in the log; neighbors are cheaper to read again */
    ADMIT_ALL
} read_admission;
#define READ_PRESENT 0
typedef struct {
    call_mode mode;
    read_admission admission;
    /* READ_PRESENT, or the time at which to evaluate expiry. A read at another time is that of a
     * snapshot, and ignores the overlay (db/publication.h). */
    int64_t at;
    /* SIZE_MAX, or the size of the arena from which engine_read_many leaves keys KEY_UNREAD. It
     * may copy a few times as much, and always reads the first key. */
    size_t bytes;
} read_options;
/* Copy many records into *arena, 8-byte aligned and in any order, and add to *counts. */
vel_status engine_read_many(vel_engine *e, vel_collection *c, vel_key *keys, size_t count,
                            read_options options, vel_buffer *arena, read_counts *counts,
                            vel_error *error);

/* Read and verify the operation that a block's header points to, and append it to *out. *at
 * receives the offset of its record in *out. Requires: pinned, or commit_lock. */
vel_status engine_read_address(vel_engine *e, uint64_t header, vel_buffer *out, size_t *at,
                               vel_error *error);
/* Get the record of a block. A cold record is read into *cold, replacing its contents. Requires:
 * pinned, or commit_lock. */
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

/* Check that the engine and the collection are usable. Call it after pinning, because close and
 * drop wait for pins before they free memory. */
vel_status engine_readable(const vel_engine *e, const vel_collection *c);
bool engine_is_expired(const vel_engine *e, int64_t expiry);  /* at engine_now; expiry 0: never */
VEL_INLINE bool engine_is_expired_at(const vel_engine *e, int64_t expiry, int64_t at) {
    return vel_unlikely(expiry) && (at ? expiry <= at : engine_is_expired(e, expiry));
}
/* engine_read_address, in a segment that the caller keeps alive. */
vel_status logged_put_read(vel_segment *s, uint64_t header, vel_buffer *out, size_t *at,
                           vel_error *error);
/* Check that the operation read from `offset` of a segment is an intact put of a document. Returns
 * VEL_OK or VEL_E_CORRUPT. */
vel_status logged_put_check(const vel_segment *s, uint64_t offset, const uint8_t *p, size_t size,
                            bool whole, vel_error *error);
/* Like engine_read for a document with a large block, but returns a reference to the record instead
 * of a copy. The record stays valid and unchanged until slab_release, despite later writes or
 * closing the engine. Returns VEL_BUSY if the document has no large block or is cold. */
vel_status engine_read_held(vel_engine *e, vel_collection *c, uint64_t hash, const uint8_t *id,
                            size_t id_size, const uint8_t **record, slab_mapping **held);
/* Find the block of an operation's document, as engine_read does. Returns VEL_OK, VEL_NOT_FOUND or
 * VEL_BUSY. Requires: pinned, and engine_readable. */
vel_status engine_find_resident(vel_engine *e, const vel_write *w, const uint8_t **block);
/* Record a read of a block for the cache. Requires: pinned. */
void engine_mark_visited(const vel_engine *e, const uint8_t *block);
/* Install a record that was read from disk in memory, if the document's block still has this
 * header. Returns VEL_OK, VEL_E_NOMEM or VEL_E_MEMORY_LIMIT. Requires: commit_lock. */
vel_status engine_put_in_memory(vel_engine *e, vel_collection *c, uint64_t hash, uint64_t header,
                                const uint8_t *record);
/* Best-effort engine_put_in_memory that does nothing if it would block. Requires: not pinned. */
void engine_admit(vel_engine *e, vel_collection *c, uint64_t hash, uint64_t header,
                  const uint8_t *record);
/* Load into the cache the records that a batch will read under commit_lock. For a large batch it
 * checks only a sample, unless the sample needs the disk. Requires: not pinned, without the GIL. */
void engine_preload(vel_engine *e, const vel_write *writes, size_t count);

#endif
