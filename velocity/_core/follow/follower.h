/* follower.h: what the files of this layer share; follow.h says what it is for.
 *
 * Threads: `lock`, unless a field says otherwise.
 */
#ifndef VEL_FOLLOWER_H
#define VEL_FOLLOWER_H

#include "follow/follow.h"
#include "follow/tailer.h"
#include "log/manifest.h"

struct vel_follower {
    vel_engine *e;            /* constant */
    follow_hold hold;         /* constant */
    pthread_mutex_t lock;
    vel_tailer tailer;
    vel_segment *current;     /* where the next frame may come; the log's. NULL: not begun */
    uint32_t done;            /* operations of that frame that are applied */
    uint64_t torn_seq;        /* the frame at which opening has found a torn tail; 0: none */
    vel_buffer window;        /* the frames that were read last */
    vel_manifest manifest;    /* the one that was applied last */
    manifest_file manifest_file;  /* its file; closed: none was applied since opening */
    bool diverged;            /* the directory has another history than the one applied; final */
    bool syncs;               /* the owner's writes may be undone until they are on disk */
    bool limited;             /* the last read has stopped before a frame that is not on disk */
    int64_t syncs_checked_at;            /* when `syncs` was determined; ns */
    uint64_t syncs_checked_id;        /* and the trail's known_id at that time */
    bool files_wait;          /* the manifest may have other segments than the engine */
    int64_t files_after;      /* when to look at them; ns */
    uint64_t catalog_changes; /* atomic: follow_catalog_changes */
    uint64_t reported;        /* its value when follow_run returned last. Its thread's */
    int64_t complete;         /* atomic: when all was applied last; ns */
    int64_t pause;            /* of follow_run between two looks; ns. Its thread's */
    char failure[VEL_WHAT_MAX]; /* why the last look did not apply all; "" when it did */
};

/* Go on behind what the engine has. Requires: lock, or nobody else knows it. */
void follower_begin(vel_follower *f);
/* Note that this manifest is applied. Both arguments get the previous ones, to be freed. */
void follower_take_manifest(vel_follower *f, manifest_file *file, vel_manifest *m);
/* The last frame that may be applied when the log is on disk up to `durable`. */
uint64_t follower_limit(vel_follower *f, uint64_t durable);
/* Close the engine, and free it and the follower. */
void follower_discard(vel_follower *f);

#endif
