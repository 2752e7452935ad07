/* log.c: the segment list, syncing and sealing. See log.h; appending is in log_preallocate.c. */
#include "log/log.h"

#include <sys/mman.h>
#include <unistd.h>

#include "base/report.h"
#include "log/faults.h"
#include "log/manifest.h"

#define MAP_MIN 16u  /* minimum capacity of a segment map */

vel_status log_open(vel_log *log, const vel_directory *directory) {
    memset(log, 0, sizeof *log);
    log->directory = directory;
    log->next_id = log->next_address = 1;
    sync_queue_open(&log->syncs);
    open_files_begin(&log->files, directory);
    reserve_open(&log->reserve, directory);
    pthread_mutex_init(&log->prealloc_lock, NULL);
    pthread_mutex_init(&log->failure_lock, NULL);
    return VEL_OK;
}

void log_segment_drop(const vel_log *log, vel_segment *s) {
    if (s->sealed || s->fd >= 0) file_discard(log->directory, s->path);
    segment_free(s);
}

void log_close(vel_log *log) {
    if (log->next) log_segment_drop(log, log->next);
    for (uint32_t i = 0; i < log->count; i++) segment_free(log->list[i]);
    while (log->obsolete) {
        vel_segment *s = log->obsolete;
        log->obsolete = s->next_obsolete;
        segment_free(s);
    }
    log_maps_free(log->map);
    free(log->list);
    sync_queue_close(&log->syncs);
    open_files_end(&log->files);
    reserve_close(&log->reserve);
    pthread_mutex_destroy(&log->prealloc_lock);
    pthread_mutex_destroy(&log->failure_lock);
    log->map = NULL;
    log->list = NULL;
    log->active = log->next = NULL;
    log->count = log->capacity = 0;
}

void log_maps_free(vel_log_map *map) {
    while (map) {
        vel_log_map *older = map->older;
        free(map);
        map = older;
    }
}

vel_log_map *log_take_old_maps(vel_log *log) {
    vel_log_map *older = log->map ? log->map->older : NULL;
    if (older) log->map->older = NULL;
    return older;
}

/* An empty segment map with capacity for `count` segments, plus headroom. */
static vel_log_map *map_new(vel_log *log, uint32_t count) {
    uint32_t capacity = count < MAP_MIN / 2 ? MAP_MIN : 2 * count;
    vel_log_map *map = malloc(sizeof *map + capacity * sizeof map->items[0]);
    if (map) *map = (vel_log_map){.older = log->map, .capacity = capacity};
    return map;
}

static void map_segment(vel_log *log, vel_log_map *map, uint32_t i) {
    map->items[i] = (log_item){log->list[i]->first, log->list[i]};
    if (i && !log->list[i - 1]->end) log->list[i - 1]->end = log->list[i]->first;
    if (i && segment_is_compressed(log->list[i - 1]->kind, log->list[i - 1]->salt))
        log->compressed_end = log->list[i]->first;
}

/* Fill a segment map from the list and publish it. */
static void map_list(vel_log *log, vel_log_map *map) {
    for (uint32_t i = 0; i < log->count; i++) map_segment(log, map, i);
    map->count = log->count;
    atomic_set_release(&log->map, map);
}

vel_status log_map_items(vel_log *log, const log_item *items, uint32_t count) {
    vel_log_map *map = map_new(log, count);
    if (!map) return VEL_E_NOMEM;
    memcpy(map->items, items, count * sizeof *items);
    map->count = count;
    atomic_set_release(&log->map, map);
    return VEL_OK;
}

void log_assign_address(vel_log *log, vel_segment *s) {
    const vel_segment *last = log->count ? log->list[log->count - 1] : NULL;
    if (!s->first || (last && s->first <= last->first)) s->first = log->next_address;
    uint64_t end = s->first + s->tail / 8 + 1;
    if (log->next_address < end) atomic_set_relaxed(&log->next_address, end);
}

vel_status log_add_segment(vel_log *log, vel_segment *s) {
    vel_log_map *map = log->map;
    vel_assert(!log->count || log->list[log->count - 1]->first < s->first);
    if (array_reserve(log->list, log->count, log->capacity, 1, MAP_MIN)) return VEL_E_NOMEM;
    if (!map || log->count == map->capacity) map = map_new(log, log->count + 1);
    if (!map) return VEL_E_NOMEM;
    log->list[log->count++] = s;
    if (map == log->map) {
        map_segment(log, map, log->count - 1);
        atomic_set_release(&map->count, log->count);
    } else {
        map_list(log, map);
    }
    return VEL_OK;
}

