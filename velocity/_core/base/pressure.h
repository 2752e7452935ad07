/* pressure.h: decides whether the process's container has the memory that a call wants.
 *
 * The memory that is left is measured, so it reflects the application, the caches, other calls and
 * other processes. A call must leave as much as it takes and one step, but no more than the
 * *margin*, which is for background threads, the kernel, and the step until the next check. A call
 * that takes less than PRESSURE_MIN is never refused. Free memory of the allocators is returned to
 * the system before any refusal, and so is the memory that a refused call frees.
 *
 * A measurement lacks the memory that admitted calls are about to take. Each admission therefore
 * *reserves* it for the thread: the announced bytes, and PRESSURE_STEP for the work until the next
 * check. Other threads count it as used. A thread's next admission replaces its reservation, and a
 * refusal lowers it to the step. Most calls do not report their end, so it expires after a second.
 * A loop must check at least once for every PRESSURE_STEP that it takes.
 *
 * A measurement takes tens of microseconds. It is reused for as long as memory could not have run
 * out even at the speed of page faults, so most checks only read the clock.
 *
 * Threads: any. Each extension module has its own copy of this layer, and they share one state: see
 * limits_attach in limits.pxd.
 */
#ifndef VEL_PRESSURE_H
#define VEL_PRESSURE_H

#include "base/base.h"

#define PRESSURE_MIN ((uint64_t)1 << 20)
#define PRESSURE_STEP ((uint64_t)2 << 20)
#define PRESSURE_THREADS 256  /* further threads are checked, but reserve nothing */

/* All fields are atomic. */
typedef struct {
    uintptr_t thread;
    uint64_t bytes;
    int64_t expires_at;  /* monotonic ns; the slot is free from then on */
} vel_reservation;

/* All fields are atomic. */
typedef struct {
    const char *groups;           /* as for pressure_open */
    uint64_t margin;
    void (*trim_buffers)(void);   /* of the module that has the pool */
    uint64_t left;                /* the last measurement */
    int64_t measured_at, trimmed_at;  /* monotonic ns */
    uint32_t slots_used;          /* the later reservations have never been used */
    vel_reservation reservations[PRESSURE_THREADS];
} vel_pressure;

extern vel_pressure *pressure_state;

/* Use the state of another copy of this layer. */
VEL_INLINE void pressure_use_state(vel_pressure *shared) { pressure_state = shared; }

/* Set the container. `groups` has the directories of the cgroups that limit the process, each with
 * its null byte, and then an empty string. It must stay valid for ever. NULL: no container. */
void pressure_open(const char *groups, uint64_t limit);

VEL_INLINE bool pressure_is_on(void) { return atomic_get_relaxed(&pressure_state->groups) != NULL; }

/* The bytes that are left, after trimming the allocators if that is less than `wanted`. UINT64_MAX
 * if there is no container, or no figure. */
uint64_t pressure_left(uint64_t wanted);
/* Whether a call may keep the `held` bytes that it has, and allocate `more`. */
bool pressure_admits(uint64_t held, uint64_t more);
/* Lower this thread's reservation to at most `bytes`. */
void pressure_release(uint64_t bytes);

/* A loop that does not know what it holds. Its size is taken to be the drop of the memory that is
 * left. Zero it at first. */
typedef struct {
    uint64_t most_left;
    uint64_t entries;  /* at most, in its dicts and sets; counted by the caller */
} vel_growth;

/* Whether the loop may continue. */
bool pressure_admits_growth(vel_growth *g);

#endif
