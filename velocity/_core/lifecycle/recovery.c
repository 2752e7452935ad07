/* recovery.c: recovers an engine from its directory.
 *
 * 1. The manifest provides the seeds, the collections and the segments known when it was written.
 *    Newer log segments are found by listing the directory, and leftover files are deleted.
 * 2. Unsealed segments are scanned, oldest first. Frames must be intact and have consecutive
 *    sequence numbers. If the scan stops before it has read the durable sequence number, the log is
 *    corrupt. Anything later is a torn tail: it is truncated, and later segments are dropped.
 * 3. The runs provide the location of every document, and the log tail is replayed on top. Without
 *    runs, all operations are processed from newest to oldest: the first one seen for an id is its
 *    current state.
 */
#include "lifecycle/recovery.h"

#include "backup/sessions.h"
#include "base/report.h"
#include "checkpoint/checkpoint.h"
#include "checkpoint/rebuild.h"
#include "ddl/catalog_change.h"
#include "replay/replay.h"

#include <fcntl.h>

/* --- step 1: finding the files ---------------------------------------------------------------- */

static vel_status remember_file(recovery *r, uint64_t id) {
    if (array_reserve(r->found, r->found_count, r->found_capacity, 1, 64)) return VEL_E_NOMEM;
    r->found[r->found_count++] = id;
    return VEL_OK;
}

static vel_status list_files(recovery *r, bool *foreign) {
    DIR *d;
    vel_status status = directory_list(r->e->directory, &d, r->error);
    if (status) return status;
    struct dirent *entry;
    *foreign = false;
    while (!status && (entry = directory_next(d))) {
        const char *name = entry->d_name;
        uint64_t id;
        if (segment_name_read(name, "seg", &id)) status = remember_file(r, id);
        else if (name[0] != '.' && strcmp(name, "lost+found") && strcmp(name, "LOCK") &&
                 strncmp(name, "MANIFEST", 8) && strcmp(name, "CHECKPOINT") &&
                 strcmp(name, "RUNS") && strcmp(name, RESERVE_NAME) && !strstr(name, ".hint") &&
                 !strstr(name, ".run"))
            *foreign = true;
    }
    file_close_listing(d);
    return status;
}

/* Whether a directory without a manifest may become a database. Requires: list_files. */
static vel_status may_create(const recovery *r, bool foreign) {
    if (r->found_count)
        return vel_fail(r->error, VEL_E_CORRUPT, 0, r->e->directory->path, 0,
                        "MANIFEST is missing, but log segments exist. Restore the directory from a "
                        "backup");
    if (r->e->options.existing) return VEL_NOT_FOUND;
    if (foreign)
        return vel_fail(r->error, VEL_E_INVALID, 0, r->e->directory->path, 0,
                        "the directory is not empty and is not a database. Use an empty or new "
                        "directory");
    return VEL_OK;
}

static bool header_as_listed(const segment_header *h, const manifest_segment *m) {
    return h->kind == m->kind && h->base_seq == m->base_seq && h->salt == m->salt;
}

