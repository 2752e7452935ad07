/* resync.c: see resync.h. */
#include "follow/resync.h"

#include "base/radix.h"
#include "checkpoint/index_build.h"
#include "db/catalog.h"
#include "db/publication.h"
#include "db/wake.h"
#include "db/watchers.h"
#include "follow/collections.h"
#include "follow/transition.h"
#include "keydir/partition.h"
#include "keydir/read.h"
#include "log/retired.h"
#include "platform/files.h"
#include "replay/replay.h"
#include "value/name_define.h"

#include <unistd.h>

typedef struct {
    vel_follower *f;
    vel_engine *e, *fresh;
    vel_segment **after;      /* e's new segments, in the fresh engine's order */
    bool *is_new;             /* whether each was not in e's list */
    vel_segment **before;     /* e's old list; segments that stay are set to NULL */
    uint32_t before_count;
    uint64_t end;             /* above the log addresses of all of e's documents */
    vel_buffer operation;     /* being applied */
    vel_error *error;
} resync_state;

/* --- segments --------------------------------------------------------------------------------- */

/* Copy a segment of the fresh engine for the log in use. The file descriptor is duplicated, because
 * the file may already be unlinked. */
static vel_status copy_segment(vel_log *log, vel_segment *from, vel_segment **out,
                               vel_error *error) {
    vel_segment *s = malloc(sizeof *s);
    if (!s) return VEL_E_NOMEM;
    vel_status status = segment_hold(from, error);
    if (status) {
        free(s);
        return status;
    }
    *s = *from;
    s->compressed = NULL;
    s->files = NULL;
    s->bitmap = live_bitmap_hold(from->bitmap);
    s->live_bytes = s->live_count = 0;
    s->fd = file_duplicate(from->fd);
    segment_opened(s);
    segment_name(s->path, sizeof s->path, log->directory, s->id, "seg");
    if (s->fd < 0)
        status = file_fail(error, errno, s->path, "reopen the file");
    else if (from->compressed)
        status =
            compressed_open(s->fd, s->path, s->allocated, s->kind, s->salt, &s->compressed, error);
    segment_release(from);
    if (status) {
        segment_free(s);
        return status;
    }
    segment_share(s, &log->files);
    *out = s;
    return VEL_OK;
}

static vel_segment *find_before(resync_state *x, const vel_segment *s) {
    for (uint32_t i = 0; i < x->before_count; i++) {
        vel_segment *old = x->before[i];
        if (!old || old->id != s->id || old->salt != s->salt) continue;
        x->before[i] = NULL;
        return old;
    }
    return NULL;
}

/* Fill x->after with e's counterpart of each segment of the fresh engine. Requires commit_lock. */
static vel_status copy_segments(resync_state *x) {
    engine_requires_lock(x->e);
    vel_log *log = &x->e->log;
    const vel_log *from = &x->fresh->log;
    vel_status status = VEL_OK;
    x->before = malloc((log->count + 1) * sizeof *x->before);
    x->after = calloc(from->count + (size_t)1, sizeof *x->after);
    x->is_new = calloc(from->count + (size_t)1, sizeof *x->is_new);
    if (!x->before || !x->after || !x->is_new) return VEL_E_NOMEM;
    x->before_count = log->count;
    if (log->count) memcpy(x->before, log->list, log->count * sizeof *x->before);
    for (uint32_t i = 0; i < from->count && !status; i++) {
        x->after[i] = find_before(x, from->list[i]);
        x->is_new[i] = !x->after[i];
        if (x->is_new[i]) status = copy_segment(log, from->list[i], &x->after[i], x->error);
    }
    return status;
}

/* Install a segment map for the time in which documents change: old addresses resolve to the old
 * segments, and new addresses, which are above all old ones, to the new. Requires commit_lock. */
