/* follower.h: what the files of this room share; follow.h says what it is for.
 *
 * Threads: `lock`, unless a field says otherwise.
 */
#ifndef VEL_FOLLOWER_H
#define VEL_FOLLOWER_H

#include "follow/follow.h"
#include "follow/trail.h"
#include "log/manifest.h"

struct vel_follower {
    vel_engine *e;            /* constant */
    follow_hold hold;         /* constant */
    pthread_mutex_t lock;
    vel_trail trail;
    vel_segment *current;     /* where the next frame may come; the log's. NULL: not begun */
    uint32_t done;            /* operations of that frame that are applied */
    bool asked_collections;   /* the manifest was read since that frame was first seen */
    vel_buffer window;        /* what was read of it */
    vel_manifest manifest;    /* the newest; zeroed: none was read since opening */
    vel_mark manifest_mark;
    bool manifest_waits;      /* it counts when `manifest.durable_seq` is reached */
    bool syncs;               /* the owner's writes may be undone until they are on disk */
    uint64_t limit;           /* the last frame that may be applied */
    bool limited;             /* there are more */
    int64_t asked;            /* when it was last asked whether the owner lives; ns */
    bool files_wait;          /* the manifest may have other segments than the engine */
    int64_t files_after;      /* when to look at them; ns */
    bool changed;             /* atomic: collections, since follow_on told of it */
    int64_t complete;         /* atomic: when all was applied last; ns */
    int64_t pause;            /* of follow_on between two looks; ns. Its thread's */
    char failure[VEL_WHAT_MAX]; /* why the last look did not apply all; "" when it did */
};

/* Open an engine that only reads. Beside an owner files come and go, and its last frame is being
 * written. So it retries after a failure, until the same failure repeats. Returns as engine_open
 * does. */
vel_status open_beside(const vel_options *options, vel_engine **out, vel_error *error);
/* Go on behind what the engine has. Requires: lock, or nobody else knows it. */
void follower_begin(vel_follower *f);

#endif
