/* follow.c: see follow.h. */
#include "follow/follower.h"

#include "base/report.h"
#include "db/prune.h"
#include "db/wake.h"
#include "follow/collections.h"
#include "follow/compacted.h"
#include "follow/renew.h"
#include "log/lock.h"
#include "upkeep/replay.h"

#include <unistd.h>

#define WINDOW_FIRST ((size_t)4 << 10)     /* bytes read when there may be nothing new */
#define WINDOW ((size_t)64 << 10)          /* and when there is */
#define LOOK_SOON ((int64_t)1000000)       /* ns between two looks while there are writes */
#define LOOK_IDLE ((int64_t)20000000)      /* and at most */
#define SYNC_ASKED ((int64_t)50000000)     /* ns between two looks at who owns the directory */
#define FILES_AGAIN ((int64_t)200000000)   /* ns until files that are in use are looked at again */

/* --- frames ----------------------------------------------------------------------------------- */

/* What came of a window of the log. */
typedef struct {
    size_t got, used;
    size_t wanted;            /* bytes that the next window needs */
    bool again;               /* it is read again because a frame did not check */
} window_read;

static vel_status refuse_frame(const vel_segment *s, const char *why, vel_error *error) {
    return vel_fail(error, VEL_E_CORRUPT, 0, s->path, s->tail, "damage: %s", why);
}

/* Apply the next frame in the window. VEL_END: it is not written yet, or may not be shown. */
static vel_status apply_frame(vel_follower *f, window_read *r, vel_error *error) {
    vel_engine *e = f->e;
    vel_segment *s = f->current;
    const uint8_t *data = f->window.data;
    const char *why = "its sequence does not follow";
    segment_frame frame;
    size_t left = r->got - r->used;
    uint32_t length = left < sizeof length ? 0 : load_u32(data + r->used);
    if (!length) return VEL_END;
    r->wanted = length;
    if (length > left) return VEL_BUSY;
    vel_status status = frame_read(data, r->got, r->used, s->salt, &frame, &why);
    if (!status && frame.seq != e->log.seq + 1) status = VEL_E_CORRUPT;
    if (status == VEL_E_CORRUPT && !r->again) {  /* it may have been read while it was written */
        r->again = true;
        return VEL_BUSY;
    }
    if (status) return refuse_frame(s, why, error);
    if ((f->limited = frame.seq > f->limit)) return VEL_END;
    status = replay_frame(e, s, s->tail, data + r->used, &f->done, error);
    if (status == VEL_NOT_FOUND && f->asked_collections) {
        replay_pass_over(e, data + r->used, f->done);
        return VEL_BUSY;
    }
    if (status) return status;
    f->asked_collections = false;
    f->done = 0;
    r->used += length;
    r->again = false;
    s->tail += length;
    s->allocated = s->synced = s->tail;
    s->last_seq = frame.seq;
    atomic_set_release(&e->log.seq, frame.seq);
    atomic_set_release(&e->log.durable_seq, frame.seq);
    return VEL_OK;
}

/* Apply the frames of the current segment up to the last that is written. VEL_NOT_FOUND: the next
 * one names a new collection. */
static vel_status read_frames(vel_follower *f, vel_error *error) {
    vel_engine *e = f->e;
    window_read r = {.wanted = WINDOW_FIRST};
    vel_status status = VEL_BUSY;
    f->limited = false;
    while (status == VEL_BUSY) {
        f->window.size = r.used = 0;
        status = buffer_reserve(&f->window, r.wanted);
        if (!status)
            status = segment_read(f->current, f->current->tail, f->window.data, r.wanted, &r.got,
                                  error);
        if (!status && r.again && r.got < r.wanted)
            return refuse_frame(f->current, "the file ends inside a frame", error);
        r.wanted = WINDOW;
        pthread_mutex_lock(&e->commit_lock);
        while (!status) status = apply_frame(f, &r, error);
        epoch_collect(&e->limbo, &e->slab);
        background_unlock_filled(e);
        if (r.used) changes_wake(e);
        if (r.wanted < WINDOW) r.wanted = WINDOW;
    }
    if (f->window.capacity > 4 * WINDOW) buffer_free(&f->window);
    return status == VEL_END ? VEL_OK : status;
}

