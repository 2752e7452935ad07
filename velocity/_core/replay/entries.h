/* entries.h: lists the operations of a segment for recovery.
 *
 * `data` is the whole segment file in memory. Entries stand in the order of the segment.
 *
 * Threads: a vel_entries belongs to its caller. Segments that are loaded or scanned no longer
 * change; catalog_lock, or recovery, keeps them from being taken away.
 */
#ifndef VEL_ENTRIES_H
#define VEL_ENTRIES_H

#include "log/log.h"

struct vel_engine;

typedef struct {
    uint64_t hash;        /* of the id; 0 for DEFINE */
    uint64_t where;       /* address of the operation, low 56 bits; its kind */
    int64_t expiry;       /* ns, 0: never */
    uint32_t collection;
    uint32_t size;        /* bytes of the operation */
    uint32_t check;       /* low 32 bits of XXH3-64(id, hash): with hash, 96 bits for the id */
    uint32_t at;          /* offset / 8 of the operation */
    int64_t stamp;        /* record's modified; 0 for DEFINE */
} log_entry;

VEL_INLINE uint64_t entry_offset(const log_entry *e) { return (uint64_t)e->at << 3; }
VEL_INLINE uint64_t entry_address(const log_entry *e) { return e->where << 8 >> 8; }
VEL_INLINE uint8_t entry_kind(const log_entry *e) { return (uint8_t)(e->where >> 56); }

/* Zeroed: empty. Owns: entries_free. */
typedef struct { log_entry *entries; size_t count, capacity; } vel_entries;

void entries_free(vel_entries *x);
/* Add the entries of a frame that frame_read has accepted. VEL_OK or VEL_E_NOMEM. */
vel_status entries_add_frame(vel_entries *x, const vel_segment *s, const uint8_t *data,
                             const segment_frame *frame, uint64_t hash_seed);
/* All frames of a sealed segment in memory; VEL_E_CORRUPT when one is bad. */
vel_status entries_scan(vel_entries *x, const vel_segment *s, const uint8_t *data,
                        uint64_t hash_seed, vel_error *error);
/* Read [0, tail) of a segment file into *out (replaced). */
vel_status segment_load(vel_segment *s, vel_buffer *out, vel_error *error);
/* The same for a file by its path, whatever is in it. VEL_NOT_FOUND: there is none. */
vel_status segment_file_load(const vel_directory *in, const char *path, vel_buffer *out,
                             vel_error *error);

#endif
