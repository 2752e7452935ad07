/* room.c: see room.h. */
#include "write/room.h"

#include "db/wake.h"

bool room_came(vel_engine *e, int flags, uint64_t *seen, const vel_error *error) {
    background_retry_later(e);
    if (!file_met_full_disk(error) || flags & (APPLY_NONBLOCK | APPLY_NO_WAIT)) return false;
    pthread_mutex_lock(&e->commit_lock);
    bool failed = e->compaction_delay && clock_monotonic_ns() < e->compaction_next;
    pthread_mutex_unlock(&e->commit_lock);
    if (failed || !background_wait_room(e, seen)) return false;
    /* The next try may find the log grown by the preparer, and then would leave the text. */
    pthread_mutex_lock(&e->commit_lock);
    e->log.full_text[0] = 0;
    pthread_mutex_unlock(&e->commit_lock);
    return true;
}
