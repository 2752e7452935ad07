/* successor.c: detects that another process has taken over the directory. See engine.h. */
#include "db/engine.h"
#include "log/manifest.h"

bool engine_detect_successor(vel_engine *e) {
    if (atomic_get_acquire(&e->superseded)) return true;
    if (engine_enter(e)) return false;  /* close frees the lease */
    owner_lease *lease = fence_lease(e->directory);
    /* A database that was removed has no successor, and stays readable so that it can be saved. */
    bool found = !lease_is_current(lease) && lease_renew(lease) == ESTALE &&
                 manifest_exists(e->directory) && log_check_owner(&e->log, NULL);
    if (found) atomic_set_release(&e->superseded, true);
    engine_leave(e);
    return found;
}
