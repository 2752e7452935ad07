/* latch.c: see latch.h. */
#include "base/latch.h"

#include <sched.h>
#include <time.h>

#define SPINS_MAX 200   /* busy-wait iterations: about as long as the latch is usually held */
#define YIELDS_MAX 20   /* then sleep: the thread that holds it may have been descheduled */

void latch_wait(const uint32_t *word) {
    const struct timespec pause = {0, 50000};
    for (uint32_t i = 0; atomic_get_acquire(word); i++) {
        if (i < SPINS_MAX) continue;
        if (i < SPINS_MAX + YIELDS_MAX) sched_yield();
        else nanosleep(&pause, NULL);
    }
}
