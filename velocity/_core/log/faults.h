/* faults.h: each call on files passes here, so that tests can make it fail, or watch it.
 *
 * Fault points: fault_set(point, after, sys_errno, flags) makes the call number `after` from now
 * (0: the next) to that point fail with sys_errno, and every later one until fault_clear;
 * FAULT_ONCE in flags makes it fail once. A short write fault (FAULT_SHORT, only at FAULT_WRITE)
 * makes file_write write half before it fails. VEL_E_INVALID for an unknown point or flag.
 *
 * Watching: file_watch(watcher) shows each call to a watcher before it is made and after it, so
 * that tests can keep what the disk would hold after a crash. Faults and watching together cost one
 * relaxed load when off.
 *
 * Thread-safe: the fault table and the watcher are atomic.
 */
#ifndef VEL_FAULTS_H
#define VEL_FAULTS_H

#include "base/base.h"

typedef enum {
    FAULT_OPEN, FAULT_READ, FAULT_WRITE, FAULT_SYNC, FAULT_ALLOCATE, FAULT_TRUNCATE, FAULT_RENAME,
    FAULT_REMOVE, FAULT_SYNC_DIRECTORY, FAULT_MAP, FAULT_POINTS
} fault_point;
enum { FAULT_ONCE = 1, FAULT_SHORT = 2 };

vel_status fault_set(int point, int64_t after, int sys_errno, int flags);
void fault_clear(void);

typedef struct {
    fault_point point;
    const char *path, *to;  /* to: only FAULT_RENAME; else NULL */
    bool done;              /* the call is over */
    int sys_errno;          /* then what it failed with, 0: success */
} file_event;
/* Called on the calling thread, which may hold locks of the engine. */
typedef void (*file_watcher)(const file_event *event);
/* Set the watcher, or remove it with NULL. It may still see calls that are under way. */
void file_watch(file_watcher watcher);

/* A call on files under way. */
typedef struct {
    file_watcher watcher; /* that saw it begin, or NULL */
    file_event event;
    int flags;            /* of its fault */
} file_call;

#define WATCHED ((uint32_t)1 << FAULT_POINTS)
extern uint32_t faults_armed; /* one bit per point, and WATCHED */

int call_begin_armed(file_call *c, uint32_t how, fault_point point, const char *path,
                     const char *to);

/* The errno with which this call is to fail, or 0. */
VEL_INLINE int call_begin(file_call *c, fault_point point, const char *path, const char *to) {
    c->watcher = NULL;
    c->flags = 0;
    uint32_t how = atomic_get_relaxed(&faults_armed) & (WATCHED | 1u << point);
    return vel_likely(!how) ? 0 : call_begin_armed(c, how, point, path, to);
}

/* End a call that call_begin has begun. e is its errno or 0, and is returned. */
VEL_INLINE int call_end(file_call *c, int e) {
    if (vel_likely(!c->watcher)) return e;
    c->event.done = true;
    c->event.sys_errno = e;
    c->watcher(&c->event);
    return e;
}

#endif
