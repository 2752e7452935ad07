/* transition.c: see transition.h. */
#include "follow/transition.h"

#include "db/wake.h"
#include "follow/collections.h"
#include "follow/frames.h"

#define SNAPSHOT_TRIES 8  /* before the manifest is opened again */

/* A manifest, and the durable sequence number at an instant when that manifest was current. */
typedef struct {
    manifest_file file;
    vel_manifest manifest;
    uint64_t seq;
} snapshot;

/* The first sync of a segment replaces the manifest. So while the open manifest is current, the
 * tailer has every segment that was synced. */
static vel_status find_instant(vel_follower *f, snapshot *s, vel_error *error) {
    const vel_directory *in = f->e->directory;
    vel_status status = manifest_open(in, &s->file, error);
    if (status == VEL_NOT_FOUND)
        return vel_fail(error, VEL_E_IO, ENOENT, in->path, 0, "the database was removed");
    if (!status) status = tailer_poll(&f->tailer, error);
    for (int i = 0; i < SNAPSHOT_TRIES && !status; i++) {
        status = manifest_snapshot(in, &s->file, error);
        if (!status) status = tailer_durable(&f->tailer, f->current, &s->seq, error);
        if (!status && manifest_is_current(in, &s->file)) return VEL_OK;
    }
    return status ? status : VEL_BUSY;
}

/* Whether a manifest of the same database lacks frames that were applied: the files were replaced
 * by an older copy, whose log continues with the same sequence numbers and segment ids. */
static bool is_other_history(const vel_follower *f, const vel_manifest *m) {
    const vel_segment *own = f->current;
    if (m->sealed_seq < f->manifest.sealed_seq) return true;
    if (!own || own->last_seq < own->base_seq) return false;  /* an empty one's id may be reused */
    for (uint32_t i = 0; i < m->segment_count; i++) {
        const manifest_segment *s = &m->segments[i];
        if (s->id != own->id) continue;
        return s->salt != own->salt || (s->size && s->last_seq < own->last_seq);
    }
    return false;
}

static vel_status take_snapshot(vel_follower *f, snapshot *s, vel_error *error) {
    const vel_directory *in = f->e->directory;
    vel_status status = find_instant(f, s, error);
    if (!status) status = manifest_read(in, &s->file, &s->manifest, error);
    if (status) return status;
    if (memcmp(s->manifest.uuid, f->e->uuid, sizeof s->manifest.uuid))
        return vel_fail(error, VEL_E_IO, ESTALE, in->path, 0,
                        "the database was replaced by a different one. Reopen it");
    f->diverged = f->diverged || is_other_history(f, &s->manifest);
    if (f->diverged)
        return vel_fail(error, VEL_E_IO, ESTALE, in->path, 0,
                        "the database was replaced by an older copy. Reopen it");
    if (s->manifest.durable_seq > s->seq) s->seq = s->manifest.durable_seq;
    if (s->manifest.sealed_seq > s->seq) s->seq = s->manifest.sealed_seq;
    return VEL_OK;
}

/* Check that the frames up to the snapshot can be read: a transition must not stop halfway. */
static vel_status check_frames(vel_follower *f, const snapshot *s, uint64_t *target,
                               vel_error *error) {
    bool finds_target = *target == UINT64_MAX;
    uint64_t limit = finds_target ? follower_limit(f, s->seq) : s->seq;
    frame_cursor c = frames_begin(f);
    vel_status status = VEL_OK;
    while (!status) status = frames_read(f, &c, s->seq, limit, error);
    if (status != VEL_END) return status;
    if (finds_target) *target = c.seq;
    return VEL_OK;
}

static vel_status apply_snapshot(vel_follower *f, const snapshot *s, vel_error *error) {
    vel_engine *e = f->e;
    vel_buffer dropped = {0};
    frame_cursor c = frames_begin(f);
    commit_lock_take(&e->commit_lock);
    vel_status status = collections_follow(f, &s->manifest, &dropped, error);
    while (!status && c.seq < s->seq)
        if (!(status = frames_read(f, &c, s->seq, s->seq, error)))
            status = frames_apply(f, &c, error);
    background_unlock_filled(e);
    changes_wake(e);
    collections_clear(e, &dropped);
    return status;
}

vel_status transition(vel_follower *f, uint64_t *target, vel_error *error) {
    snapshot s = {0};
    vel_status status = take_snapshot(f, &s, error);
    /* A new owner truncates a torn tail before it stores the manifest. */
    if (!status && f->manifest_file.fd >= 0) f->torn_seq = 0;
    if (!status) status = check_frames(f, &s, target, error);
    if (!status) status = apply_snapshot(f, &s, error);
    if (!status) follower_take_manifest(f, &s.file, &s.manifest);
    manifest_close(&s.file);
    manifest_free(&s.manifest);
    return status;
}
