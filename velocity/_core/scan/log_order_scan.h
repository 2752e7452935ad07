/* log_order_scan.h: the two phases of a scan of a collection that is not all in memory. Walks
 * (scan.h) and index builds consist of these steps.
 *
 * The first phase lists the documents in tag order, and marks the log addresses of the cold ones
 * (db/scan_marks.h). The second reads the marked records in log order. Neither loads anything into
 * the hash table or the cache.
 *
 * Threads: commit_lock, unless stated otherwise. A caller that releases the lock pins an epoch
 * first, which keeps the listed blocks and the records at the selected addresses readable.
 */
#ifndef VEL_LOG_ORDER_SCAN_H
#define VEL_LOG_ORDER_SCAN_H

#include "base/radix.h"
#include "db/scan_marks.h"
#include "keydir/read_sorted.h"

/* Replace *listed with a radix_item for each of about `count` documents, from *tag to below `end`,
 * and advance *tag past them. The key is the document's tag. The value is the header of a cold
 * document, which has BLOCK_COLD, or else the vel_ref of its block. Returns VEL_OK or VEL_E_*.
 * Requires: commit_lock. */
vel_status log_scan_list(vel_engine *e, vel_collection *c, uint64_t *tag, uint64_t end,
                         uint64_t count, vel_buffer *listed, vel_error *error);

/* Replace *addresses with the next marks, as ascending uint64_t: up to a few thousand records or
 * about a megabyte, and none only if nothing is marked. They stay marked.
 * Returns VEL_OK or VEL_E_NOMEM. The marks' own lock may replace commit_lock. */
vel_status log_scan_select(integer_set *marked, const read_sizes *sizes, vel_buffer *addresses);

/* read_sorted for those addresses. Returns VEL_NOT_FOUND if the collection was dropped. Needs no
 * lock. */
vel_status log_scan_read(vel_engine *e, const vel_collection *c, const vel_buffer *addresses,
                         read_sizes *sizes, logged_visit visit, void *context, vel_error *error);

#endif
