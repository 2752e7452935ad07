/* spin.h: busy-waits for a message for some microseconds before the thread sleeps.
 *
 * Waking a thread takes longer than a short call. So when CPUs are idle, both sides of a call spin.
 * Failed spins back off exponentially, so spinning costs almost nothing on a busy machine or with a
 * remote server.
 *
 * Threads: a vel_spin belongs to one thread at a time.
 */
#ifndef VEL_SPIN_H
#define VEL_SPIN_H

#include "base/base.h"

/* How long to spin: about the duration of a call when both sides have to be woken. */
#define SPIN_MAILBOX_NS ((int64_t)20000)
#define SPIN_WAKING_NS ((int64_t)100000)  /* in a virtual machine, whose idle CPUs halt */
#define SPIN_SOCKET_NS ((int64_t)60000)

/* Initialize it with zeros. Each side has its own. */
typedef struct {
    uint32_t backoff;    /* spins to skip after a failed one */
    uint32_t skips_left; /* of those, how many remain */
} vel_spin;

/* Call `has_arrived` repeatedly for at most ns. Returns whether it returned true. */
bool spin_until(vel_spin *spin, int64_t ns, bool (*has_arrived)(void *context), void *context);

#endif