static vel_status open_segment(recovery *r, const manifest_segment *m, uint64_t id,
                               vel_segment **out) {
    vel_engine *e = r->e;
    vel_segment *s = calloc(1, sizeof *s);
    uint8_t bytes[SEGMENT_HEADER_SIZE];
    segment_header h;
    const char *why = "the file header is truncated";
    size_t got = 0;
    uint64_t size = 0;
    if (!s) return VEL_E_NOMEM;
    s->fd = -1;
    segment_opened(s);
    segment_name(s->path, sizeof s->path, e->directory, id, "seg");
    vel_status status = file_open(e->directory, s->path, e->options.read_only ? O_RDONLY : O_RDWR,
                                  &s->fd, r->error);
    if (status == VEL_E_IO && r->error->sys_errno == ENOENT)
        status = vel_fail(r->error, VEL_E_CORRUPT, 0, s->path, 0,
                          "a log segment listed in MANIFEST is missing");
    if (!status) status = file_size(s->fd, s->path, &size, r->error);
    if (!status) status = file_read(s->fd, s->path, 0, bytes, sizeof bytes, &got, r->error);
    r->headerless = !status && segment_header_torn(bytes, got);
    if (!status && segment_header_read(bytes, got, &h, &why)) {
        status = vel_fail(r->error, VEL_E_CORRUPT, 0, s->path, 0,
                          "corrupt segment header: %s", why);
    } else if (!status && (h.id != id || (m && !header_as_listed(&h, m)))) {
        status = vel_fail(r->error, VEL_E_CORRUPT, 0, s->path, 16,
                          "the segment header does not match the file name or MANIFEST");
    } else if (!status && !m && segment_was_listed(&h)) {
        status = vel_fail(r->error, VEL_E_CORRUPT, 0, s->path, 0, SEGMENT_TOO_NEW);
    } else if (!status && m && segment_kind_compressed(h.kind)) {
        status = compressed_open(s->fd, s->path, size, h.kind, h.salt, &s->compressed, r->error);
        if (!status && m->size != s->compressed->size)
            status = vel_fail(r->error, VEL_E_CORRUPT, 0, s->path, size,
                              "the segment size does not match MANIFEST");
    } else if (!status && m && m->size > size) {
        status = vel_fail(r->error, VEL_E_CORRUPT, 0, s->path, size,
                          "the file is shorter than the %llu bytes that were synced",
                          (unsigned long long)m->size);
    }
    if (status) {
        segment_free(s);
        return status;
    }
    s->id = id;
    s->kind = h.kind;
    s->salt = h.salt;
    s->base_seq = h.base_seq;
    s->first = m ? m->first : h.first;
    s->last_seq = m && m->size ? m->last_seq : h.base_seq - 1;
    s->sealed = m && m->size;
    s->on_disk = true;
    s->allocated = size;
    s->tail = s->sealed ? m->size : size < SEGMENT_SIZE_MAX ? size : SEGMENT_SIZE_MAX;
    s->synced = s->sealed ? s->tail : 0;
    s->cleaned_stamp = m ? m->cleaned_stamp : 0;
    s->bitmap = m ? live_bitmap_hold(m->bitmap) : NULL;
    /* A compaction leftover is not part of the log, and may reflect a later state. */
    if ((m || h.kind == SEGMENT_LOG) && h.durable_seq > r->durable_seq)
        r->durable_seq = h.durable_seq;
    *out = s;
    return VEL_OK;
}

