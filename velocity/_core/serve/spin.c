/* spin.c: see spin.h. */
#include "serve/spin.h"

#define LEFT_OUT_MAX 1000u

static void relax(void) {
#if defined(__x86_64__) || defined(__i386__)
    __builtin_ia32_pause();
#elif defined(__aarch64__)
    __asm__ volatile("yield");
#endif
}

bool spin_until(vel_spin *spin, int64_t ns, bool (*has_come)(void *context), void *context) {
    if (spin->to_leave_out) {
        spin->to_leave_out--;
        return false;
    }
    int64_t end = clock_monotonic_ns() + ns;
    do {
        if (has_come(context)) {
            spin->left_out /= 2;
            return true;
        }
        relax();
    } while (clock_monotonic_ns() < end);
    if (spin->left_out < LEFT_OUT_MAX) spin->left_out = 4 * spin->left_out + 4;
    spin->to_leave_out = spin->left_out;
    return false;
}
