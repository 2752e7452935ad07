/* compacted.c: see compacted.h. */
#include "follow/compacted.h"

#include "db/changes.h"
#include "log/retired.h"

#include <fcntl.h>

typedef struct {
    vel_log *log;
    vel_segment **after;      /* the log's new segment list */
    vel_segment **removed;    /* in the old list, but not in the new one */
    vel_segment **added;      /* in the new list, but not in the old one */
    uint32_t after_count, removed_count, added_count;
} segment_edit;

static vel_segment *find_own(const vel_log *log, uint64_t id) {
    for (uint32_t i = 0; i < log->count; i++)
        if (log->list[i]->id == id) return log->list[i];
    return NULL;
}

static vel_status open_listed(const vel_log *log, const manifest_segment *m, vel_segment **out,
                              vel_error *error) {
    vel_segment *s = calloc(1, sizeof *s);
    uint64_t size = 0;
    if (!s) return VEL_E_NOMEM;
    segment_opened(s);
    segment_name(s->path, sizeof s->path, log->directory, m->id, "seg");
    vel_status status = file_open(log->directory, s->path, O_RDONLY, &s->fd, error);
    if (!status) status = file_size(s->fd, s->path, &size, error);
    if (!status && segment_kind_compressed(m->kind))
        status = compressed_open(s->fd, s->path, size, m->kind, m->salt, &s->compressed, error);
    if (status) {
        segment_free(s);
        return status;
    }
    s->id = m->id;
    s->salt = m->salt;
    s->kind = m->kind;
    s->first = m->first;
    s->base_seq = m->base_seq;
    s->last_seq = m->last_seq;
    s->cleaned_stamp = m->cleaned_stamp;
    s->tail = s->synced = m->size;
    s->allocated = size;
    s->sealed = s->on_disk = true;
    *out = s;
    return VEL_OK;
}

/* Build the new list: the manifest's segments, then those that are newer than the manifest. */
static vel_status make_list(segment_edit *x, const vel_manifest *m, vel_error *error) {
    vel_log *log = x->log;
    vel_status status = VEL_OK;
    for (uint32_t i = 0; i < m->segment_count && !status; i++) {
        const manifest_segment *listed = &m->segments[i];
        vel_segment *s = find_own(log, listed->id);
        if (!s && listed->base_seq > log->seq) break;  /* the tailer has yet to read it */
        if (!s && !(status = open_listed(log, listed, &s, error))) x->added[x->added_count++] = s;
        if (!status) x->after[x->after_count++] = s;
    }
    for (uint32_t i = 0; i < log->count && !status; i++) {
        vel_segment *s = log->list[i];
        bool stays = s->id >= m->next_segment_id;
        if (stays) x->after[x->after_count++] = s;
        for (uint32_t j = 0; j < m->segment_count && !stays; j++)
            stays = m->segments[j].id == s->id;
        if (!stays) x->removed[x->removed_count++] = s;
    }
    return status;
}

/* Transfer the live counts of each removed segment to the segment that now covers its addresses.
 * Requires commit_lock. */
static void transfer_counts(const segment_edit *x) {
    for (uint32_t i = 0; i < x->removed_count; i++) {
        vel_segment *to = NULL;
        for (uint32_t j = 0; j < x->after_count && x->after[j]->first <= x->removed[i]->first; j++)
            to = x->after[j];
        if (!to) continue;
        to->live_bytes += x->removed[i]->live_bytes;
        to->live_count += x->removed[i]->live_count;
        to->put_bytes += x->removed[i]->live_bytes;
        if (x->removed[i]->max_stamp > to->max_stamp) to->max_stamp = x->removed[i]->max_stamp;
    }
}

/* They replace the tombstones of the removed segments. Requires commit_lock. */
static void adopt_bitmaps(const segment_edit *x, const vel_manifest *m) {
    for (uint32_t i = 0; i < m->segment_count; i++) {
        const manifest_segment *listed = &m->segments[i];
        vel_segment *s = listed->bitmap ? find_own(x->log, listed->id) : NULL;
        if (s) live_bitmap_assign(&s->bitmap, listed->bitmap);
    }
}

/* Whether a feed reader still needs a segment that is to be removed. Requires commit_lock. */
static bool has_feed_reader(vel_engine *e, const segment_edit *x) {
    engine_requires_lock(e);
    uint64_t held = changes_held(e, false);
    for (uint32_t i = 0; i < x->removed_count; i++)
        if (x->removed[i]->kind == SEGMENT_LOG && x->removed[i]->last_seq > held) return true;
    return false;
}

static vel_status install_edit(vel_follower *f, segment_edit *x) {
    vel_engine *e = f->e;
    epoch_wait();  /* for readers of records that have since become dead */
    commit_lock_take(&e->commit_lock);
    vel_status status = has_feed_reader(e, x) ? VEL_BUSY : VEL_OK;
    if (!status) status = log_set_segments(x->log, x->after, x->after_count);
    if (!status) transfer_counts(x);
    if (!status) adopt_bitmaps(x, &f->manifest);
    vel_log_map *maps = log_take_old_maps(x->log);
    commit_lock_release(&e->commit_lock);
    epoch_wait();
    log_maps_free(maps);
    for (uint32_t i = 0; i < x->added_count && !status; i++)
        segment_share(x->added[i], &x->log->files);
    for (uint32_t i = 0; i < x->removed_count && !status; i++)
        if (x->removed[i] == f->current) f->current = NULL;  /* the next frame begins another */
    vel_segment **unused = status ? x->added : x->removed;
    for (uint32_t i = status ? x->added_count : x->removed_count; i-- > 0;)
        log_retire(x->log, &e->commit_lock, unused[i]);
    return status;
}

vel_status compacted_adopt(vel_follower *f, vel_error *error) {
    segment_edit x = {.log = &f->e->log};
    size_t capacity = (size_t)x.log->count + f->manifest.segment_count + 1;
    vel_segment **all = malloc(3 * capacity * sizeof *all);
    if (!all) return VEL_E_NOMEM;
    x.after = all;
    x.removed = all + capacity;
    x.added = all + 2 * capacity;
    vel_status status = make_list(&x, &f->manifest, error);
    if (!status && x.removed_count) {
        status = install_edit(f, &x);
    } else {
        while (x.added_count) segment_free(x.added[--x.added_count]);
    }
    free(all);
    return status;
}