vel_status log_replace_segments(vel_log *log, uint32_t from, uint32_t to, vel_segment *with) {
    vel_assert(from < to && to <= log->count);
    vel_log_map *map = map_new(log, log->count);
    if (!map) return VEL_E_NOMEM;
    if (with) log->list[from++] = with;
    memmove(log->list + from, log->list + to, (log->count - to) * sizeof *log->list);
    log->count -= to - from;
    map_list(log, map);
    return VEL_OK;
}

vel_status log_set_segments(vel_log *log, vel_segment *const *list, uint32_t count) {
    vel_status status = array_reserve(log->list, 0, log->capacity, count, MAP_MIN);
    vel_log_map *map = status ? NULL : map_new(log, count);
    if (!map) return VEL_E_NOMEM;
    if (count) memcpy(log->list, list, count * sizeof *list);
    log->count = count;
    map_list(log, map);
    return VEL_OK;
}

uint64_t log_disk_usage(const vel_log *log) {
    log_requires_lock(log);
    uint64_t total = log->obsolete_bytes;
    for (uint32_t i = 0; i < log->count; i++) total += log->list[i]->allocated;
    return total;
}

/* --- syncing ---------------------------------------------------------------------------------- */

void log_fail(vel_log *log, const vel_error *error) {
    leaf_lock(&log->failure_lock);
    if (atomic_get_relaxed(&log->failed)) {
        pthread_mutex_unlock(&log->failure_lock);
        return;
    }
    log->failed_errno = error->sys_errno ? error->sys_errno : EIO;
    snprintf(log->failed_text, sizeof log->failed_text,
             "%.250s. The database is read-only until reopened",
             error->what);
    atomic_set_release(&log->failed, 1);
    pthread_mutex_unlock(&log->failure_lock);
    vel_report(REPORT_ERROR, error->path[0] ? error->path : log->directory->path, "%s",
               log->failed_text);
}

void log_set_read_only(vel_log *log) { atomic_set_release(&log->failed, LOG_READ_ONLY); }

vel_status log_refuse(const vel_log *log, vel_error *error) {
    if (atomic_get_acquire(&log->failed) == LOG_READ_ONLY)
        return vel_fail(error, VEL_E_READ_ONLY, 0, log->directory->path, 0,
                        "the database is read-only");
    return vel_fail(error, VEL_E_FAILED, log->failed_errno, log->directory->path, 0, "%s",
                    log->failed_text);
}

vel_status log_check_owner(vel_log *log, vel_error *error) {
    vel_error cause;
    if (!fence_check(log->directory, &cause)) return VEL_OK;
    log_fail(log, &cause);
    return log_refuse(log, error);
}

/* Call after a mapped write whose failure is harmless. If it failed, remap the file so that later
 * writes reach it. Requires commit_lock. */
static void restore_map(vel_log *log, const vel_segment *s) {
    log_requires_lock(log);
    vel_error error;
    if (mapped_lost(s->map) && file_remap(s->fd, s->path, s->map_size, s->map, &error))
        log_fail(log, &error);
}

void log_discard(vel_log *log) {
    log_requires_lock(log);
    if (fence_check(log->directory, NULL)) return;  /* a successor may have recovered them */
    for (uint32_t i = 0; i < log->count; i++) {
        vel_segment *s = log->list[i];
        uint64_t from = s->synced > SEGMENT_HEADER_SIZE ? s->synced : SEGMENT_HEADER_SIZE;
        if (!s->map || s->tail <= from) continue;
        memset(s->map + from, 0, s->tail - from);
        restore_map(log, s);
    }
}

/* Copy the list of unsealed segments and their tails. The segments stay valid during the sync,
 * because only sealed segments are ever replaced. */
static vel_status unsealed_list(vel_log *log, vel_commit_lock *commit_lock, vel_segment ***out,
                                uint32_t *count, uint64_t *seq, uint64_t **tails,
                                vel_error *error) {
    vel_status status = VEL_OK;
    commit_lock_interleave(commit_lock);
    uint32_t first = log->count;
    while (first && !log->list[first - 1]->sealed) first--;
    *count = log->count - first;
    *seq = log->seq;
    log->appended_at_sync[0] = log->appended_at_sync[1];
    log->appended_at_sync[1] = log->appended;
    *out = malloc((*count + 1) * sizeof **out);
    *tails = malloc((*count + 1) * sizeof **tails);
    if (!*out || !*tails)
        status = vel_fail(error, VEL_E_NOMEM, 0, log->directory->path, 0,
                          "out of memory while syncing the log");
    for (uint32_t i = 0; !status && i < *count; i++) {
        (*out)[i] = log->list[first + i];
        (*tails)[i] = (*out)[i]->tail;
    }
    commit_lock_release(commit_lock);
    return status;
}

#define REMOVED "the log file was removed while the database was open"

/* Syncing an unlinked file succeeds, but its data is lost, so check the link count. */
static vel_status check_linked(const vel_segment *s, vel_error *error) {
    if (!file_is_unlinked(s->fd)) return VEL_OK;
    return vel_fail(error, VEL_E_IO, ENOENT, s->path, 0, REMOVED);
}

