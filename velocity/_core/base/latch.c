/* latch.c: see latch.h. */
#include "base/latch.h"

#include <sched.h>
#include <time.h>

#define SPINS_MAX 200   /* busy-wait iterations: about as long as the latch is usually held */
#define YIELDS_MAX 20   /* then sleep: the thread that holds it may have been descheduled */

void spin_backoff(uint32_t checks) {
    const struct timespec pause = {0, 50000};
    if (checks < SPINS_MAX) return;
    if (checks < SPINS_MAX + YIELDS_MAX) sched_yield();
    else nanosleep(&pause, NULL);
}

void latch_wait(const uint32_t *word) {
    for (uint32_t i = 0; atomic_get_acquire(word); i++) spin_backoff(i);
}
