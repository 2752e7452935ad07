/* spin.c: see spin.h. */
#include "serve/transport/spin.h"

#define BACKOFF_MAX 1000u

static void relax(void) {
#if defined(__x86_64__) || defined(__i386__)
    __builtin_ia32_pause();
#elif defined(__aarch64__)
    __asm__ volatile("yield");
#endif
}

bool spin_until(vel_spin *spin, int64_t ns, bool (*has_arrived)(void *context), void *context) {
    if (spin->skips_left) {
        spin->skips_left--;
        return false;
    }
    /* The other side may have run on this CPU, so this is no evidence that spinning helps. */
    if (has_arrived(context)) return true;
    int64_t end = clock_monotonic_ns() + ns;
    do {
        if (has_arrived(context)) {
            spin->backoff /= 2;
            return true;
        }
        relax();
    } while (clock_monotonic_ns() < end);
    if (spin->backoff < BACKOFF_MAX) spin->backoff = 4 * spin->backoff + 4;
    spin->skips_left = spin->backoff;
    return false;
}