/* --- the manifest ----------------------------------------------------------------------------- */

static vel_status manifest_look(vel_follower *f, vel_error *error) {
    const vel_directory *in = f->e->directory;
    vel_manifest m;
    if (!mark_moved(&f->manifest_mark, in, "MANIFEST")) return VEL_OK;
    vel_status status = manifest_load(in, &m, error);
    if (status == VEL_NOT_FOUND)
        status = vel_fail(error, VEL_E_IO, ENOENT, in->path, 0, "the database was removed");
    if (!status && memcmp(m.uuid, f->e->uuid, sizeof m.uuid)) {
        manifest_free(&m);
        status = vel_fail(error, VEL_E_IO, ESTALE, in->path, 0,
                          "another database is in its place; open it again");
    }
    if (status) {
        f->manifest_mark = (vel_mark){0};
        return status;
    }
    manifest_free(&f->manifest);
    f->manifest = m;
    f->manifest_waits = true;
    f->files_wait = m.next_address != 0;  /* older versions give documents new places */
    f->files_after = 0;
    return VEL_OK;
}

static vel_status follow_collections(vel_follower *f, bool drops, vel_error *error) {
    bool changed = false;
    vel_status status = collections_follow(f->e, &f->manifest, drops, &changed, error);
    if (changed) atomic_set_release(&f->changed, true);
    return status;
}

/* --- looking ---------------------------------------------------------------------------------- */

static vel_status begin_anew(vel_follower *f, vel_error *error) {
    vel_status status = renew(f, error);
    if (!status) {  /* the engine may have what a newer manifest says */
        f->manifest_waits = f->files_wait = false;
        f->manifest_mark = (vel_mark){0};
    }
    atomic_set_release(&f->changed, true);
    return status;
}

/* Go on to the next segment, when the current one has come to its end. */
static vel_status move_on(vel_follower *f) {
    vel_engine *e = f->e;
    vel_segment *next = trail_next(&f->trail);
    pthread_mutex_lock(&e->commit_lock);
    log_place_segment(&e->log, next);
    vel_status status = log_add_segment(&e->log, next);
    pthread_mutex_unlock(&e->commit_lock);
    if (status) return status;
    f->current = trail_take(&f->trail);
    segment_share(f->current, &e->log.files);
    f->syncs = lock_says_synced(e->directory);
    return VEL_OK;
}

/* Whether frames behind the last one are nowhere in the segments that are open. */
static bool is_overtaken(const vel_follower *f) {
    const vel_segment *next = trail_next(&f->trail);
    uint64_t seq = f->e->log.seq;
    return next ? next->base_seq != seq + 1 : f->manifest_waits && f->manifest.sealed_seq > seq;
}

static void set_limit(vel_follower *f) {
    int64_t now = clock_monotonic_ns();
    if (f->limited && now - f->asked > SYNC_ASKED) {  /* it may be gone */
        f->syncs = lock_says_synced(f->e->directory);
        f->asked = now;
    }
    f->limit = f->syncs ? trail_durable(&f->trail, f->current) : UINT64_MAX;
    if (f->syncs && f->manifest.durable_seq > f->limit) f->limit = f->manifest.durable_seq;
}

/* Apply all frames that there are. Requires: lock. */
static vel_status look_at_log(vel_follower *f, int64_t end, vel_error *error) {
    uint64_t missed = UINT64_MAX;  /* the frame that was not there at the last turn */
    for (;;) {
        if (atomic_get_relaxed(&f->e->closing)) return VEL_E_CLOSED;
        if (clock_monotonic_ns() > end) return VEL_BUSY;
        set_limit(f);
        vel_status status = f->current ? read_frames(f, error) : VEL_OK;
        bool unknown = status == VEL_NOT_FOUND;
        if (unknown) f->manifest_mark = (vel_mark){0};
        if (!status || unknown) status = trail_look(&f->trail, error);
        if (!status) status = manifest_look(f, error);
        if (!status && unknown) status = follow_collections(f, false, error);
        if (status) return status;
        if ((f->asked_collections = unknown)) continue;
        if (f->limited) return VEL_OK;
        const vel_segment *next = trail_next(&f->trail);
        if (next && next->base_seq == f->e->log.seq + 1) {
            if ((status = move_on(f))) return status;
        } else if (!is_overtaken(f)) {
            return VEL_OK;
        } else if (missed == f->e->log.seq) {  /* it was not written meanwhile, either */
            return begin_anew(f, error);
        } else {
            missed = f->e->log.seq;
        }
    }
}

