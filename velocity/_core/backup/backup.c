/* backup.c: see backup.h. */
#include "backup/backup.h"

#include "backup/sessions.h"
#include "base/random.h"
#include "db/block.h"
#include "db/catalog.h"
#include "snapshot/retention.h"
#include "snapshot/view_read.h"
#include "value/name_define.h"
#include "write/cache_mode.h"

#include <unistd.h>

#define ID_RANDOM 8u                     /* random bytes in a backup id, before the session id */
#define PAUSE_PER_CHANGE_NS 10000        /* so that a few writes hardly slow a backup */
#define PAUSE_FACTOR_MAX 3               /* longest pause, relative to the preceding work */
#define PAUSE_POLL_NS 2000000            /* between two reads of the feed during a pause */

/* --- collections ------------------------------------------------------------------------------ */

/* The index of a collection in b->sources, or its insertion point. */
static size_t source_index(const vel_backup *b, uint32_t id) {
    size_t low = 0, high = b->source_count;
    while (low < high) {
        size_t middle = (low + high) / 2;
        if (b->sources[middle].c->id < id) low = middle + 1;
        else high = middle;
    }
    return low;
}

static int compare_ids(const void *a, const void *b) {
    uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;
    return (x > y) - (x < y);
}

/* Whether the base backup has a collection. A collection that it lacks may still be older than the
 * backup: a drop has no sequence number, and restoring a copy of the directory can undo it. */
static bool base_has(const vel_backup *b, uint32_t id) {
    const backup_base *base = b->base;
    return base && bsearch(&id, base->collections, base->collection_count, sizeof id, compare_ids);
}

/* Add a source, with a reference to its collection. Requires commit_lock. */
static vel_status source_add(vel_backup *b, vel_collection *c, uint64_t scanned) {
    engine_requires_lock(b->e);
    size_t at = source_index(b, c->id);
    if (array_reserve(b->sources, b->source_count, b->source_capacity, 1, 16)) return VEL_E_NOMEM;
    memmove(b->sources + at + 1, b->sources + at, (b->source_count - at) * sizeof *b->sources);
    collection_hold(c);
    b->sources[at] = (backup_source){.c = c, .scanned = scanned};
    b->change_count += c->change_count;
    b->source_count++;
    return VEL_OK;
}

/* Requires commit_lock. */
static vel_status copy_catalog(vel_backup *b) {
    engine_requires_lock(b->e);
    vel_engine *e = b->e;
    vel_status status = VEL_OK;
    vel_buffer *out = &b->catalog;
    out->size = b->out.end.documents = 0;
    for (uint32_t i = 0; i < e->alive_count && !status; i++) {
        const vel_collection *c = e->alive[i];
        bool is_copy = collection_is_copy(c);  /* a replica's snapshot must keep its id */
        if (collection_dropped(c) || (is_copy && !e->options.replica)) continue;
        backup_collection x = {(const uint8_t *)c->name, c->metadata, c->name_size,
                               c->metadata_size, collection_count(c), c->level};
        size_t at = out->size;
        if ((status = buffer_reserve(out, 8))) break;
        out->size += 8;
        status = backup_collection_write(&x, out);
        store_u32(out->data + at, (uint32_t)(out->size - at - 8));
        store_u32(out->data + at + 4, c->id);
        if (!is_copy) b->out.end.documents += x.documents;
    }
    return status;
}

/* In a stream, declare the new collections of b->catalog. */
static vel_status declare_collections(vel_backup *b) {
    const vel_buffer *catalog = &b->catalog;
    vel_status status = VEL_OK;
    if (!b->out.sink) return VEL_OK;
    for (size_t at = 0; at < catalog->size && !status; at += 8 + load_u32(catalog->data + at)) {
        const uint8_t *c = catalog->data + at;
        uint32_t id = load_u32(c + 4);
        if (id < b->undeclared) continue;
        b->undeclared = id + 1;
        status = backup_out_block(&b->out, BACKUP_COLLECTION, id, c + 8, load_u32(c));
    }
    return status;
}

