/* log_order_scan.h: visits all documents of a collection. Those on disk come in the order of the
 * log, so that large pieces of its files are read at a time.
 *
 * Threads: a sweep belongs to one thread, without the GIL.
 */
#ifndef VEL_LOG_ORDER_SCAN_H
#define VEL_LOG_ORDER_SCAN_H

#include "base/radix.h"
#include "db/engine.h"

typedef struct {
    vel_engine *e;
    vel_collection *c;
    uint64_t cursor, *slots;  /* of table_walk */
    uint64_t end;             /* the table has the documents from there to below this tag */
    bool locked, held;
    bool done;                /* all documents were visited */
    vel_buffer pointers;        /* radix_item: location and header of documents on disk */
    size_t at;                /* the next of them */
    vel_buffer chunk;         /* of a segment */
    vel_error *error;
} vel_log_scan;

/* header: the block's, 0 without a log. The record stays until the visitor returns. Another status
 * than VEL_OK ends the sweep. */
typedef vel_status (*log_scan_visit)(void *context, const uint8_t *record, uint64_t header);

/* locked: the caller holds commit_lock. VEL_OK, VEL_E_*. Call log_scan_close in all cases. */
vel_status log_scan_open(vel_log_scan *s, vel_engine *e, vel_collection *c, bool locked,
                         vel_error *error);
void log_scan_close(vel_log_scan *s);
/* Visit the next documents: about `count`, expired ones included. A larger count reads the files in
 * larger pieces. Each document that stays during the whole sweep comes once. The visited documents
 * stay in the table until the next call. Returns also as engine_readable. Requires: not pinned. */
vel_status log_scan_next(vel_log_scan *s, size_t count, log_scan_visit visit, void *context);
/* The documents with tags below this one were visited. */
VEL_INLINE uint64_t log_scan_reached(const vel_log_scan *s) { return s->cursor >> 32; }

/* Another way, for callers with long work between the documents. log_scan_collect notes about
 * `count` of the next documents that are on disk. log_scan_chunk then visits them, piece by piece,
 * until none is left. log_scan_collect requires: not pinned; log_scan_chunk: pinned. The records
 * stay until the next piece. */
vel_status log_scan_collect(vel_log_scan *s, size_t count);
bool log_scan_ended(const vel_log_scan *s);
vel_status log_scan_chunk(vel_log_scan *s, log_scan_visit visit, void *context);

#endif
