/* keydir.h: the log address of each document, as stored in the sorted runs (SSTables).
 *
 * The *keydir* of a collection has one key per document:
 *   tag of the id's hash (4); log pointer (8), see BLOCK_LOG_POINTER; both big-endian
 *
 * Threads: commit_lock, unless stated otherwise. lookup.h reads a keydir without it.
 */
#ifndef VEL_KEYDIR_H
#define VEL_KEYDIR_H

#include "base/radix.h"
#include "db/block.h"

#define KEYDIR_KEY_SIZE 12u
#define KEYDIR_LARGE (1u << 18)  /* documents above which few change twice per write buffer */
#define KEYDIR_DECOMPRESS_COST 3u  /* cost of reading a compressed document, in leaf reads */

/* Record the insertion or deletion of a document's keydir key in the write buffer. The caller
 * publishes it together with the document's other keys. */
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

/* Whether a log pointer from the runs lies within the log. Requires: pinned, or commit_lock. */
VEL_INLINE bool keydir_pointer_is_valid(const vel_engine *e, uint64_t pointer) {
    const vel_log_map *map = atomic_get_acquire(&e->log.map);
    uint64_t address = pointer & BLOCK_ADDRESS;
    return !(pointer & ~BLOCK_LOG_POINTER) && map && atomic_get_acquire(&map->count) &&
           address > map->items[0].first && address < atomic_get_relaxed(&e->log.next_address);
}

/* Reads a keydir in tag order. Valid only while commit_lock is held continuously. */
typedef struct {
    vel_engine *e;
    const vel_collection *c;
    vel_error *error;
    bool begun;
    uint64_t tag, pointer;  /* of the current document; tag is TABLE_TAGS at the end */
} keydir_cursor;
/* keydir_skip advances to the first document whose tag is >= `tag` and never moves backward.
 * keydir_next advances to the next document. Both return VEL_OK or VEL_E_*. */
vel_status keydir_skip(keydir_cursor *m, uint64_t tag);
vel_status keydir_next(keydir_cursor *m);
/* Like keydir_skip, for a new cursor that reads only the documents with this tag. */
vel_status keydir_find(keydir_cursor *m, uint64_t tag);
/* Return VEL_E_CORRUPT if the current entry is invalid. Requires: its partition is not resident. */
vel_status keydir_check(const keydir_cursor *m);

/* Append the log pointer and tag of each document in a keydir to *out, as radix_item. Returns
 * VEL_OK or VEL_E_*. Takes no lock. */
vel_status keydir_list(merge_iter *in, uint32_t keyspace, vel_buffer *out, vel_error *error);

#endif