/* Find or add the source for a change. *out is NULL if the collection was dropped. */
static vel_status source_find(vel_backup *b, uint32_t id, backup_source **out) {
    size_t at = source_index(b, id);
    vel_status status = VEL_OK;
    *out = NULL;
    if (at == b->source_count || b->sources[at].c->id != id) {
        commit_lock_take(&b->e->commit_lock);
        vel_collection *c = catalog_by_id(b->e, id);
        if (c && collection_dropped(c)) c = NULL;
        if (c) status = source_add(b, c, TABLE_TAGS);
        if (c && !status && b->out.sink && b->last == UINT64_MAX) status = copy_catalog(b);
        commit_lock_release(&b->e->commit_lock);
        if (c && !status) status = declare_collections(b);
        if (!c || status) return status;
    }
    *out = &b->sources[at];
    return VEL_OK;
}

/* Write the field names that a collection has gained since the last call: records may use them. */
static vel_status write_names(backup_out *o, uint32_t collection) {
    vel_backup *b = (vel_backup *)o;
    backup_source *s = &b->sources[source_index(b, collection)];
    vel_buffer names = {0};
    const vel_names *from = s->c->names;
    uint32_t restored = names_restored(from), count = names_extent(from);
    if (restored != s->restored) s->names = 0;  /* some were written as gaps */
    s->restored = restored;
    if (count == s->names) return VEL_OK;
    vel_status status =
        names_write_as(from, NAMES_FOR_FILE, s->names + 1, count - s->names, &names);
    if (!status) status = backup_out_block(o, BACKUP_NAMES, collection, names.data, names.size);
    buffer_free(&names);
    s->names = count;
    return status;
}

/* --- concurrent changes ----------------------------------------------------------------------- */

/* Whether the scan has yet to reach a document. It will then see this change, or a later one. */
static bool is_unscanned(const vel_backup *b, const backup_source *source, const uint8_t *record) {
    uint64_t tag = table_tag(engine_hash(b->e, record_id(record), record_id_size(record)));
    return tag > source->scanned && !source->is_repeated;
}

/* Copy changes from the feed into the backup, at least up to batch `seq`. */
static vel_status copy_changes(vel_backup *b, uint64_t seq) {
    vel_status status = VEL_OK;
    if (!b->feed_open) return VEL_OK;
    for (size_t count = 1; !status && count && atomic_get_relaxed(&b->changes.seq) < seq;) {
        status = changes_read(&b->changes, &b->items, &count, b->out.error);
        const uint8_t *at = b->items.data;
        for (size_t i = 0; i < count && !status; i++) {
            const change_item *item = (const void *)at;
            backup_source *source = NULL;
            if (item->seq > b->last) break;
            status = source_find(b, item->collection, &source);
            if (source && !status && !is_unscanned(b, source, at + sizeof *item))
                status = backup_out_record(&b->out, item->collection, at + sizeof *item);
            at += sizeof *item + vel_align8(item->size);
        }
    }
    return status;
}

/* --- all documents ---------------------------------------------------------------------------- */

typedef struct { vel_backup *b; uint32_t collection; uint64_t before; } scan_context;

static vel_status visit(void *context, const uint8_t *record, uint64_t header) {
    const scan_context *s = context;
    if ((header & BLOCK_ADDRESS) < s->before)
        return backup_out_unchanged(&s->b->out, s->collection, record);
    return backup_out_record(&s->b->out, s->collection, record);
}

/* Yield the CPU to writers, in proportion to their write rate, and keep reading the feed. The slice
 * started at `begun` and used `worked` ns of CPU time. Time that it spent waiting for the disk or a
 * client counts toward the pause. */