static int compare_ids(const void *a, const void *b) {
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

static bool in_manifest(const vel_manifest *m, uint64_t id) {
    for (uint32_t i = 0; i < m->segment_count; i++)
        if (m->segments[i].id == id) return true;
    return false;
}

/* Segments of format 1 are assigned addresses in order. The log takes ownership of the segment; on
 * failure it is freed. */
static vel_status append_segment(vel_log *log, vel_segment *s) {
    log_assign_address(log, s);
    vel_status status = log_add_segment(log, s);
    if (status) segment_free(s);
    else if (s->sealed) segment_share(s, &log->files);
    return status;
}

static vel_status open_segments(recovery *r) {
    vel_log *log = &r->e->log;
    vel_status status = VEL_OK;
    vel_segment *s;
    for (uint32_t i = 0; i < r->m.segment_count && !status; i++) {
        status = open_segment(r, &r->m.segments[i], r->m.segments[i].id, &s);
        if (!status) status = append_segment(log, s);
    }
    if (r->found_count) qsort(r->found, r->found_count, sizeof *r->found, compare_ids);
    for (size_t i = 0; i < r->found_count && !status; i++) {
        uint64_t id = r->found[i];
        if (id >= log->next_id) log->next_id = id + 1;
        if (in_manifest(&r->m, id)) continue;
        if (id < r->m.next_segment_id) continue;  /* left over from a compaction */
        status = open_segment(r, NULL, id, &s);
        if (!status && s->kind != SEGMENT_LOG) {
            segment_free(s);
        } else if (!status) {
            r->changed = true;
            status = append_segment(log, s);
        } else if (r->headerless) {
            /* Skip it. If it was a log segment, not compaction output, step 2 finds the gap. */
            status = VEL_OK;
        }
    }
    return status;
}

/* --- step 2: finding the end of the log ------------------------------------------------------- */

static vel_status corruption(recovery *r, const vel_segment *s, uint64_t at, uint64_t seq,
                             const char *why) {
    return vel_fail(r->error, VEL_E_CORRUPT, 0, s->path, at,
                    "corrupt log data (frame %llu, synced up to frame %llu): %s",
                    (unsigned long long)seq, (unsigned long long)r->durable_seq, why);
}

/* Whether the next segment begins at the sequence number that the log has reached. If so, no frame
 * is missing: whatever else the segment holds was left by a failed write. */
static bool is_continued(const vel_log *log, uint32_t position) {
    return position + 1 < log->count && log->list[position + 1]->base_seq == log->seq + 1;
}

/* Scan an unsealed segment. Sets *torn if its sequence numbers do not continue the log, or if no
 * segment continues it and it is empty or ends in an invalid frame. */
static vel_status walk_segment(recovery *r, uint32_t position, bool *torn) {
    vel_engine *e = r->e;
    vel_segment *s = e->log.list[position];
    uint64_t at = SEGMENT_HEADER_SIZE;
    const char *why = NULL;
    vel_status status = segment_load(s, &r->data, r->error);
    *torn = false;
    if (!status && s->base_seq != e->log.seq + 1) {
        if (e->log.seq < r->durable_seq)
            return corruption(r, s, 24, e->log.seq + 1,
                              "frames before this segment are missing. " BACKUP_ADVICE);
        *torn = true;
        s->tail = at;
        return VEL_OK;
    }
    while (!status) {
        segment_frame frame;
        vel_status read = frame_read(r->data.data, s->tail, at, s->salt, &frame, &why);
        if (!read && frame.seq != e->log.seq + 1) {
            read = VEL_E_CORRUPT;
            why = "unexpected sequence number";
        }
        if (read) {
            *torn = read == VEL_E_CORRUPT;
            if (!*torn) why = "a frame is missing";
            break;
        }
        status = entries_add_frame(&r->scanned[position], s, r->data.data, &frame, e->hash_seed);
        if (frame.durable_seq > r->durable_seq) r->durable_seq = frame.durable_seq;
        s->last_seq = e->log.seq = frame.seq;
        at += frame.length;
    }
    if (status) return status;
    if (is_continued(&e->log, position)) {
        *torn = false;
        s->tail = at;
        return VEL_OK;
    }
    if ((*torn && e->log.seq < r->durable_seq) ||
        frame_search_durable(r->data.data, s->tail, at, s->salt, e->log.seq + 1))
        return corruption(r, s, at, e->log.seq + 1, why);
    if (*torn) e->torn_bytes += s->tail - at;
    *torn |= at == SEGMENT_HEADER_SIZE;
    s->tail = at;
    return VEL_OK;
}

/* Requires: this is the most recently scanned segment. */
static vel_status seal_found(recovery *r, vel_segment *s) {
    r->changed = true;
    s->allocated = s->synced = s->tail;
    s->sealed = true;
    bool writes = !r->e->options.read_only;
    vel_status status = VEL_OK;
    /* Rewrite the data: after a failed sync, the kernel may treat unwritten pages as clean, and
     * another sync would falsely succeed. */
    if (writes) status = file_write(s->fd, s->path, 0, r->data.data, s->tail, r->error);
    if (writes && !status) status = file_truncate(s->fd, s->path, s->tail, r->error);
    if (writes && !status) status = file_sync(s->fd, s->path, r->error);
    if (!status) segment_share(s, &r->e->log.files);
    return status;
}

static vel_status drop_from(recovery *r, uint32_t position) {
    vel_log *log = &r->e->log;
    vel_status status = VEL_OK;
    while (log->count > position && !status) {
        vel_segment *s = log->list[log->count - 1];
        r->changed = true;
        r->e->torn_bytes += s->tail > SEGMENT_HEADER_SIZE ? s->tail - SEGMENT_HEADER_SIZE : 0;
        entries_free(&r->scanned[log->count - 1]);
        status = log_replace_segments(log, log->count - 1, log->count, NULL);
        if (!status) segment_free(s);
    }
    return status;
}

static vel_status find_end(recovery *r) {
    vel_log *log = &r->e->log;
    vel_status status = VEL_OK;
    const vel_segment *last = log->count ? log->list[log->count - 1] : NULL;
    uint64_t end = last ? last->tail : 0;
    char end_path[VEL_PATH_MAX];  /* where the log ends, even if that segment is dropped */
    snprintf(end_path, sizeof end_path, "%s", last ? last->path : r->e->directory->path);
    r->scanned = calloc(log->count + 1, sizeof *r->scanned);
    if (!r->scanned) return VEL_E_NOMEM;
    log->seq = r->m.sealed_seq;  /* even if the segments that reached it were compacted away */
    for (uint32_t i = 0; i < log->count && !status; i++) {
        vel_segment *s = log->list[i];
        bool torn;
        if (s->sealed) {
            if (s->last_seq > log->seq) log->seq = s->last_seq;
            continue;
        }
        status = walk_segment(r, i, &torn);
        if (status) break;
        snprintf(end_path, sizeof end_path, "%s", s->path);
        end = s->tail;
        if (torn) {
            snprintf(r->e->torn_text, sizeof r->e->torn_text,
                     "%s an incomplete write (torn tail) at %.200s offset %llu",
                     r->e->options.read_only ? "skipped" : "truncated", s->path,
                     (unsigned long long)s->tail);
            status = drop_from(r, i + 1);
        }
        bool empty = s->tail == SEGMENT_HEADER_SIZE;
        if (!status) status = torn && empty ? drop_from(r, i) : seal_found(r, s);
    }
    if (!status && log->seq < r->durable_seq)
        return vel_fail(r->error, VEL_E_CORRUPT, 0, end_path, end,
                        "frames %llu to %llu were synced but are missing from the log. "
                        BACKUP_ADVICE,
                        (unsigned long long)log->seq + 1, (unsigned long long)r->durable_seq);
    return status;
}

/* --- leftover files --------------------------------------------------------------------------- */

static bool in_log(const vel_log *log, uint64_t id) {
    for (uint32_t i = 0; i < log->count; i++)
        if (log->list[i]->id == id) return true;
    return false;
}

/* Remove the segments that are not in the log: compaction leftovers, torn segments and headerless
 * ones. Requires: no manifest lists them any more. */
static vel_status remove_segments(const recovery *r) {
    char path[VEL_PATH_MAX];
    vel_status status = VEL_OK;
    for (size_t i = 0; i < r->found_count && !status; i++) {
        if (in_log(&r->e->log, r->found[i])) continue;
        segment_name(path, sizeof path, r->e->directory, r->found[i], "seg");
        status = file_remove(r->e->directory, path, r->error);
    }
    return status;
}

/* Remove the hint and checkpoint files of older versions. Failing to remove one is harmless. */
static void remove_legacy_files(const recovery *r) {
    char path[VEL_PATH_MAX];
    struct dirent *entry;
    uint64_t id;
    DIR *d;
    if (directory_list(r->e->directory, &d, NULL)) return;
    while ((entry = directory_next(d))) {
        const char *name = entry->d_name;
        if (strcmp(name, "CHECKPOINT") && !segment_name_read(name, "hint", &id) &&
            !segment_name_read(name, "hint.tmp", &id))
            continue;
        snprintf(path, sizeof path, "%.960s/%.32s", r->e->directory->path, name);
        file_discard(r->e->directory, path);
    }
    file_close_listing(d);
}

/* --- the whole recovery ----------------------------------------------------------------------- */

/* Fill the hash tables from the log alone. */
static vel_status rebuild_all(recovery *r) {
    vel_engine *e = r->e;
    uint64_t documents = rebuild_presize(r);
    vel_status status = seen_open(&r->seen, e->options.bounded ? documents : 0);
    for (uint32_t i = e->log.count; !status && i-- > 0;) status = rebuild_segment(r, i);
    if (!status) status = rebuild_names(r);
    if (!status) checkpoint_clear(e);
    return status;
}

/* Adopt the runs and replay the log tail. */
static vel_status recover_from_runs(recovery *r) {
    vel_engine *e = r->e;
    const runs_tail *tail = e->keyspaces.tail;
    vel_status status = rebuild_defines(r);
    if (!status) status = rebuild_names(r);
    e->keyspaces.replaying = true;
    if (!status && tail) status = rebuild_changed(r);
    if (!status && tail) status = replay_from(e, tail->position, tail->offset, r->error);
    if (!status) e->keyspaces.replaying = false;
    return status ? status : checkpoint_adopt_ids(e, r->error);
}

static void reuse_erased_numbers(vel_engine *e) {
    for (uint32_t i = 0; i < e->collection_count; i++) {
        vel_collection *c = e->collections[i];
        names_reuse_gaps(c->names);
        c->names_logged = names_extent(c->names);
    }
}

/* Sync the directory's own entry, which may be new regardless of who created it. If the parent is
 * not readable, that is left to processes that can read it. */
static vel_status sync_directory_entry(const recovery *r) {
    vel_status status = directory_sync_name(r->e->directory, r->error);
    bool denied = r->error->sys_errno == EACCES || r->error->sys_errno == EPERM;
    return status && denied ? VEL_OK : status;
}

static vel_status recover(recovery *r) {
    vel_engine *e = r->e;
    bool foreign = false;
    vel_status status = list_files(r, &foreign);
    if (!status) status = manifest_load(e->directory, &r->m, r->error);
    if (status == VEL_NOT_FOUND) {
        status = may_create(r, foreign);
        if (!status) status = sync_directory_entry(r);
        return status ? status : catalog_store(e, r->error);
    }
    if (!status) rebuild_seeds(r);
    if (!status) status = open_segments(r);
    if (!status) status = find_end(r);
    /* An owner may have created collections, and written to them, while the log was being read. */
    if (!status && e->options.read_only)
        status = manifest_reload_collections(e->directory, &r->m, r->error);
    if (!status) status = rebuild_catalog(r);
    if (!status && e->torn_bytes && !e->options.read_only)
        vel_report(REPORT_WARNING, NULL, "%s, losing %llu unsynced bytes", e->torn_text,
                   (unsigned long long)e->torn_bytes);
    if (status) return status;
    e->keyspaces.closed_cleanly = r->m.clean;
    status = checkpoint_open(e);
    if (status == VEL_NOT_FOUND) status = rebuild_all(r);
    else if (!status) status = recover_from_runs(r);
    if (status) return status;
    atomic_set_relaxed(&e->log.durable_seq, e->log.seq);
    if (e->options.read_only) return VEL_OK;
    reuse_erased_numbers(e);
    reserve_loan loan = {.reserve = &e->log.reserve};
    do status = sessions_begin(e->directory, e->log.seq, e->log.next_address, r->error);
    while (reserve_retry(&loan, status == VEL_E_FULL, r->error));
    /* Directory entries may not be durable yet: that of the manifest, whose state is served from
     * now on, and those of the discovered segments, which the next manifest lists. After a clean
     * close, catalog_store syncs the directory. */
    if (!status && !r->m.clean) status = directory_sync(e->directory, r->error);
    /* With a lease, a paused predecessor may still append to the old manifest. */
    r->changed |= fence_lease(e->directory) != NULL;
    if (!status && (r->changed || r->m.clean || !r->m.whole)) status = catalog_store(e, r->error);
    if (!status) status = remove_segments(r);
    if (!status) remove_legacy_files(r);
    return status;
}

vel_status engine_refuse_foreign(vel_engine *e, vel_error *error) {
    vel_error own;
    recovery r = {.e = e, .error = error ? error : &own};
    bool foreign = false;
    /* List before checking for the manifest: a process that creates a database writes it first. */
    vel_status status = list_files(&r, &foreign);
    if (!status && !manifest_exists(e->directory)) status = may_create(&r, foreign);
    free(r.found);
    return status;
}

vel_status engine_recover(vel_engine *e, vel_error *error) {
    vel_error own;
    recovery r = {.e = e, .error = error ? error : &own};
    vel_status status = recover(&r);
    if (r.scanned)
        for (uint32_t i = 0; i < e->log.count; i++) entries_free(&r.scanned[i]);
    free(r.scanned);
    entries_free(&r.entries);
    free(r.found);
    free(r.define_at);
    seen_close(&r.seen);
    buffer_free(&r.data);
    buffer_free(&r.defines);
    manifest_free(&r.m);
    return status;
}
