/* replaced.c: see replaced.h. */
#include "compaction/replaced.h"

#include "checkpoint/checkpoint.h"
#include "db/wake.h"
#include "ddl/catalog_change.h"

vel_status replaced_add(vel_engine *e, uint32_t from, uint32_t to, vel_segment *with) {
    engine_requires_lock(e);
    vel_log *log = &e->log;
    vel_segment *first = log->replaced;
    uint64_t bytes = 0, live_bytes = 0, live_count = 0;
    for (uint32_t i = from; i < to; i++) {
        vel_segment *s = log->list[i];
        s->next_replaced = first;
        first = s;
        bytes += s->allocated;
        live_bytes += s->live_bytes;
        live_count += s->live_count;
    }
    vel_status status = log_replace_segments(log, from, to, with);
    if (status) return status;
    log->replaced = first;
    log->replaced_bytes += bytes;
    log->withholds = true;
    log->replacement = with;
    if (with) {
        with->live_bytes = live_bytes;
        with->live_count = live_count;
    }
    atomic_set_relaxed(&e->keyspaces.stale, true);
    return VEL_OK;
}

vel_status replaced_remove(vel_engine *e, uint64_t *given_back, vel_error *error) {
    checkpoint_await_manifest(e);
    log_end_withholding(&e->log, &e->commit_lock);
    vel_status status = catalog_sync_and_store(e, false, error);
    if (status) return status;
    pthread_mutex_lock(&e->commit_lock);
    vel_log_map *maps = log_take_old_maps(&e->log);
    pthread_mutex_unlock(&e->commit_lock);
    epoch_wait();
    log_maps_free(maps);
    while (e->log.replaced) {
        vel_segment *s = e->log.replaced;
        *given_back += s->allocated;
        pthread_mutex_lock(&e->commit_lock);
        e->log.replaced = s->next_replaced;
        e->log.replaced_bytes -= s->allocated;
        pthread_mutex_unlock(&e->commit_lock);
        log_segment_drop(&e->log, s);  /* a file that stays is removed when next opened */
        background_tell_pass(e, PASS_MADE_ROOM);
    }
    (void)directory_sync(e->directory, NULL);  /* a file that comes back is removed likewise */
    return VEL_OK;
}

vel_status replaced_remove_dead(const compaction_choice *c, uint64_t *given_back,
                                vel_error *error) {
    vel_engine *e = c->e;
    bool any = false;
    pthread_mutex_lock(&e->commit_lock);
    for (uint32_t i = 0; i < e->log.count; i++)
        any |= e->log.list[i]->dead = compaction_is_dead(c, i);
    pthread_mutex_unlock(&e->commit_lock);
    if (!any) return VEL_OK;
    /* What made them dead must be on disk, and no reader may know of a document in them. */
    vel_status status = log_sync_all(&e->log, &e->commit_lock, error);
    if (status) return status;
    epoch_wait();
    pthread_mutex_lock(&e->commit_lock);
    for (uint32_t i = e->log.count; !status && i-- > 0;)
        if (e->log.list[i]->dead) status = replaced_add(e, i, i + 1, NULL);
    pthread_mutex_unlock(&e->commit_lock);
    vel_status removed = replaced_remove(e, given_back, error);  /* also if not all were added */
    return removed ? removed : status;
}
