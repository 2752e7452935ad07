/* limits.h: the bounds of the call that a thread is running: a deadline, a cancellation flag and a
 * memory budget. In a container, every call is also bounded by the memory that is left.
 *
 * Long loops call limits_check, and sorts, groups and results call limits_hold as they grow. Both
 * return VEL_E_STOPPED, which is passed up like any error. Code that has begun to apply a write
 * calls neither. Within a watched step (python/pyinterrupt.h), limits_check also fails on Ctrl-C.
 *
 * Each extension module has its own copy of this layer. The copies find the same limits because
 * they share one thread-specific key: see limits_attach in limits.pxd.
 *
 * Threads: limits belong to the thread that entered them. Any thread may call limits_cancel.
 */
#ifndef VEL_LIMITS_H
#define VEL_LIMITS_H

#include "base/base.h"
#include "base/pressure.h"

#define LIMITS_NO_DEADLINE INT64_MAX
#define LIMITS_NO_BUDGET UINT64_MAX
/* A resumable loop returns to its caller after this time, so that signal handlers can run. */
#define LIMITS_STEP_NS ((int64_t)50000000)

typedef enum { LIMIT_NONE, LIMIT_TIME, LIMIT_CANCELLED, LIMIT_MEMORY, LIMIT_CONTAINER } limit_kind;

typedef struct vel_limits {
    int64_t deadline;          /* monotonic ns */
    uint64_t memory;           /* bytes for each sort, group table or result */
    struct vel_limits *outer;  /* the limits of the enclosing call, which also apply, or NULL */
    /* Coroutines share a thread. If `running` is set, the limits apply only while *running equals
     * `owner`. */
    void *const *running;
    const void *owner;
    limit_kind exceeded;       /* the reason for the last VEL_E_STOPPED */
    bool must_complete;        /* the container's memory does not stop it */
    uint32_t cancelled;        /* atomic */
    struct vel_limits *next;   /* in the thread's list, newest first */
} vel_limits;

typedef enum { INTERRUPT_IDLE, INTERRUPT_WATCHED, INTERRUPT_PENDING } interrupt_state;

/* Set by python/pyinterrupt.c. Both fields are atomic. */
extern struct limits_interrupt {
    uint32_t state;            /* interrupt_state */
    pthread_t thread;          /* Python's main thread, once it is known */
} limits_interrupt;

VEL_INLINE bool limits_is_main_thread(void) {
    return pthread_equal(atomic_get_relaxed(&limits_interrupt.thread), pthread_self());
}

/* Create the key, and return it. Call it once in a process. Returns false on failure. */
bool limits_create_key(pthread_key_t *key);
/* Use the key that another copy of this layer has created. */
void limits_use_key(pthread_key_t key);

/* Initialize limits that restrict nothing. The caller then sets their fields. */
void limits_begin(vel_limits *l);
/* Apply the limits to this thread until limits_leave. Returns VEL_OK or VEL_E_NOMEM. */
vel_status limits_enter(vel_limits *l);
void limits_leave(vel_limits *l);
void limits_cancel(vel_limits *l);

/* The limits of the running call, or NULL. */
vel_limits *limits_current(void);
/* Whether the running call is exempt from the container's limit. */
bool limits_must_complete(void);
/* Returns VEL_E_STOPPED if the call is cancelled, interrupted or past its deadline. It reads the
 * clock, so call it once for a batch of cheap steps. */
vel_status limits_check(void);
/* Returns VEL_E_STOPPED if one sort, group table or result may not have this size in total. */
vel_status limits_hold(uint64_t bytes);

/* These apply only the container's limit, and take the arguments of pressure.h. limits_hold
 * includes limits_fit. */
vel_status limits_fit_large(uint64_t held, uint64_t more);
VEL_INLINE vel_status limits_fit(uint64_t held, uint64_t more) {
    return vel_likely(held + more < PRESSURE_MIN) ? VEL_OK : limits_fit_large(held, more);
}
vel_status limits_fit_growth(vel_growth *growth);

#endif
