/* log_order_scan.h: visits all documents of a collection. Cold documents are visited in log order,
 * so that segments are read in large chunks.
 *
 * Threads: a scan belongs to one thread, which does not hold the GIL.
 */
#ifndef VEL_LOG_ORDER_SCAN_H
#define VEL_LOG_ORDER_SCAN_H

#include "base/radix.h"
#include "db/engine.h"

typedef struct {
    vel_engine *e;
    vel_collection *c;
    uint64_t cursor, *slots;  /* cursor and output of table_walk */
    uint64_t end;             /* documents from the cursor to below this tag are resident */
    bool locked, held;
    bool done;                /* all documents were visited */
    vel_buffer pointers;      /* radix_item: log address and header of cold documents */
    size_t at;                /* index of the next pointer */
    vel_buffer chunk;         /* bytes read from a segment */
    vel_error *error;
} vel_log_scan;

/* `header` is the block's header, or 0 without a log. The record is valid until the visitor
 * returns. A status other than VEL_OK ends the scan. */
typedef vel_status (*log_scan_visit)(void *context, const uint8_t *record, uint64_t header);

/* Set `locked` if the caller holds commit_lock. Returns VEL_OK or VEL_E_*. The caller calls
 * log_scan_close, even after a failure. */
vel_status log_scan_open(vel_log_scan *s, vel_engine *e, vel_collection *c, bool locked,
                         vel_error *error);
void log_scan_close(vel_log_scan *s);
/* Visit about `count` more documents, including expired ones. A larger count reads the segments in
 * larger chunks. A document that exists throughout the scan is visited exactly once. Visited
 * documents stay resident until the next call. Also returns the errors of engine_readable.
 * Requires: not pinned. */
vel_status log_scan_next(vel_log_scan *s, size_t count, log_scan_visit visit, void *context);
/* All documents with tags below this one have been visited. */
VEL_INLINE uint64_t log_scan_reached(const vel_log_scan *s) { return s->cursor >> 32; }

/* An alternative interface for callers that do lengthy work between documents. log_scan_collect
 * collects about `count` of the next cold documents. log_scan_chunk then visits them one chunk at a
 * time, until log_scan_ended. Call log_scan_collect not pinned and log_scan_chunk pinned. Records
 * are valid until the next chunk. */
vel_status log_scan_collect(vel_log_scan *s, size_t count);
bool log_scan_ended(const vel_log_scan *s);
vel_status log_scan_chunk(vel_log_scan *s, log_scan_visit visit, void *context);

#endif