static vel_status map_old_and_new(resync_state *x) {
    engine_requires_lock(x->e);
    vel_log *log = &x->e->log;
    uint32_t count = 0, after_count = x->fresh->log.count;
    uint64_t end = x->end;
    log_item *items = malloc((log->count + (size_t)after_count + 1) * sizeof *items);
    if (!items) return VEL_E_NOMEM;
    for (; count < log->count; count++)
        items[count] = (log_item){log->list[count]->first, log->list[count]};
    for (uint32_t i = 0; i < after_count; i++) {
        vel_segment *s = x->after[i];
        if (!x->is_new[i] || (i + 1 < after_count && x->after[i + 1]->first <= end)) continue;
        items[count++] = (log_item){s->first > end ? s->first : end, s};
    }
    vel_status status = log_map_items(log, items, count);
    free(items);
    return status;
}

/* Make the fresh engine's segment list the only one. Requires commit_lock, and an epoch_wait since
 * the documents changed. */
static vel_status install_segments(resync_state *x) {
    engine_requires_lock(x->e);
    const vel_log *from = &x->fresh->log;
    for (uint32_t i = 0; i < from->count; i++) {
        const vel_segment *s = from->list[i];
        vel_segment *own = x->after[i];
        own->tail = own->synced = own->allocated = s->tail;
        own->last_seq = s->last_seq;
        own->put_bytes = s->put_bytes;
        own->live_bytes = s->live_bytes;
        own->live_count = s->live_count;
        own->tombstone_bytes = s->tombstone_bytes;
        own->max_stamp = s->max_stamp;
        live_bitmap_assign(&own->bitmap, s->bitmap);
    }
    return log_set_segments(&x->e->log, x->after, from->count);
}

/* After a failure, the documents that were already added remain, so their segments must stay open
 * until the log is closed. Requires commit_lock. */
static void keep_segments(resync_state *x) {
    engine_requires_lock(x->e);
    vel_log *log = &x->e->log;
    for (uint32_t i = 0; x->is_new && i < x->fresh->log.count; i++) {
        if (!x->is_new[i] || !x->after[i]) continue;
        x->after[i]->next_obsolete = log->obsolete;
        log->obsolete = x->after[i];
    }
}

/* Retire the segments that are no longer in the log. */
static void retire_segments(resync_state *x) {
    commit_lock_take(&x->e->commit_lock);
    vel_log_map *maps = log_take_old_maps(&x->e->log);
    commit_lock_release(&x->e->commit_lock);
    epoch_wait();
    log_maps_free(maps);
    for (uint32_t i = 0; i < x->before_count; i++)
        if (x->before[i]) log_retire(&x->e->log, &x->e->commit_lock, x->before[i]);
}

/* --- documents -------------------------------------------------------------------------------- */

/* List the log addresses of all documents in ascending order, each with its block header. */
static vel_status list_addresses(vel_engine *e, vel_collection *c, vel_buffer *out) {
    uint64_t slots[TABLE_WALK_MIN], cursor = 0;
    bool done = false;
    vel_status status = partitions_fault_in_all(e, c, NULL);
    size_t count = c->table.used;
    if (!status) status = buffer_reserve(out, count * sizeof(radix_item));
    while (!status && !done) {
        size_t n = table_walk(&c->table, &cursor, slots, TABLE_WALK_MIN, &done);
        for (size_t i = 0; i < n; i++) {
            uint64_t header = block_header(slab_at(&e->slab, table_slot_ref(slots[i])));
            radix_item item = {header & BLOCK_ADDRESS, header | BLOCK_COLD};
            memcpy(out->data + out->size, &item, sizeof item);
            out->size += sizeof item;
        }
    }
    radix_item *spare = status || !count ? NULL : malloc(count * sizeof *spare);
    if (spare) radix_sort((radix_item *)(void *)out->data, spare, count);
    else if (count && !status) status = VEL_E_NOMEM;
    free(spare);
    return status;
}

/* Remove from both sorted lists the items that they have in common. */
static void keep_differences(vel_buffer *a, vel_buffer *b) {
    radix_item *x = (radix_item *)(void *)a->data, *y = (radix_item *)(void *)b->data;
    size_t x_count = a->size / sizeof *x, y_count = b->size / sizeof *y, i = 0, j = 0;
    a->size = b->size = 0;
    while (i < x_count || j < y_count) {
        bool first = j == y_count || (i < x_count && x[i].key < y[j].key);
        if (!first && i < x_count && x[i].key == y[j].key) {
            i++;
            j++;
        } else if (first) {
            x[a->size / sizeof *x] = x[i++];
            a->size += sizeof *x;
        } else {
            y[b->size / sizeof *y] = y[j++];
            b->size += sizeof *y;
        }
    }
}

