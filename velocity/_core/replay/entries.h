/* entries.h: lists the operations of a segment for recovery.
 *
 * `data` is the entire segment in memory. Entries are in segment order.
 *
 * Threads: a vel_entries belongs to its caller. Segments that are loaded or scanned are immutable;
 * catalog_lock, or the fact that recovery is running, prevents their removal.
 */
#ifndef VEL_ENTRIES_H
#define VEL_ENTRIES_H

#include "log/log.h"

struct vel_engine;

typedef struct {
    uint64_t hash;        /* of the id; 0 for DEFINE */
    uint64_t where;       /* low 56 bits: the operation's log address; high 8: its kind */
    int64_t expiry;       /* ns, 0: never */
    uint32_t collection;
    uint32_t size;        /* bytes of the operation */
    uint32_t check;       /* low 32 bits of XXH3-64(id, hash): with hash, 96 bits for the id */
    uint32_t at;          /* offset / 8 of the operation */
    int64_t stamp;        /* the record's commit timestamp; 0 for DEFINE */
} log_entry;

VEL_INLINE uint64_t entry_offset(const log_entry *e) { return (uint64_t)e->at << 3; }
VEL_INLINE uint64_t entry_address(const log_entry *e) { return e->where << 8 >> 8; }
VEL_INLINE uint8_t entry_kind(const log_entry *e) { return (uint8_t)(e->where >> 56); }

/* A zeroed list is empty. Free it with entries_free. */
typedef struct { log_entry *entries; size_t count, capacity; } vel_entries;

void entries_free(vel_entries *x);
/* Add the entries of a frame that frame_read has accepted. VEL_OK or VEL_E_NOMEM. */
vel_status entries_add_frame(vel_entries *x, const vel_segment *s, const uint8_t *data,
                             const segment_frame *frame, uint64_t hash_seed);
/* Add the entries of all frames of a sealed segment in memory. VEL_E_CORRUPT: a frame is
 * invalid. */
vel_status entries_scan(vel_entries *x, const vel_segment *s, const uint8_t *data,
                        uint64_t hash_seed, vel_error *error);
/* Read [0, tail) of a segment into *out, replacing its contents. */
vel_status segment_load(vel_segment *s, vel_buffer *out, vel_error *error);
/* Like segment_load, for the entire file at `path`, which need not be a valid segment.
 * VEL_NOT_FOUND: it does not exist. */
vel_status segment_file_load(const vel_directory *in, const char *path, vel_buffer *out,
                             vel_error *error);

#endif
