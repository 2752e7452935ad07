/* open.c: opens and frees a read-only follower. See follow.h. */
#include "follow/follower.h"

#include "lifecycle/lifecycle.h"
#include "log/lock.h"

#include <unistd.h>

#define SAME_FAILURES 3                     /* in a row: corruption, not a race with the owner */
#define OPEN_ATTEMPTS 100
#define RETRY_DELAY 2000                    /* us */
#define CACHE_DEFAULT ((uint64_t)100 << 20) /* bytes: used to size the cache's own tables */
#define CACHE_STREAMING ((uint64_t)2 << 20) /* bytes: the largest cache that also bounds tables */
#define CACHE_UNLIMITED ((uint64_t)1 << 60)
#define SYNC_WAIT ((int64_t)5000000000)     /* ns that opening waits for the owner's sync */
#define OWNER_RECHECK ((int64_t)50000000)   /* ns between two checks of the directory's owner */

/* Detects whether a directory had an owner at any time while it was being opened. */
typedef struct {
    vel_directory in;
    manifest_file manifest;
    bool owned;
} owner_probe;

static bool is_owned(const vel_directory *in, bool watch) {
    int64_t pid;
    return lock_probe(in, watch, &pid, NULL) == VEL_E_LOCKED;
}

static void probe_begin(owner_probe *p, const char *path) {
    *p = (owner_probe){.in.fd = -1, .manifest.fd = -1};
    if (directory_open(&p->in, path, NULL)) return;
    if (manifest_open(&p->in, &p->manifest, NULL) || manifest_snapshot(&p->in, &p->manifest, NULL))
        manifest_close(&p->manifest);
    p->owned = is_owned(&p->in, false);
}

/* An owner that opened and closed the directory in between has replaced the manifest. */
static bool probe_end(owner_probe *p) {
    if (p->in.fd < 0) return false;
    bool obsolete = p->manifest.fd >= 0 && !manifest_is_current(&p->in, &p->manifest);
    bool owned = p->owned || obsolete || is_owned(&p->in, false);
    manifest_close(&p->manifest);
    directory_close(&p->in);
    return owned;
}

/* Open a read-only engine. A running owner creates and removes files, and its last frame may be
 * incomplete. So retry after a failure, until the same failure repeats. Returns as engine_open. */
static vel_status open_retrying(const vel_options *options, vel_engine **out, vel_error *error) {
    vel_error last = {0};
    for (int same = 0, attempts = 1;; attempts++) {
        owner_probe probe;
        probe_begin(&probe, options->data_dir);
        vel_status status = engine_open(options, out, error);
        bool owned = probe_end(&probe);
        if (!status && owned) (*out)->torn_bytes = 0;  /* not torn, but still being written */
        if (!owned || (status != VEL_E_CORRUPT && status != VEL_E_IO)) return status;
        bool repeats = last.offset == error->offset && !strcmp(last.what, error->what) &&
                       !strcmp(last.path, error->path);
        same = repeats ? same + 1 : 1;
        if (same == SAME_FAILURES || attempts == OPEN_ATTEMPTS) return status;
        last = *error;
        usleep(RETRY_DELAY);
    }
}

/* Check the owner's mode again after a new segment, which a new owner begins, and periodically
 * while frames are held back, because the owner may have exited. */
uint64_t follower_limit(vel_follower *f, uint64_t durable) {
    int64_t now = clock_monotonic_ns();
    if (f->syncs_checked_id != f->tailer.known_id ||
        (f->limited && now - f->syncs_checked_at > OWNER_RECHECK)) {
        f->syncs = lock_owner_syncs(f->e->directory);
        f->syncs_checked_at = now;
        f->syncs_checked_id = f->tailer.known_id;
    }
    return f->syncs ? durable : UINT64_MAX;
}

/* An owner records in the manifest how far it has recovered and synced. 0 if it is unreadable. */
static uint64_t durable_in_manifest(const vel_follower *f) {
    vel_manifest m;
    uint64_t durable = manifest_load(f->e->directory, &m, NULL) ? 0 : m.durable_seq;
    manifest_free(&m);
    return durable;
}

/* Wait until the frames read at open are durable: until then the owner may roll them back. */
static vel_status wait_synced(vel_follower *f, vel_error *error) {
    int64_t end = clock_monotonic_ns() + SYNC_WAIT;
    while (f->current && lock_owner_syncs(f->e->directory)) {
        uint64_t durable;
        vel_status status = tailer_poll(&f->tailer, error);
        if (!status) status = tailer_durable(&f->tailer, f->current, &durable, error);
        if (status || durable >= f->e->log.seq || durable_in_manifest(f) >= f->e->log.seq)
            return status;
        if (clock_monotonic_ns() > end) return is_owned(f->e->directory, true) ? VEL_BUSY : VEL_OK;
        usleep(RETRY_DELAY);
    }
    return VEL_OK;
}

void follower_begin(vel_follower *f) {
    const vel_log *log = &f->e->log;
    vel_segment *last = log->count ? log->list[log->count - 1] : NULL;
    f->current = last && last->kind == SEGMENT_LOG ? last : NULL;
    f->done = 0;
    f->syncs_checked_id = UINT64_MAX;
    tailer_close(&f->tailer);
    tailer_open(&f->tailer, &f->e->log);
}

void follower_take_manifest(vel_follower *f, manifest_file *file, vel_manifest *m) {
    manifest_file old_file = f->manifest_file;
    vel_manifest old = f->manifest;
    f->manifest_file = *file;
    f->manifest = *m;
    *file = old_file;
    *m = old;
    f->adopt_pending = f->manifest.next_address != 0;  /* older releases change log addresses */
    f->adopt_at = 0;
}

void follower_discard(vel_follower *f) {
    vel_error unused;
    (void)engine_close(f->e, &unused);  /* it has written nothing */
    follow_free(f);
}

vel_status follow_open(const vel_options *options, vel_follower **out, vel_error *error) {
    vel_options effective = *options;
    vel_follower *f = calloc(1, sizeof *f);
    if (!f) return VEL_E_NOMEM;
    effective.read_only = effective.existing = true;
    effective.sync_writes = false;
    if (!effective.cache_size) effective.cache_size = CACHE_DEFAULT;
    /* Eviction slows down reads, and the private runs that it needs are in memory too. */
    effective.keeps_tables |=
        !options->bounded || effective.cache_size > CACHE_STREAMING || options->max_memory;
    f->tailer.headerless = f->manifest_file.fd = -1;
    vel_status status = open_retrying(&effective, &f->e, error);
    if (status) {
        free(f);
        return status;
    }
    if (!options->cache_size) f->e->cache.budget = CACHE_UNLIMITED;
    pthread_mutex_init(&f->lock, NULL);
    follower_begin(f);
    f->caught_up_at = clock_monotonic_ns();
    if (f->e->torn_text[0]) f->torn_seq = f->e->log.seq + 1;
    status = wait_synced(f, error);
    if (status) follower_discard(f);
    else *out = f;
    return status;
}

vel_engine *follow_engine(const vel_follower *f) { return f->e; }

void follow_free(vel_follower *f) {
    tailer_close(&f->tailer);
    manifest_close(&f->manifest_file);
    manifest_free(&f->manifest);
    buffer_free(&f->window);
    pthread_mutex_destroy(&f->lock);
    engine_free(f->e);
    free(f);
}
