/* keydir.h: what the runs say of documents: where each one is, and when it expires.
 *
 * The *map* of a collection has a key for each document:
 *   tag of its id's hash, big-endian (4); place in the log, big-endian (8): see BLOCK_LOG_POINTER
 * The expiries of all collections share one key space:
 *   time, its sign inverted (8); collection (4); hash (8); place (8); all big-endian
 *
 * Threads: commit_lock, except for keydir_list.
 */
#ifndef VEL_KEYDIR_H
#define VEL_KEYDIR_H

#include "base/radix.h"
#include "db/block.h"

#define KEYDIR_KEY_SIZE 12u
#define KEYDIR_LARGE (1u << 18)  /* documents: of more, few are changed twice in one journal */
#define KEYDIR_DECOMPRESS_COST 3u     /* reads of a leaf take as long as one of a packed document */
#define EXPIRIES_KEY_SIZE 28u
#define EXPIRIES_SLICE 4096u  /* come into the heap together */

/* Note in the journal that a document came to a place, or went. */
VEL_INLINE void keydir_record(vel_engine *e, const vel_collection *c, uint64_t hash,
                              uint64_t header, bool inserted) {
    if (!c->records_keydir) return;
    uint8_t *key =
        write_buffer_begin(&e->keyspaces.write_buffer, c->keydir, KEYDIR_KEY_SIZE, inserted);
    if (!key) return;
    uint64_t reads = c->documents > KEYDIR_LARGE;
    if (!inserted && (header & BLOCK_ADDRESS) < e->log.compressed_end)
        reads += KEYDIR_DECOMPRESS_COST;
    if (vel_unlikely(reads))
        atomic_set_relaxed(&e->keyspaces.tail_reads, e->keyspaces.tail_reads + reads);
    store_u32(key, __builtin_bswap32((uint32_t)table_tag(hash)));
    store_u64(key + 4, __builtin_bswap64(header & BLOCK_LOG_POINTER));
}

/* Reads a map in the order of tags, during one hold of commit_lock. */
typedef struct {
    vel_engine *e;
    const vel_collection *c;
    vel_error *error;
    bool begun;
    uint64_t tag, pointer;      /* of the document at hand; tag TABLE_TAGS: there is no more */
} keydir_cursor;
/* Go to the first document whose tag is not less than this one, but never back; or go to the next
 * one. VEL_OK, VEL_E_*. */
vel_status keydir_skip(keydir_cursor *m, uint64_t tag);
vel_status keydir_next(keydir_cursor *m);
/* As keydir_skip for a new cursor that is only asked for the documents of this tag. */
vel_status keydir_find(keydir_cursor *m, uint64_t tag);
/* VEL_E_CORRUPT unless the document at hand can be there. Requires: its part is away. */
vel_status keydir_check(const keydir_cursor *m);

/* Append place and tag of each document of a map to *out, as radix_item. VEL_OK, VEL_E_*. */
vel_status keydir_list(merge_iter *in, uint32_t keyspace, vel_buffer *out, vel_error *error);

void expiries_record(vel_engine *e, const vel_collection *c, uint64_t hash, uint64_t header,
                     int64_t expiry, bool inserted);
/* Bring in what expires next, until the heap has all that is due at `now`. */
vel_status expiries_fault_in(vel_engine *e, int64_t now, vel_error *error);

#endif
