/* faults.h: fault injection and observation of file system calls, for tests.
 *
 * Fault injection: fault_set(point, after, sys_errno, flags) lets `after` more calls at that point
 * succeed, then makes every call fail with sys_errno until fault_clear. With FAULT_ONCE in flags
 * only one call fails. With FAULT_SHORT (only at FAULT_WRITE) file_write writes half of its data
 * before it fails. Returns VEL_E_INVALID for an unknown point or flag.
 *
 * Observation: file_watch installs a file observer, which is called before and after each call, so
 * that tests can model the disk's contents after a crash. When disabled, both features together
 * cost one relaxed load.
 *
 * Pause points are named steps of the engine, which can fail and be observed like a call. Unlike
 * the next call of some kind, a step is the same whichever thread performs it.
 *
 * Thread-safe: the fault table and the observer are atomic.
 */
#ifndef VEL_FAULTS_H
#define VEL_FAULTS_H

#include "base/base.h"

typedef enum {
    FAULT_OPEN, FAULT_READ, FAULT_WRITE, FAULT_SYNC, FAULT_ALLOCATE, FAULT_TRUNCATE, FAULT_RENAME,
    FAULT_REMOVE, FAULT_SYNC_DIRECTORY, FAULT_MAP,
    PAUSE_COMMIT,      /* writes are in the log, and the sync that makes them durable is next */
    PAUSE_COMPACTION,  /* a pass has sealed its inputs, and has not read them yet */
    PAUSE_BATCH,       /* a batch is suspended (yield_interval_set in db/yield.h); cannot fail */
    PAUSE_LOCK_FREE,   /* a step of a lock-free commit (write/lock_free.h); cannot fail */
    FAULT_POINTS
} fault_point;
enum { FAULT_ONCE = 1, FAULT_SHORT = 2 };

vel_status fault_set(int point, int64_t after, int sys_errno, int flags);
void fault_clear(void);

typedef struct {
    fault_point point;
    const char *path, *to;  /* `to` is NULL except for FAULT_RENAME */
    bool done;              /* the call has returned */
    int sys_errno;          /* if done: its errno, or 0 on success */
} file_event;
/* Runs on the thread that makes the call, which may hold engine locks. */
typedef void (*file_watcher)(const file_event *event);
/* Set the observer, or remove it with NULL. It may still be called for calls in progress. */
void file_watch(file_watcher watcher);

/* A file system call in progress. */
typedef struct {
    file_watcher watcher; /* the observer at the start of the call, or NULL */
    file_event event;
    int flags;            /* flags of the injected fault */
} file_call;

#define WATCHED ((uint32_t)1 << FAULT_POINTS)
extern uint32_t faults_armed; /* one bit per point, and WATCHED */

int call_begin_armed(file_call *c, uint32_t how, fault_point point, const char *path,
                     const char *to);

/* Begin a call. Returns the errno to inject, or 0. */
VEL_INLINE int call_begin(file_call *c, fault_point point, const char *path, const char *to) {
    assert_may_block();
    c->watcher = NULL;
    c->flags = 0;
    uint32_t how = atomic_get_relaxed(&faults_armed) & (WATCHED | 1u << point);
    return vel_likely(!how) ? 0 : call_begin_armed(c, how, point, path, to);
}

/* End a call that call_begin started. `e` is its errno or 0, and is returned. */
VEL_INLINE int call_end(file_call *c, int e) {
    if (vel_likely(!c->watcher)) return e;
    c->event.done = true;
    c->event.sys_errno = e;
    c->watcher(&c->event);
    return e;
}

/* Pass a pause point. Returns the errno to inject, or 0. */
VEL_INLINE int pause_point(fault_point point, const char *path) {
    file_call c;
    return call_begin(&c, point, path, NULL);
}

#endif