/* Read the put that a block header of engine `of` points to. */
static vel_status load_put(resync_state *x, vel_engine *of, uint64_t header, segment_op *op) {
    size_t at;
    x->operation.size = 0;
    vel_status status = engine_read_address(of, header, &x->operation, &at, x->error);
    if (!status) op_view(x->operation.data + at - OP_HEADER_SIZE, op);
    return status;
}

static vel_status apply(resync_state *x, uint64_t address, const segment_op *op) {
    vel_status status;
    while ((status = replay_operation(x->e, address, op, x->error)) == VEL_E_UNINDEXABLE)
        collections_drop_indexes(x->f, op->collection);
    return status;
}

static vel_status put_document(resync_state *x, uint64_t header) {
    segment_op op;
    vel_status status = load_put(x, x->fresh, header, &op);
    return status ? status : apply(x, header & BLOCK_ADDRESS, &op);
}

/* Remove a document, unless a newer version has replaced it. */
static vel_status remove_document(resync_state *x, const vel_collection *c, uint64_t header) {
    segment_op op;
    vel_status status = load_put(x, x->e, header, &op);
    if (status) return status;
    uint64_t hash = engine_hash(x->e, record_id(op.payload), record_id_size(op.payload));
    if (!engine_find_address(x->e, c, hash, header & BLOCK_ADDRESS)) return VEL_OK;
    op.kind = OP_DELETE;
    return apply(x, 0, &op);
}

/* The changes to one collection: radix_items of the records to remove and to add. */
typedef struct {
    vel_collection *c;
    vel_buffer removed, added;
} difference;

/* Requires commit_lock. */
static vel_status find_difference(resync_state *x, vel_collection *c, difference *d) {
    engine_requires_lock(x->e);
    vel_collection *with = catalog_by_id(x->fresh, c->id);
    d->c = c;
    vel_status status = list_addresses(x->e, c, &d->removed);
    size_t count = d->removed.size / sizeof(radix_item);
    const radix_item *addresses = (const radix_item *)(const void *)d->removed.data;
    if (count && addresses[count - 1].key >= x->end) x->end = addresses[count - 1].key + 1;
    if (!status && with) status = list_addresses(x->fresh, with, &d->added);
    if (!status) keep_differences(&d->removed, &d->added);
    return status;
}

/* Requires commit_lock. */
static vel_status apply_difference(resync_state *x, const difference *d) {
    engine_requires_lock(x->e);
    const radix_item *items = (const radix_item *)(const void *)d->added.data;
    vel_status status = VEL_OK;
    for (size_t i = 0; !status && i < d->added.size / sizeof *items; i++)
        status = put_document(x, items[i].value);
    items = (const radix_item *)(const void *)d->removed.data;
    for (size_t i = 0; !status && i < d->removed.size / sizeof *items; i++)
        status = remove_document(x, d->c, items[i].value);
    return status;
}

/* Requires commit_lock. */
static vel_status change_documents(resync_state *x) {
    engine_requires_lock(x->e);
    vel_engine *e = x->e;
    difference *all = calloc(e->alive_count + (size_t)1, sizeof *all);
    vel_status status = all ? VEL_OK : VEL_E_NOMEM;
    for (uint32_t i = 0; i < e->alive_count && !status; i++)
        status = find_difference(x, e->alive[i], &all[i]);
    if (!status) status = map_old_and_new(x);
    publication_begin_all(e);
    for (uint32_t i = 0; i < e->alive_count && !status; i++) status = apply_difference(x, &all[i]);
    publication_end(e, true);
    for (uint32_t i = 0; all && i < e->alive_count; i++) {
        buffer_free(&all[i].removed);
        buffer_free(&all[i].added);
    }
    free(all);
    return status;
}

/* --- the resync ------------------------------------------------------------------------------- */