/* Let files go that compaction has replaced. One that is missing was replaced since: the manifest
 * that says so comes next. */
static vel_status take_files(vel_follower *f, vel_error *error) {
    vel_status status = compacted_take(f, error);
    if (status != VEL_BUSY) f->files_wait = false;
    bool missing = status == VEL_E_IO && error->sys_errno == ENOENT;
    return status == VEL_BUSY || missing ? VEL_OK : status;
}

/* Requires: lock. */
static vel_status look(vel_follower *f, int64_t end, vel_error *error) {
    vel_engine *e = f->e;
    vel_status status = engine_enter(e);
    if (status) return status;
    error_begin(error);
    status = look_at_log(f, end, error);
    if (!status && f->manifest_waits && e->log.seq >= f->manifest.durable_seq) {
        status = follow_collections(f, true, error);
        if (!status) f->manifest_waits = false;
    }
    if (!status && f->files_wait && !f->manifest_waits && clock_monotonic_ns() > f->files_after) {
        f->files_after = clock_monotonic_ns() + FILES_AGAIN;
        status = take_files(f, error);
    }
    if (!status && engine_next_expiry(e) <= clock_wall_ns()) {
        pthread_mutex_lock(&e->commit_lock);
        reap_follow(e, clock_wall_ns());
        pthread_mutex_unlock(&e->commit_lock);
    }
    if (!status) atomic_set_release(&f->complete, clock_monotonic_ns());
    engine_leave(e);
    return status;
}

vel_status follow_look(vel_follower *f, int64_t ns, vel_error *error) {
    int64_t end = clock_monotonic_ns() + ns;
    while (pthread_mutex_trylock(&f->lock)) {
        if (clock_monotonic_ns() > end) return VEL_BUSY;
        usleep(100);
    }
    vel_status status = look(f, end, error);
    pthread_mutex_unlock(&f->lock);
    return status;
}

/* Tell of a failure once, and keep its text for health. Requires: lock. */
static void note_look(vel_follower *f, vel_status status, const vel_error *error) {
    bool failed = status < 0 && status != VEL_E_CLOSED;
    if (failed && !f->failure[0])
        vel_report(REPORT_WARNING, error->path, "not followed any more: %s", error->what);
    snprintf(f->failure, sizeof f->failure, "%s", failed ? error->what : "");
}

vel_status follow_on(vel_follower *f, int64_t ns) {
    vel_engine *e = f->e;
    vel_error error;
    int64_t end = clock_monotonic_ns() + ns;
    while (!atomic_get_acquire(&e->closing)) {
        uint64_t seq = atomic_get_relaxed(&e->log.seq);
        if (!pthread_mutex_trylock(&f->lock)) {
            note_look(f, look(f, INT64_MAX, &error), &error);
            pthread_mutex_unlock(&f->lock);
        }
        if (__atomic_exchange_n(&f->changed, false, __ATOMIC_ACQ_REL)) return VEL_OK;
        if (clock_monotonic_ns() > end) {
            buffers_trim();  /* opening has left some */
            return VEL_BUSY;
        }
        f->pause = seq != atomic_get_relaxed(&e->log.seq) ? LOOK_SOON : 2 * f->pause;
        if (f->pause > LOOK_IDLE) f->pause = LOOK_IDLE;
        usleep((useconds_t)(f->pause / 1000));
    }
    return VEL_E_CLOSED;
}

int64_t follow_lag(const vel_follower *f) {
    return clock_monotonic_ns() - atomic_get_acquire(&f->complete);
}

void follow_failure(vel_follower *f, char *out, size_t size) {
    pthread_mutex_lock(&f->lock);
    snprintf(out, size, "%s", f->failure);
    pthread_mutex_unlock(&f->lock);
}
