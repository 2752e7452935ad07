/* apply.h: applies batches. All writes go through engine_apply.
 *
 * Threads: any; engine.h says how writers take turns.
 */
#ifndef VEL_APPLY_H
#define VEL_APPLY_H

#include "db/engine.h"
#include "db/write.h"

/* APPLY_NO_WAIT: a full disk is an error at once; the write does not wait for compaction.
 * APPLY_SEQUENTIAL, of a dictated engine: operation i happens at now + i, as if it came alone. */
enum { APPLY_NONBLOCK = 1, APPLY_WANT_CURRENT = 2, APPLY_NO_WAIT = 4, APPLY_SEQUENTIAL = 8 };

/* Which condition of an operation does not hold. The numbers go between processes. */
typedef enum {
    UNMET_NONE = 0,
    UNMET_PRESENT = 1,    /* there is a document of that id */
    UNMET_ABSENT = 2,     /* there is none */
    UNMET_SAME = 3,       /* the document is not the one that was expected */
    UNMET_DROPPED = 4,    /* the collection was dropped */
    UNMET_UNCHANGED = 5   /* the collection was changed */
} vel_unmet;

/* The result of a batch. */
typedef struct {
    uint64_t seq;        /* of its frame; 0 when nothing was written */
    size_t failed;       /* index of the operation that VEL_MISMATCH or an error is about */
    vel_unmet unmet;     /* what VEL_MISMATCH is about */
    /* With APPLY_WANT_CURRENT: the record of the first operation's document after success, or of
     * the failed operation's document as it is. Empty: there is no such document. The caller frees
     * it. */
    vel_buffer current;
} vel_outcome;

/* Apply a batch, all or nothing; later operations see earlier ones. now: ns since 1970. Returns
 * VEL_OK; VEL_MISMATCH; VEL_BUSY (only APPLY_NONBLOCK: nothing done, call again without the GIL);
 * VEL_E_*: nothing changed. Does not wait for the disk: see engine_wait_synced. */
vel_status engine_apply(vel_engine *e, vel_write *writes, size_t count, int64_t now, int flags,
                        vel_outcome *outcome, vel_error *error) VEL_ONE_COPY;
/* Chooses the document of a write: sets id, id_size and hash. It is called under commit_lock, so
 * that choosing and writing are one step. Returns VEL_OK; VEL_NOT_FOUND: nothing is written;
 * VEL_BUSY, as engine_apply; VEL_E_*. The id must stay until engine_apply_chosen returns. */
typedef vel_status (*vel_choose)(void *context, vel_write *write, vel_error *error);
/* engine_apply of one operation whose document `choose` names. */
vel_status engine_apply_chosen(vel_engine *e, vel_write *write, vel_choose choose, void *context,
                               int64_t now, int flags, vel_outcome *outcome, vel_error *error);
/* In sync_writes mode: return when seq is on disk; on failure the write has been undone. Otherwise
 * VEL_OK at once. Without the GIL. */
vel_status engine_wait_synced(vel_engine *e, uint64_t seq, vel_error *error);
/* Make everything durable that was written so far. Without the GIL. */
vel_status engine_flush(vel_engine *e, vel_error *error);

#endif