/* Copy the fresh engine's collections, with all their field names. Requires commit_lock. */
static vel_status copy_collections(resync_state *x, vel_buffer *dropped) {
    engine_requires_lock(x->e);
    vel_engine *fresh = x->fresh;
    vel_manifest m = {.next_collection_id = fresh->next_collection_id};
    vel_status status = VEL_OK;
    m.collections = calloc(fresh->alive_count + 1, sizeof *m.collections);
    if (!m.collections) return VEL_E_NOMEM;
    for (uint32_t i = 0; i < fresh->alive_count && !status; i++) {
        const vel_collection *c = fresh->alive[i];
        vel_buffer names = {0};
        status = names_write(c->names, 1, names_extent(c->names), &names);
        m.collections[m.collection_count++] = (manifest_collection){
            .id = c->id, .level = c->level, .name = (uint8_t *)c->name, .name_size = c->name_size,
            .names = names.data, .names_size = (uint32_t)names.size, .metadata = c->metadata,
            .metadata_size = c->metadata_size};
    }
    if (!status) status = collections_follow(x->f, &m, dropped, x->error);
    for (uint32_t i = 0; i < m.collection_count; i++) free(m.collections[i].names);
    free(m.collections);
    return status;
}

static vel_status change_all(resync_state *x) {
    vel_engine *e = x->e;
    vel_buffer dropped = {0};
    commit_lock_take(&x->fresh->commit_lock);
    commit_lock_take(&e->commit_lock);
    vel_status status = copy_collections(x, &dropped);
    if (!status) status = copy_segments(x);
    if (!status) status = change_documents(x);
    commit_lock_release(&e->commit_lock);
    collections_clear(e, &dropped);  /* while their segments are in the log */
    if (!status) epoch_wait();
    commit_lock_take(&e->commit_lock);
    for (uint32_t i = 0; i < e->alive_count && !status; i++)  /* the missed frames are unknown */
        watchers_note(e, e->alive[i], x->fresh->log.seq);
    if (!status && !(status = install_segments(x))) {
        atomic_set_release(&e->log.seq, x->fresh->log.seq);
        atomic_set_release(&e->log.durable_seq, x->fresh->log.seq);
        e->stamps.last = x->fresh->stamps.last;
    }
    if (status) keep_segments(x);
    epoch_collect(&e->limbo, &e->slab);
    commit_lock_release(&e->commit_lock);
    commit_lock_release(&x->fresh->commit_lock);
    if (!status) retire_segments(x);
    changes_wake(e);
    return status;
}

/* Open the directory a second time, in a consistent state. */
static vel_status open_fresh(const vel_follower *f, vel_follower **out, uint64_t *target,
                             vel_error *error) {
    char path[PLATFORM_PATH_MAX];
    vel_options options = f->e->options;
    if (!platform_directory_path(f->e->directory->fd, path)) options.data_dir = path;
    options.keeps_tables = true;
    vel_status status = follow_open(&options, out, error);
    if (status) return status;
    vel_engine *e = (*out)->e;
    /* Creating the (empty) set of indexes completes the open. */
    for (uint32_t i = 0; i < e->alive_count && !status; i++)
        status = index_create_all(e, e->alive[i], NULL, 0, error);
    if (!status) status = transition(*out, target, error);
    if (!status && !(*out)->manifest.next_address)
        status = vel_fail(error, VEL_E_INVALID, 0, f->e->directory->path, 0,
                          "the database is open in an older version of VelocityDB, whose writes "
                          "this process cannot follow. Reopen it to continue reading");
    if (status) follower_discard(*out);
    return status;
}

vel_status resync(vel_follower *f, uint64_t *target, vel_error *error) {
    vel_follower *fresh;
    vel_status status = open_fresh(f, &fresh, target, error);
    if (status) return status > 0 ? VEL_BUSY : status;
    resync_state x = {.f = f, .e = f->e, .fresh = fresh->e, .error = error};
    if (f->current) x.end = log_address(f->current, f->current->tail);
    status = change_all(&x);
    if (!status) {
        follower_begin(f);
        follower_take_manifest(f, &fresh->manifest_file, &fresh->manifest);
        f->torn_seq = fresh->torn_seq;
    }
    follower_discard(fresh);
    buffer_free(&x.operation);
    free(x.after);
    free(x.is_new);
    free(x.before);
    return status;
}
