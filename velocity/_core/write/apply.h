/* apply.h: applies batches. All writes go through engine_apply.
 *
 * Threads: any; engine.h describes how writers are serialized.
 */
#ifndef VEL_APPLY_H
#define VEL_APPLY_H

#include "db/engine.h"
#include "db/write.h"

enum {
    APPLY_NONBLOCK = 1,      /* return VEL_BUSY instead of waiting for a lock or the disk */
    APPLY_WANT_CURRENT = 2,  /* see vel_outcome, and compare.h */
    APPLY_NO_WAIT = 4,       /* never wait for compaction, so fail at once on a full disk */
    APPLY_SEQUENTIAL = 8,    /* deterministic engines: operation i happens at now + i */
    APPLY_HAS_GIL = 16,
    APPLY_HEADROOM = 32,     /* at max_memory, use half of the headroom (headroom.h) */
    APPLY_NO_QUEUE = 64,     /* return VEL_BUSY instead of waiting for a write lock */
    APPLY_DRAINS = 128,      /* likewise, all of it */
    APPLY_BUDGETED = 256,    /* report the batch's size to limits_hold (batch_plan.h) */
    APPLY_COMPARED = 512,    /* set by engine_apply: vel_outcome.compared is valid */
    APPLY_FITTED = 1024,     /* stop unless the batch fits the container (batch_plan.h) */
    APPLY_EXCLUSIVE = 2048,  /* neither interleave nor yield (db/yield.h) */
    APPLY_ACCEPTED = 4096,   /* another database has the documents: skip size_limit.h */
    APPLY_ATTACHED = APPLY_NONBLOCK | APPLY_HAS_GIL
};
VEL_INLINE int apply_flags(call_mode mode) {
    return mode == MODE_ATTACHED ? APPLY_ATTACHED : mode == MODE_NONBLOCK ? APPLY_NONBLOCK : 0;
}

/* The precondition that an operation failed. The values are sent between processes. */
typedef enum {
    UNMET_NONE = 0,
    UNMET_PRESENT = 1,    /* a document with this id exists */
    UNMET_ABSENT = 2,     /* no document with this id exists */
    UNMET_SAME = 3,       /* the document differs from the expected one */
    UNMET_DROPPED = 4,    /* the collection was dropped or renamed */
    UNMET_UNCHANGED = 5,  /* the collection was changed */
    UNMET_EDIT = 6,       /* WRITE_EDIT is declined for this document: use the general path */
    UNMET_LEASE = 7       /* the job of a WRITE_DONE is not held with its token */
} vel_unmet;

/* The result of a batch. */
typedef struct {
    uint64_t seq;        /* sequence number of its frame; 0 if nothing was written */
    int64_t delay;       /* ns by which the call was slowed down (throttle.h) */
    size_t failed;       /* index of the operation that caused VEL_MISMATCH or an error */
    vel_unmet unmet;     /* the reason for VEL_MISMATCH */
    /* The revision for which the preconditions held before the lock was taken (compare.h). */
    struct { int64_t stamp; uint64_t version; } compared;
    /* With APPLY_WANT_CURRENT: on success the new record of the first operation's document,
     * otherwise the current record of the failed operation's document. Empty if the document does
     * not exist. The caller frees it. */
    vel_buffer current;
} vel_outcome;

/* Apply a batch atomically; later operations see earlier ones. now: ns since 1970. Returns VEL_OK;
 * VEL_MISMATCH; VEL_BUSY (APPLY_NONBLOCK, APPLY_NO_QUEUE, or the thread declines waits: no effect);
 * VEL_E_* (nothing was changed). Does not wait for a sync: see engine_wait_synced. */
vel_status engine_apply(vel_engine *e, vel_write *writes, size_t count, int64_t now, int flags,
                        vel_outcome *outcome, vel_error *error) VEL_ONE_COPY;
/* Callback that selects the document to write: sets id, id_size and hash. It runs under
 * commit_lock, so selection and write are atomic. Returns VEL_OK; VEL_NOT_FOUND to write nothing;
 * VEL_BUSY as in engine_apply; VEL_E_*. The id must stay valid until engine_apply_chosen
 * returns. */
typedef vel_status (*vel_choose)(void *context, vel_write *write, vel_error *error);
/* engine_apply for one operation whose document is selected by `choose`. */
vel_status engine_apply_chosen(vel_engine *e, vel_write *write, vel_choose choose, void *context,
                               int64_t now, int flags, vel_outcome *outcome, vel_error *error);
/* Likewise for a batch. `choose` may change any operation, and must set the id of the first. */
vel_status engine_apply_resolved(vel_engine *e, vel_write *writes, size_t count, vel_choose choose,
                                 void *context, int64_t now, int flags, vel_outcome *outcome,
                                 vel_error *error);
/* In sync_writes mode, wait until seq is durable; on failure the write has been rolled back. In
 * other modes, return VEL_OK at once. Without the GIL. */
vel_status engine_wait_synced(vel_engine *e, uint64_t seq, vel_error *error);
/* Make all earlier writes durable. Without the GIL. */
vel_status engine_flush(vel_engine *e, vel_error *error);

#endif
