/* active_calls.c: counts the active calls that close must wait for. See engine.h. */
#include "db/engine.h"

vel_status engine_enter(vel_engine *e) {
    __atomic_fetch_add(&e->busy, 1, __ATOMIC_SEQ_CST);
    vel_status status = atomic_get_seq(&e->closed) ? VEL_E_CLOSED : engine_usable(e);
    if (status) engine_leave(e);
    return status;
}

void engine_leave(vel_engine *e) { __atomic_fetch_sub(&e->busy, 1, __ATOMIC_SEQ_CST); }
