/* deterministic.c: see deterministic.h. */
#include "write/deterministic.h"

vel_status apply_deterministic(vel_engine *e, vel_write *writes, size_t count, vel_choose choose,
                               void *context, int64_t now, int flags, vel_outcome *outcome,
                               vel_error *error) {
    if (!clock_is_fixed()) return VEL_E_READ_ONLY;  /* this thread is not applying an entry */
    if (!e->marker)
        return apply_batch(e, writes, count, choose, context, now, flags, outcome, error);
    vel_write *all = malloc((count + 1) * sizeof *all);
    if (!all) return VEL_E_NOMEM;
    memcpy(all, writes, count * sizeof *all);
    all[count] = *e->marker;
    vel_status status =
        apply_batch(e, all, count + 1, choose, context, now, flags, outcome, error);
    memcpy(writes, all, count * sizeof *all);
    free(all);
    return status;
}