static vel_status throttle(vel_backup *b, int64_t begun, int64_t worked) {
    uint64_t changes = 0;
    for (size_t i = 0; i < b->source_count; i++) changes += collection_changes(b->sources[i].c);
    int64_t pause = (int64_t)(changes - b->change_count) * PAUSE_PER_CHANGE_NS;
    int64_t pause_max = PAUSE_FACTOR_MAX * worked;
    int64_t left, end = begun + worked + (pause < pause_max ? pause : pause_max);
    vel_status status = VEL_OK;
    b->change_count = changes;
    while (!status && (left = end - clock_monotonic_ns()) > PAUSE_POLL_NS / 10) {
        usleep((useconds_t)((left < PAUSE_POLL_NS ? left : PAUSE_POLL_NS) / 1000));
        status = copy_changes(b, atomic_get_acquire(&b->e->log.seq));
    }
    return status;
}

/* Write all documents of b->sources[at], or those of a view of it. Returns VEL_MISMATCH if the
 * view must be abandoned. */
static vel_status scan_source(vel_backup *b, size_t at, vel_view *view) {
    vel_walk walk = {.view = view};
    vel_collection *c = b->sources[at].c;
    scan_context to = {b, c->id, base_has(b, c->id) ? b->before : 0};
    vel_status status = VEL_OK;
    while (!status && !walk.done && !collection_dropped(c)) {
        int64_t begun = clock_monotonic_ns(), before = clock_thread_ns();
        status = walk_next(b->e, c, &walk, visit, &to, b->out.error);
        int64_t worked = clock_thread_ns() - before;
        b->sources[at].scanned = walk_reached(&walk);
        if (status == VEL_NOT_FOUND && collection_dropped(c)) status = VEL_OK;
        if (!status && view && retention_nears_limit(b->e)) status = VEL_MISMATCH;
        if (!status) status = copy_changes(b, atomic_get_acquire(&b->e->log.seq));
        if (!status && !walk.done) status = throttle(b, begun, worked);
        if (!status && atomic_get_relaxed(&b->e->closing)) status = VEL_E_CLOSED;
    }
    walk_close(&walk);
    return !status && view && collection_dropped(c) ? VEL_MISMATCH : status;
}

/* --- finishing -------------------------------------------------------------------------------- */

/* Fix the last batch of the backup, and copy the catalog. Requires commit_lock. */
static vel_status fix_end(vel_backup *b) {
    engine_requires_lock(b->e);
    vel_engine *e = b->e;
    b->last = e->log.seq;
    b->out.end.last_stamp = e->stamps.last;
    if (!e->options.read_only) b->out.end.address = log_end_address(&e->log);
    return copy_catalog(b);
}

static vel_status write_catalog(vel_backup *b, const vel_buffer *catalog) {
    vel_status status = VEL_OK;
    for (size_t at = 0; at < catalog->size && !status; at += 8 + load_u32(catalog->data + at)) {
        const uint8_t *c = catalog->data + at;
        status = backup_out_collection(&b->out, load_u32(c + 4), c + 8, load_u32(c));
    }
    return status;
}

/* Write everything up to the last batch. An engine that was already in the failed state does not
 * change and cannot be synced. */
static vel_status finish(vel_backup *b) {
    vel_engine *e = b->e;
    vel_status status = b->failed ? VEL_OK : engine_flush(e, b->out.error);
    if (!status) status = copy_changes(b, b->last);
    if (!status) status = backup_out_records(&b->out);
    if (!status) status = write_catalog(b, &b->catalog);
    if (status) return status;
    /* With sync_writes, a failed sync has rolled back the batches that are not durable. Otherwise
     * they are in the backup; if they are lost, the next session begins before this sequence
     * number. */
    uint64_t durable = atomic_get_acquire(&e->log.durable_seq);
    bool undone = e->options.sync_writes && durable < b->last;
    b->out.end.sequence = undone ? durable : b->last;
    if (undone || !e->directory) b->out.end.address = 0;
    return backup_out_end(&b->out);
}

/* --- the two ways to one state ---------------------------------------------------------------- */

