/* scan_marks.h: the log addresses of the documents that a scan has yet to read.
 *
 * Writers keep the marks current, so a marked address is always that of a live record. Compaction
 * preserves it, and a scan therefore holds no segment, however long it is idle.
 *
 * A scan that does not hold commit_lock marks documents from a snapshot, which writes may overtake.
 * It calls marks_record before it takes the snapshot, and marks_add afterwards, which repeats the
 * writes in between. A write is published before it moves marks, so it is in the snapshot, in the
 * recording, or later than marks_add. Repeating one that the marks already reflect changes nothing.
 *
 * Threads: the owner of the marks holds commit_lock or their `lock`, and writers hold both. That is
 * an innermost lock, held briefly.
 *
 * Ordering: a writer publishes and then loads the list, while a scan joins the list and then takes
 * its snapshot. The asymmetric fences of epoch.h make one see the other. Links and `abandoned` are
 * released and acquired, and only a holder of commit_lock follows links or frees marks.
 */
#ifndef VEL_SCAN_MARKS_H
#define VEL_SCAN_MARKS_H

#include "base/integer_set.h"
#include "db/engine.h"

typedef struct scan_marks {
    pthread_mutex_t lock;
    integer_set addresses;
    bool records;             /* between marks_record and marks_add */
    vel_buffer moves;         /* the old and new address of each write since then; new 0: deleted */
    vel_engine *e;
    vel_collection *c;
    struct scan_marks *next;  /* in c->marks */
    bool follows;             /* an update moves the mark to the new record, or else removes it */
    bool lost;                /* there was no memory to move a mark */
    uint32_t abandoned;       /* atomic: the scan has ended, and the list owns the marks */
} scan_marks;

/* Returns NULL if out of memory. Takes no lock. */
scan_marks *marks_open(vel_engine *e, vel_collection *c, bool follows);
/* Free the marks. Unless `locked`, the caller does not hold commit_lock, and does not wait for it:
 * if it is taken, the next write or scan of the collection frees them. */
void marks_close(scan_marks *m, bool locked);
void marks_record(scan_marks *m);
/* Mark the addresses (uint64_t), and end the recording. Returns VEL_OK or VEL_E_NOMEM. */
vel_status marks_add(scan_marks *m, const vel_buffer *addresses);

/* The rest requires commit_lock. */

/* Whether a write that has just been published must call marks_replace. */
VEL_INLINE bool marks_exist(const vel_collection *c) {
    epoch_fence_light();  /* pairs with marks_record */
    return atomic_get_relaxed(&c->marks) != NULL;
}
/* Free the abandoned marks of a collection. */
void marks_sweep(vel_collection *c);
/* Call it when the record in the block `old` is replaced by that in `with`, or deleted (0). */
void marks_replace(vel_engine *e, vel_collection *c, vel_ref old, vel_ref with);

#endif
