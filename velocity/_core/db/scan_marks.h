/* scan_marks.h: the log addresses of the documents that a scan has yet to read.
 *
 * A write removes the mark of the record that it replaces, so a marked address is always that of a
 * live record. Compaction preserves it, and the marks therefore hold no segment, however long the
 * scan is idle. An index build leaves such a document to the writer. A walk looks it up at its end,
 * by its tag, in its snapshot if it has one.
 *
 * An index build could instead catch up from the change feed, but fast writers could outrun it.
 * With marks, the remaining work never grows.
 *
 * Threads: the owner of the marks holds commit_lock or their `lock`, and writers hold both. That is
 * an innermost lock, held briefly. Marks are added only between two batches (publication.h).
 *
 * Ordering: links and `abandoned` are released and acquired, and only a holder of commit_lock
 * follows links or frees marks.
 */
#ifndef VEL_SCAN_MARKS_H
#define VEL_SCAN_MARKS_H

#include "base/integer_set.h"
#include "db/engine.h"

typedef struct scan_marks {
    pthread_mutex_t lock;
    integer_set addresses;
    integer_set deferred;     /* the tags to look up; none of their documents is marked */
    vel_engine *e;
    vel_collection *c;
    struct scan_marks *next;  /* in c->marks */
    bool defers;              /* the marks are a walk's */
    bool lost;                /* there was no memory to defer a tag */
    uint32_t abandoned;       /* atomic: the scan has ended, and the list owns the marks */
} scan_marks;

/* Returns NULL if out of memory. Takes no lock. */
scan_marks *marks_open(vel_engine *e, vel_collection *c, bool defers);
/* Free the marks. Unless `locked`, the caller does not hold commit_lock, and does not wait for it:
 * if it is taken, the next write or scan of the collection frees them. */
void marks_close(scan_marks *m, bool locked);
void marks_defer(scan_marks *m, uint64_t tag);

/* The rest requires commit_lock. */

/* Whether a write that has just been published must call marks_remove. */
VEL_INLINE bool marks_exist(const vel_collection *c) {
    return atomic_get_relaxed(&c->marks) != NULL;
}
/* Free the abandoned marks of a collection. */
void marks_sweep(vel_collection *c);
/* Call it when the record in the block `old` is replaced or deleted. */
void marks_remove(vel_engine *e, vel_collection *c, uint64_t hash, vel_ref old);

#endif
