/* read_sorted.h: reads many records from the log in address order. Records that are close together
 * share one system call, and each block of a compressed segment is decompressed once.
 *
 * Threads: a reader belongs to one thread, which does not hold the GIL.
 */
#ifndef VEL_READ_SORTED_H
#define VEL_READ_SORTED_H

#include "db/block.h"

/* `header` is that of the document's block, or 0 without a log. The record is valid until the
 * visitor returns. A status other than VEL_OK ends the call and is returned. */
typedef vel_status (*logged_visit)(void *context, const uint8_t *record, uint64_t header);

/* The sizes of the records that were read, which predict those of the next. Zeroed: none. */
typedef struct {
    uint64_t count, bytes;
    uint64_t reads;    /* ranges of the log in which they were read */
    uint64_t largest;  /* an upper bound for the next operations; 0: unknown */
} read_sizes;
VEL_INLINE uint64_t read_sizes_mean(const read_sizes *s) {
    return s->count ? s->bytes / s->count : 512;
}

/* Verify and visit the records at ascending addresses, and add them to *sizes. Returns VEL_OK, the
 * visitor's status, or VEL_E_*. Requires: pinned, or commit_lock, since the records were live. */
vel_status read_sorted(vel_engine *e, const uint64_t *addresses, size_t count, read_sizes *sizes,
                       logged_visit visit, void *context, vel_error *error);

#endif
