/* follower.h: the state shared by the files of this layer. See follow.h for an overview.
 *
 * Threads: `lock` guards all fields, unless stated otherwise.
 */
#ifndef VEL_FOLLOWER_H
#define VEL_FOLLOWER_H

#include "follow/follow.h"
#include "follow/tailer.h"
#include "log/manifest.h"

struct vel_follower {
    vel_engine *e;            /* constant */
    pthread_mutex_t lock;
    vel_tailer tailer;
    vel_segment *current;     /* the segment being tailed, owned by the log; NULL: none yet */
    uint32_t done;            /* operations of the next frame that are already applied */
    uint64_t torn_seq;        /* the frame at which opening found a torn tail; 0: none */
    vel_buffer window;        /* the most recently read frames */
    vel_manifest manifest;    /* the most recently applied manifest */
    manifest_file manifest_file;  /* its file; closed: none was applied since opening */
    bool diverged;            /* the directory's history differs from the applied one; sticky */
    bool syncs;               /* the owner may roll back writes until they are durable */
    bool limited;             /* the last read stopped before a frame that is not durable */
    int64_t syncs_checked_at; /* when `syncs` was determined; ns */
    uint64_t syncs_checked_id;  /* the tailer's known_id at that time */
    bool adopt_pending;       /* the manifest's segments may differ from the engine's */
    int64_t adopt_at;         /* when to try compacted_adopt next; ns */
    uint64_t catalog_changes; /* atomic: follow_catalog_changes */
    uint64_t reported;        /* its value when follow_run last returned; that thread only */
    int64_t caught_up_at;     /* atomic: when the follower was last up to date; ns */
    int64_t pause;            /* follow_run's interval between polls; ns; that thread only */
    char failure[VEL_WHAT_MAX];  /* why the last poll did not apply everything, or "" */
};

/* Start tailing after the engine's last frame. Requires: lock, unless `f` is not shared yet. */
void follower_begin(vel_follower *f);
/* Record this manifest as applied. Both arguments receive the previous ones, to be freed. */
void follower_take_manifest(vel_follower *f, manifest_file *file, vel_manifest *m);
/* The last frame that may be applied when the log is durable up to `durable`. */
uint64_t follower_limit(vel_follower *f, uint64_t durable);
/* Close the engine, and free it and the follower. */
void follower_discard(vel_follower *f);

#endif
