/* erase_names.c: see erase_names.h. */
#include "compaction/erase_names.h"

#include "base/report.h"
#include "db/catalog.h"
#include "ddl/catalog_change.h"
#include "log/readers.h"
#include "log/segment_reader.h"
#include "value/name_define.h"

/* Requires commit_lock. */
static void change_uses(vel_engine *e, name_use from, name_use to) {
    engine_requires_lock(e);
    for (uint32_t i = 0; i < e->alive_count; i++) {
        vel_collection *c = e->alive[i];
        if (!c->dropped) names_change_uses(c->names, c->names_logged, from, to);
    }
}

static bool any_unused(const vel_engine *e) {
    for (uint32_t i = 0; i < e->alive_count; i++)
        if (!e->alive[i]->dropped && names_any_unused(e->alive[i]->names)) return true;
    return false;
}

/* --- the search ------------------------------------------------------------------------------- */

static void search_operation(vel_engine *e, const segment_op *op) {
    if (op->kind != OP_PUT && op->kind != OP_DEFINE) return;
    vel_collection *c = catalog_by_id(e, op->collection);
    if (!c || !names_any_unused(c->names)) return;
    if (op->kind == OP_DEFINE) {
        define_visit_names(op->payload, op->payload_size, name_keep_unused, c->names);
        return;
    }
    vel_record r;
    record_read(op->payload, &r);
    if (!body_visit_unkept(r.body, r.body_size, c->names, name_keep_unused, c->names))
        names_change_uses(c->names, NAMES_MAX, NAME_UNUSED, NAME_KEPT);  /* it may have any */
}

static vel_status search_segment(vel_engine *e, vel_segment *s, vel_error *error) {
    segment_reader reader = segment_reader_of(s);
    op_group group;
    vel_status status = VEL_OK;
    while (!status && !(status = segment_reader_next(&reader, &group, error))) {
        for (uint32_t i = 0; i < group.count; i++) search_operation(e, &group.ops[i]);
        if (atomic_get_relaxed(&e->closing)) status = VEL_E_CLOSED;
    }
    segment_reader_close(&reader);
    return status == VEL_END ? VEL_OK : status;
}

/* The segment at `position`, or NULL if it has no frame up to `seq`. */
static vel_segment *segment_up_to(vel_engine *e, uint32_t position, uint64_t seq, bool *sealed) {
    commit_lock_take(&e->commit_lock);
    vel_segment *s = position < e->log.count ? e->log.list[position] : NULL;
    if (s && s->base_seq > seq) s = NULL;
    *sealed = s && s->sealed;
    commit_lock_release(&e->commit_lock);
    return s;
}

/* Keep the names that the frames up to `seq` mention. Returns VEL_BUSY if some are not sealed,
 * because the pass has found the disk full. */
static vel_status search_log(vel_engine *e, uint64_t seq, vel_error *error) {
    vel_status status = VEL_OK;
    for (uint32_t i = 0; !status && any_unused(e); i++) {
        bool sealed;
        vel_segment *s = segment_up_to(e, i, seq, &sealed);
        if (!s) break;
        status = sealed ? search_segment(e, s, error) : VEL_BUSY;
        pass_yield_catalog_lock(e);
    }
    return status;
}

/* --- the erasure ------------------------------------------------------------------------------ */

static vel_status warn_kept(const vel_engine *e, const char *reason) {
    vel_report(REPORT_WARNING, e->directory->path,
               "compact() has kept the field names of deleted documents, because %s, then call "
               "compact() again", reason);
    return VEL_OK;
}

/* Requires: manifest_lock, and readers are excluded. If the old manifest remains, a later reader
 * learns its names, so they are kept. */
static vel_status erase_unused(vel_engine *e, vel_error *error) {
    commit_lock_take(&e->commit_lock);
    bool has_backup = atomic_get_acquire(&e->backups);
    if (!has_backup) change_uses(e, NAME_UNUSED, NAME_ERASING);
    commit_lock_release(&e->commit_lock);
    if (has_backup) return warn_kept(e, "a backup is running. Wait for it");
    bool in_place = false;
    vel_status status = catalog_store_locked(e, &in_place, error);
    commit_lock_take(&e->commit_lock);
    change_uses(e, NAME_ERASING, in_place ? NAME_ERASED : NAME_KEPT);
    commit_lock_release(&e->commit_lock);
    return status;
}

static vel_status erase_without_readers(vel_engine *e, vel_error *error) {
    vel_status status = log_sync_all(&e->log, &e->commit_lock, error);
    if (status) return status;
    if (!readers_exclude(e->directory))
        return warn_kept(e, "the directory may be open with read_only=True. Close it there");
    catalog_lock_manifest(e);
    status = erase_unused(e, error);
    catalog_unlock_manifest(e);
    readers_admit(e->directory);
    return status;
}

vel_status erase_names_with_pass(vel_engine *e, unsigned demand, pass_result *result,
                                 vel_error *error) {
    commit_lock_take(&e->commit_lock);
    uint64_t seq = e->log.seq;
    change_uses(e, NAME_KEPT, NAME_UNUSED);
    commit_lock_release(&e->commit_lock);
    vel_status status = pass_run(e, demand, result, error);
    if (!status) status = search_log(e, seq, error);
    if (status == VEL_BUSY) status = warn_kept(e, "the disk is full. Free disk space");
    else if (!status && any_unused(e)) status = erase_without_readers(e, error);
    commit_lock_take(&e->commit_lock);
    change_uses(e, NAME_UNUSED, NAME_KEPT);
    commit_lock_release(&e->commit_lock);
    return status;
}