vel_status log_check_segments(const vel_log *log, bool all, vel_error *error) {
    log_requires_lock(log);
    for (uint32_t i = all ? 0 : log->count - !!log->count; i < log->count; i++)
        if (!file_exists(log->directory, log->list[i]->path))
            return vel_fail(error, VEL_E_IO, ENOENT, log->list[i]->path, 0, REMOVED);
    return VEL_OK;
}

vel_status log_check_exists(const vel_log *log, vel_commit_lock *commit_lock, bool all,
                            vel_error *error) {
    vel_status status = manifest_check_exists(log->directory, error);
    if (!status) status = fence_check(log->directory, error);
    commit_lock_interleave(commit_lock);
    if (!status) status = log_check_segments(log, all, error);
    commit_lock_release(commit_lock);
    return status;
}

/* Every sync write-protects the header's page, and a system call costs less than the page fault of
 * a mapped write. A failure is harmless: the other slot remains, and later frames record the same.
 * Requires: the caller is the sync leader. */
static void store_watermark(vel_log *log, vel_commit_lock *commit_lock, const vel_segment *s,
                            uint64_t seq) {
    uint8_t header[SEGMENT_HEADER_SIZE];
    commit_lock_interleave(commit_lock);
    int slot = log->watermark_slot ^= 1;
    commit_lock_release(commit_lock);
    uint32_t at = segment_watermark_at(slot);
    segment_watermark_write(header, slot, seq, s->salt);
    RETRY_INTERRUPTED(pwrite(s->fd, header + at, WATERMARK_SIZE, at));
}

/* Requires: the caller is the sync leader. */
static vel_status sync_unsealed(vel_log *log, vel_commit_lock *commit_lock, vel_error *error) {
    vel_segment **list = NULL;
    uint64_t *tails = NULL, seq;
    uint32_t count;
    bool created = false;
    vel_status status = unsealed_list(log, commit_lock, &list, &count, &seq, &tails, error);
    if (!status && count && seq > atomic_get_relaxed(&log->durable_seq)) {
        const char *path = list[count - 1]->path;
        int fault = pause_point(PAUSE_COMMIT, path);
        if (fault) status = file_fail(error, fault, path, "sync the file to disk");
    }
    for (uint32_t i = 0; !status && i < count; i++) {
        vel_segment *s = list[i];
        /* The removal of a failed frame must be durable before later segments are. */
        if (s->synced >= tails[i] && !atomic_get_relaxed(&s->has_failed_frame)) continue;
        created |= s->synced == 0;
        /* Writing the preallocated zeros doubles the bytes written. It pays only if every write is
         * synced, because the file system's metadata then changes once for many syncs. */
        if (log->writers_wait) status = file_sync_mapped(s->fd, s->path, s->map, tails[i], error);
        else status = file_sync_prefix(s->fd, s->path, s->map, tails[i], error);
        if (!status) status = check_linked(s, error);
        atomic_set_relaxed(&log->synced_at, clock_monotonic_ns());
    }
    if (!status && count) status = manifest_check_exists(log->directory, error);
    /* After the sync, so that any successor reads these frames. It also explains a failure. */
    if (count && (!status || manifest_exists(log->directory)) && fence_check(log->directory, error))
        status = status || fence_is_lost(log->directory) ? VEL_E_IO : VEL_E_FULL;  /* retried */
    if (!status && created) status = directory_sync(log->directory, error);
    if (!status && created) {
        commit_lock_interleave(commit_lock);
        for (uint32_t i = 0; i < count; i++) list[i]->on_disk = true;
        commit_lock_release(commit_lock);
    }
    if (!status && (created || log->unlisted)) {
        status = log->segment_synced(log->context, error);
        log->unlisted = status == VEL_E_FULL && log->writers_wait;
        if (log->unlisted) status = VEL_OK;
    }
    if (!status && count) {
        /* Set `synced` only now: log_discard must keep exactly the frames that count as durable. */
        for (uint32_t i = 0; i < count; i++) list[i]->synced = tails[i];
        const vel_segment *s = list[count - 1];
        if (s->map && !log->unlisted) store_watermark(log, commit_lock, s, seq);
        atomic_set_release(&log->durable_seq, seq);
    }
    free(list);
    free(tails);
    return status;
}

/* Record the result of a sync: success, a transient failure that the next sync makes up for, or a
 * failure that enters the failed state. Requires: the caller is the sync leader. */