static vel_status open_feed(vel_backup *b, uint64_t since, uint32_t position) {
    uint64_t floor, newest;
    vel_status status =
        changes_open_reclaiming(&b->changes, b->e, NULL, NULL, since, position, &floor, &newest);
    b->feed_open = !status;
    return status;
}

/* Make each collection a source. Those with scanned == 0 need a scan. Requires commit_lock. */
static vel_status add_sources(vel_backup *b) {
    engine_requires_lock(b->e);
    vel_engine *e = b->e;
    vel_status status = VEL_OK;
    for (uint32_t i = 0; i < e->alive_count && !status; i++) {
        vel_collection *c = e->alive[i];
        size_t at = source_index(b, c->id);
        bool in_feed = b->out.header.extent == BACKUP_CHANGES && base_has(b, c->id);
        if (!collection_dropped(c) && (at == b->source_count || b->sources[at].c != c))
            status = source_add(b, c, in_feed ? TABLE_TAGS : 0);
    }
    return status;
}

static vel_status write_with_feed(vel_backup *b) {
    vel_engine *e = b->e;
    b->last = UINT64_MAX;
    commit_lock_take(&e->commit_lock);
    vel_status status = add_sources(b);
    if (!status && b->out.sink) status = copy_catalog(b);
    commit_lock_release(&e->commit_lock);
    if (!status) status = declare_collections(b);
    size_t count = b->source_count;  /* collections created later are covered by the feed */
    if (!status) status = copy_changes(b, atomic_get_acquire(&e->log.seq));
    for (size_t i = 0; i < count && !status; i++)
        if (!b->sources[i].scanned) status = scan_source(b, i, NULL);
    commit_lock_take(&e->commit_lock);
    if (!status) status = fix_end(b);
    commit_lock_release(&e->commit_lock);
    return status ? status : declare_collections(b);
}

/* Prepare another scan of a view's collection: delete the documents that have changed since. */
static vel_status retract(vel_backup *b, vel_view *view) {
    backup_source *source = &b->sources[source_index(b, view->c->id)];
    if (!source->scanned) return VEL_OK;
    source->scanned = 0;
    source->is_repeated = true;
    view_tags changed;
    vel_status status = view_tags_open(&changed, view, 0, TABLE_TAGS, b->out.error);
    for (const vel_version *version; !status && (version = view_tags_take_next(&changed));) {
        uint8_t tombstone[RECORD_HEADER_MAX + ID_SIZE_MAX];
        int64_t stamp = view->snapshot->horizon.stamp;
        vel_record r = {.modified = stamp, .created = stamp, .version = 1,
                        .id = version_id(version).bytes, .id_size = version->id_size,
                        .flags = RECORD_TOMBSTONE};
        record_measure(&r);
        record_write(&r, tombstone);
        status = backup_out_record(&b->out, view->c->id, tombstone);
    }
    view_tags_close(&changed);
    return status;
}

/* If it abandons the snapshot, it opens the feed. */
static vel_status write_snapshot(vel_backup *b) {
    vel_engine *e = b->e;
    vel_snapshot *s = NULL;
    commit_lock_take(&e->commit_lock);
    vel_status status = add_sources(b);
    if (!status) status = fix_end(b);
    if (!status) status = snapshot_open_locked(e, SNAPSHOT_BRIEF, &s);
    commit_lock_release(&e->commit_lock);
    if (status) return status;
    status = declare_collections(b);
    vel_view *end = s->views + s->view_count;
    for (vel_view *v = s->views; v < end && !status; v++)
        if (v->name && v->documents) status = scan_source(b, source_index(b, v->c->id), v);
    if (status == VEL_MISMATCH) {
        status = open_feed(b, CHANGES_NOW, 0);
        for (vel_view *v = s->views; v < end && !status; v++)
            if (v->name) status = retract(b, v);
    }
    snapshot_free(s);
    return status == VEL_E_REVOKED ? VEL_NOT_FOUND : status;
}

