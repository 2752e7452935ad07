/* spin.h: looks for a message for some microseconds before its thread goes to sleep.
 *
 * Waking a thread takes longer than a short call does. So where processors are free, both sides of
 * a call stay awake. Each time that was in vain it is left out more often, so it costs next to
 * nothing on a busy machine or with a distant server.
 *
 * Threads: a vel_spin belongs to one thread at a time.
 */
#ifndef VEL_SPIN_H
#define VEL_SPIN_H

#include "base/base.h"

/* How long to look: about what a call takes when both sides have to be woken. */
#define SPIN_MAILBOX_NS ((int64_t)20000)
#define SPIN_SOCKET_NS ((int64_t)60000)

/* Zeros to begin with. Each side has one of its own. */
typedef struct {
    uint32_t backoff;     /* how often after the last time in vain */
    uint32_t skips_left; /* of them are to come */
} vel_spin;

/* Ask `has_arrived` again and again, for at most ns. Returns whether it said yes. */
bool spin_until(vel_spin *spin, int64_t ns, bool (*has_arrived)(void *context), void *context);

#endif