static void record_sync_result(vel_log *log, vel_commit_lock *commit_lock, vel_status status,
                               const vel_error *error) {
    bool transient = (status == VEL_E_FULL || status == VEL_E_NOMEM) && !log->writers_wait;
    if (status && !transient) log_fail(log, error);
    if (!transient && !log->unsynced_text[0]) return;
    if (transient && !log->unsynced_text[0])
        vel_report(REPORT_WARNING, error->path, "%s. The sync will be retried", error->what);
    commit_lock_interleave(commit_lock);
    snprintf(log->unsynced_text, sizeof log->unsynced_text, "%s", transient ? error->what : "");
    commit_lock_release(commit_lock);
}

vel_status log_sync(vel_log *log, vel_commit_lock *commit_lock, uint64_t seq, vel_error *error) {
    if (atomic_get_acquire(&log->durable_seq) >= seq) return VEL_OK;
    if (sync_queue_enter(&log->syncs, seq, &log->durable_seq, &log->failed)) {
        int64_t start = clock_monotonic_ns();
        vel_status status = sync_unsealed(log, commit_lock, error);
        histogram_add(&log->sync_times, clock_monotonic_ns() - start, 1);
        record_sync_result(log, commit_lock, status, error);
        sync_queue_leave(&log->syncs, &log->durable_seq, &log->failed);
        return status;
    }
    if (atomic_get_acquire(&log->durable_seq) >= seq) return VEL_OK;
    return log_refuse(log, error);
}

vel_status log_sync_all(vel_log *log, vel_commit_lock *commit_lock, vel_error *error) {
    commit_lock_settle(commit_lock);
    return log_sync(log, commit_lock, atomic_get_acquire(&log->seq), error);
}

void log_retry_listing(vel_log *log, vel_commit_lock *commit_lock) {
    vel_error error;
    sync_queue_enter(&log->syncs, UINT64_MAX, &log->durable_seq, &log->failed);
    if (log->unlisted && !atomic_get_acquire(&log->failed))
        record_sync_result(log, commit_lock, sync_unsealed(log, commit_lock, &error), &error);
    sync_queue_leave(&log->syncs, &log->durable_seq, &log->failed);
}

/* A file that cannot be truncated only wastes space, because the manifest records its size. But
 * until then, readers of the log would stop at a failed frame, and miss the later segments. */
static vel_status truncate_at_tail(const vel_segment *s, bool *truncated, vel_error *error) {
    bool is_required = atomic_get_relaxed(&s->has_failed_frame);
    vel_status status = file_truncate(s->fd, s->path, s->tail, is_required ? error : NULL);
    *truncated = !status;
    return is_required ? status : VEL_OK;
}

/* Requires: the caller is the sync leader. Other threads may sync while it waits. */
static void wait_for_helpers(vel_log *log, vel_gate *helpers) {
    sync_queue_leave(&log->syncs, &log->durable_seq, &log->failed);
    gate_await_writers(helpers);
    sync_queue_enter(&log->syncs, UINT64_MAX, &log->durable_seq, &log->failed);
}

vel_status log_seal(vel_log *log, vel_commit_lock *commit_lock, bool all, vel_error *error) {
    vel_status status = VEL_OK;
    sync_queue_enter(&log->syncs, UINT64_MAX, &log->durable_seq, &log->failed);
    uint64_t end = atomic_get_relaxed(&log->next_address);  /* writers may outrun the disk */
    for (;;) {
        vel_segment *s = NULL;
        commit_lock_interleave(commit_lock);
        for (uint32_t i = 0; i < log->count && log->list[i]->first < end && !s; i++)
            if (!log->list[i]->sealed && (all || log->list[i] != log->active)) s = log->list[i];
        if (s == log->active) log->active = NULL;
        commit_lock_release(commit_lock);
        if (!s || atomic_get_acquire(&log->failed)) break;
        log_prealloc_wait(log);  /* the segment is not active, so its file stops growing */
        if (s->synced < s->tail) status = sync_unsealed(log, commit_lock, error);
        if (!status) record_sync_result(log, commit_lock, VEL_OK, NULL);
        bool truncated = false;
        if (!status) status = truncate_at_tail(s, &truncated, error);
        if (!status) status = file_sync_mapped(s->fd, s->path, s->map, s->tail, error);
        if (status) {
            record_sync_result(log, commit_lock, status, error);
            break;
        }
        segment_share(s, &log->files);
        commit_lock_interleave(commit_lock);
        uint8_t *map = s->map;
        uint64_t map_size = s->map_size;
        vel_gate *helpers = s->helpers;
        s->map = NULL;
        if (truncated) s->allocated = s->tail;
        s->sealed = true;
        atomic_add_relaxed(&log->seal_count, 1);
        commit_lock_release(commit_lock);
        if (helpers) wait_for_helpers(log, helpers);
        file_unmap(map, map_size);  /* compaction may have freed the segment by now */
        log_fit_reserve(log, commit_lock);
    }
    sync_queue_leave(&log->syncs, &log->durable_seq, &log->failed);
    return status;
}