/* --- entry points ----------------------------------------------------------------------------- */

/* Assign the backup's id, and determine whether b->base is part of this database's history. */
static vel_status identify(vel_backup *b, bool *continues, vel_error *error) {
    const vel_directory *directory = b->e->directory;
    uint64_t seq = atomic_get_acquire(&b->e->log.seq), session = SESSION_FIRST;
    vel_status status = random_bytes(b->out.header.id, ID_RANDOM, error);
    if (!status && directory) status = sessions_find(directory, seq, &session, error);
    store_u64(b->out.header.id + ID_RANDOM, session);
    *continues = b->base && b->base->sequence <= seq;
    if (status || !*continues || !directory) return status;
    session_position base = {load_u64(b->base->id + ID_RANDOM), b->base->sequence,
                             b->base->address};
    if ((base.id & SESSION_MARK) != SESSION_MARK) base.id = SESSION_FIRST;
    return sessions_contain(directory, &base, continues, error);
}

/* Choose the extent of an incremental backup, and open the feed, unless it must be a full one. */
static vel_status choose_extent(vel_backup *b) {
    vel_engine *e = b->e;
    backup_header *h = &b->out.header;
    vel_status status = open_feed(b, b->base->sequence, UINT32_MAX);
    if (!status) {
        h->extent = BACKUP_CHANGES;
        h->since = b->base->sequence;
    }
    if (status != VEL_NOT_FOUND) return status;
    if (!b->base->address || !e->directory || e->options.read_only) return VEL_OK;
    h->extent = BACKUP_DIFFERENCE;
    b->before = b->base->address;
    return open_feed(b, CHANGES_NOW, 0);
}

vel_status backup_open(vel_backup *b, vel_engine *e, const backup_base *base, vel_error *error) {
    bool continues;
    *b = (vel_backup){.e = e, .base = base};
    atomic_add_relaxed(&e->backups, 1);
    b->failed = atomic_get_acquire(&e->log.failed);
    backup_header *h = &b->out.header;
    memcpy(h->database, e->uuid, sizeof h->database);
    if (base) memcpy(h->before, base->id, sizeof h->before);
    h->made = clock_wall_ns();
    vel_status status = engine_enter(e);
    if (status) return status;
    status = identify(b, &continues, error);
    h->extent = BACKUP_FULL;
    if (!status && continues) status = choose_extent(b);
    engine_leave(e);
    return status;
}

static vel_status write_all(vel_backup *b, bool opens_feed, void *context, vel_error *error) {
    vel_engine *e = b->e;
    backup_out *o = &b->out;
    o->context = context;
    o->error = error;
    o->before = write_names;
    vel_status status = engine_enter(e);
    if (status) return status;
    status = backup_out_begin(o);
    if (!status && opens_feed) status = open_feed(b, CHANGES_NOW, 0);
    if (!status && !b->feed_open) status = write_snapshot(b);
    if (!status && b->feed_open) status = write_with_feed(b);
    if (!status) status = finish(b);
    engine_leave(e);
    return status;
}

vel_status backup_write(vel_backup *b, int fd, const char *path, backup_progress progress,
                        void *context, vel_error *error) {
    b->out.fd = fd;
    b->out.path = path;
    b->out.progress = progress;
    return write_all(b, false, context, error);
}

vel_status backup_stream(vel_backup *b, bool follows_feed, backup_sink sink, void *context,
                         vel_error *error) {
    b->out.sink = sink;
    return write_all(b, follows_feed, context, error);
}

void backup_close(vel_backup *b) {
    if (b->feed_open) changes_close(&b->changes);
    buffer_free(&b->items);
    buffer_free(&b->catalog);
    backup_out_close(&b->out);
    for (size_t i = 0; i < b->source_count; i++) collection_release(b->sources[i].c);
    free(b->sources);
    if (b->e) __atomic_fetch_sub(&b->e->backups, 1, __ATOMIC_RELEASE);
    *b = (vel_backup){0};
}
