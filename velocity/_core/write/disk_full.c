/* disk_full.c: see disk_full.h. */
#include "write/disk_full.h"

#include "db/wake.h"

bool disk_full_retry(vel_engine *e, int flags, uint64_t *seen, const vel_error *error) {
    background_retry_later(e);
    if (!file_error_is_disk_full(error) || flags & (APPLY_NONBLOCK | APPLY_NO_WAIT)) return false;
    pthread_mutex_lock(&e->commit_lock);
    bool failed = e->compaction_delay && clock_monotonic_ns() < e->compaction_next;
    /* The deletes since the failed pass may have emptied a segment. */
    if (e->log.frees_space && e->log.seq != e->compaction_seq) failed = false;
    pthread_mutex_unlock(&e->commit_lock);
    if (failed || !background_wait_space(e, seen)) return false;
    /* If the preallocator has already grown the log, the retry would not clear the message. */
    pthread_mutex_lock(&e->commit_lock);
    e->log.full_text[0] = 0;
    pthread_mutex_unlock(&e->commit_lock);
    return true;
}
