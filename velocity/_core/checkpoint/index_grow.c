/* index_grow.c: fills a new index concurrently with writers. See index_build.h.
 *
 * The build lists the documents in tag order. If all are in memory, it indexes a few each time it
 * holds commit_lock. Otherwise it is a log-order scan (scan/log_order_scan.h): it marks them as
 * pending (index/index_pending.h), reads them and computes their keys without the lock, and then
 * indexes those that are still marked.
 *
 * Writers maintain the index for the tags that are listed. Every insert or delete is therefore
 * known to take effect, and the tree can be evicted like any other. Its entries then go straight to
 * the write buffer, which the checkpointer sorts into runs. */
#include "base/pace.h"
#include "base/step_work.h"
#include "checkpoint/bulk_load.h"
#include "checkpoint/checkpoint.h"
#include "checkpoint/index_build.h"
#include "db/wake.h"
#include "db/work.h"
#include "index/index_list.h"
#include "index/index_pending.h"
#include "keydir/evict.h"
#include "keydir/read.h"
#include "scan/log_order_scan.h"

#include <unistd.h>

/* Documents per step, without writers. */
#define STEP_DOCUMENTS 128u           /* indexed from memory */
#define STEP_MARKS 4096u              /* marked */
#define STEP_PENDING 1024u            /* indexed from their staged keys */
#define STEP_BYTES ((size_t)8 << 20)  /* of records and entries; ends a step early */
#define ENTRY_BYTES 128u              /* of a record that cost as much as an entry */
#define MARKS_PER_DOCUMENT 32u        /* marks that cost as much as indexing a document */
#define PREFETCH_AHEAD 8u             /* prefetch distance */
#define FLUSH_POLL_US 1000
#define FLUSH_POLLS 250u              /* before the build flushes the write buffer itself */

struct index_grower {
    vel_engine *e;
    vel_index *ix;
    index_pending pending;
    vel_pace pace;
    vel_buffer listed;
    vel_buffer addresses;
    read_sizes sizes;
    vel_buffer staged;        /* staged_document */
    index_keys keys;
    bulk_load entries;
    size_t step_bytes;        /* size of the records and entries of this step */
    uint32_t flush_polls;     /* since the write buffer last had space */
    bool begun, all_listed;
    size_t staged_at;         /* the staged documents before it are indexed */
    uint64_t documents, bytes;  /* the work that is done */
    vel_error *error;
};
typedef index_grower grower;

/* A pending document that was read. It is followed by its index_key_spans and their bytes. */
typedef struct {
    uint64_t header, hash;
    size_t size;              /* of all three parts, aligned */
    uint32_t count, lists;    /* as in index_keys */
    bool unindexable;         /* an error only if the document is not replaced in time */
} staged_document;

/* --- steps ------------------------------------------------------------------------------------ */

/* Blind writes to an unloaded range require keyspaces.read (db/keyspaces.h). */
static vel_status allow_changes(grower *g) {
    btree_unloaded unloaded = {0};
    vel_status status = VEL_OK;
    while (!status && g->ix->tree.unloaded_count && !g->e->keyspaces.read)
        status = keyspaces_fault_in_some(g->e, &g->ix->tree, &g->ix->latch, &unloaded, g->error);
    return status == VEL_BUSY ? VEL_OK : status;  /* a rebuild leaves the tree resident */
}

/* Take commit_lock, even after a failure. */
static vel_status begin_step(grower *g) {
    commit_lock_take(&g->e->commit_lock);
    g->step_bytes = 0;
    vel_status status = index_build_status(g->e, g->ix);
    return status ? status : allow_changes(g);
}

/* Let the checkpointer flush a full write buffer: a writer would do so under commit_lock. With
 * `completely`, also wait for its runs, because listing would sort the buffer under that lock. */
static void await_flush(grower *g, bool completely) {
    vel_engine *e = g->e;
    const vel_keyspaces *s = &e->keyspaces;
    if (checkpoint_buffer_full(e)) background_wake_checkpointer(e);
    for (; engine_evicts(e); g->flush_polls++) {
        bool flushing = completely && atomic_get_acquire(&s->storing_manifest);
        if (!flushing && !keyspaces_should_flush(s)) break;
        if (g->flush_polls == FLUSH_POLLS || atomic_get_relaxed(&e->closing)) return;
        usleep(FLUSH_POLL_US);
    }
    g->flush_polls = 0;
}

/* Release commit_lock. After a failure the entries are incomplete, so no writer may see them. */
static vel_status end_step(grower *g, vel_status status) {
    vel_engine *e = g->e;
    if (status) index_remove(e, g->ix);
    checkpoint_relieve_stall(e);
    evict_if_needed(e);
    commit_lock_release(&e->commit_lock);
    if (status) return status;
    await_flush(g, false);
    if (atomic_get_relaxed(&e->has_cold) || commit_lock_is_wanted(&e->commit_lock))
        background_yield();
    return index_build_limits(e);
}

static vel_status find_keys(grower *g, const uint8_t *record, uint64_t *hash) {
    vel_record r;
    record_read(record, &r);
    *hash = engine_hash(g->e, r.id, r.id_size);
    vel_status status = index_keys_of(g->ix, r.body, r.body_size, &g->keys, g->error);
    g->documents++;
    g->bytes += r.body_size + (status ? 0 : g->keys.count * ENTRY_BYTES);
    return status ? index_name_document(status, record, g->error) : VEL_OK;
}

/* --- listing ---------------------------------------------------------------------------------- */

static vel_status mark_listed(grower *g, size_t count) {
    vel_status status = buffer_reserve(&g->listed, g->listed.size);
    radix_item *items = (radix_item *)(void *)g->listed.data;
    g->documents += count / MARKS_PER_DOCUMENT;
    if (!status && count) radix_sort(items, items + count, count);
    for (size_t i = 0; i < count && !status; i++) {
        uint64_t header = items[i].value;
        if (!(header & BLOCK_COLD)) header = block_header(slab_at(&g->e->slab, header));
        status = integer_set_add(&g->pending.marks->addresses, header & BLOCK_ADDRESS);
        if (!status && i && items[i].key == items[i - 1].key)
            status = index_pending_share(&g->pending, items[i].key);
    }
    return status;
}

static vel_status add_listed(grower *g, size_t count) {
    const radix_item *items = (const radix_item *)(const void *)g->listed.data;
    const vel_slab *slab = &g->e->slab;
    vel_status status = VEL_OK;
    for (size_t i = 0; i < count && !status; i++) {
        if (i + PREFETCH_AHEAD < count)
            __builtin_prefetch(slab_at(slab, items[i + PREFETCH_AHEAD].value));
        const uint8_t *record = block_record(g->e, slab_at(slab, items[i].value));
        uint64_t hash;
        g->step_bytes += record_size(record);
        status = find_keys(g, record, &hash);
        if (!status) status = bulk_load_add(&g->entries, g->ix, &g->keys, hash);
    }
    work_examine(count);
    g->step_bytes += bulk_load_size(&g->entries);
    return status ? status : bulk_load_insert(&g->entries, g->ix);
}

/* Extend the index to the next tags. */
static vel_status list_some(grower *g) {
    vel_index *ix = g->ix;
    vel_status status = begin_step(g);
    bool marks = atomic_get_acquire(&g->e->has_cold);
    uint64_t at_once = marks ? STEP_MARKS : STEP_DOCUMENTS;
    uint64_t left = at_once + pace_catch_up(&g->pace, ix->collection->documents, PACE_GAIN);
    while (!status && !g->all_listed && left >= at_once && g->step_bytes < STEP_BYTES) {
        uint64_t tag = ix->covered;
        status =
            log_scan_list(g->e, ix->collection, &tag, TABLE_TAGS, at_once, &g->listed, g->error);
        size_t count = g->listed.size / sizeof(radix_item);
        if (!status) status = marks ? mark_listed(g, count) : add_listed(g, count);
        ix->covered = tag;
        g->all_listed = tag == TABLE_TAGS;
        left -= at_once;
    }
    g->pace.backlog += left;
    if (g->all_listed) g->pace = (vel_pace){0};
    return end_step(g, status);
}

/* --- pending documents ------------------------------------------------------------------------ */

/* A logged_visit callback. */
static vel_status stage(void *context, const uint8_t *record, uint64_t header) {
    grower *g = context;
    const index_keys *k = &g->keys;
    staged_document d = {.header = header};
    vel_status status = find_keys(g, record, &d.hash);
    if ((d.unindexable = status == VEL_E_UNINDEXABLE)) g->keys.count = 0;
    else if (status) return status;
    size_t spans = k->count * sizeof(index_key_span), bytes = k->count ? k->bytes.size : 0;
    d.size = vel_align8(sizeof d + spans + bytes);
    d.count = (uint32_t)k->count;
    d.lists = k->lists;
    if ((status = buffer_reserve(&g->staged, d.size))) return status;
    uint8_t *to = g->staged.data + g->staged.size;
    memcpy(to, &d, sizeof d);
    if (k->count) memcpy(to + sizeof d, k->spans.data, spans);
    if (k->count) memcpy(to + sizeof d + spans, k->bytes.data, bytes);
    g->staged.size += d.size;
    return VEL_OK;
}

/* Read the next pending documents, and compute their keys. None is staged if none is left. */
static vel_status stage_some(grower *g) {
    vel_engine *e = g->e;
    commit_lock_take(&e->commit_lock);
    vel_status status = index_build_status(e, g->ix);
    if (!status) status = log_scan_select(&g->pending.marks->addresses, &g->sizes, &g->addresses);
    epoch_slot *pin = epoch_pin_take();
    commit_lock_release(&e->commit_lock);
    g->staged.size = g->staged_at = 0;
    if (!status)
        status = log_scan_read(e, g->ix->collection, &g->addresses, &g->sizes, stage, g, g->error);
    epoch_pin_give(pin);
    return status;
}

/* Load the ranges of a document's entries, so that inserting one that exists changes nothing. */
static vel_status fault_in_entries(grower *g, const index_keys *keys, uint64_t hash) {
    vel_status status = bulk_load_insert(&g->entries, g->ix);
    for (size_t i = 0; i < keys->count && !status; i++) {
        const index_key_span *span = &index_keys_spans(keys)[i];
        status = index_fault_in(g->e, g->ix, keys->bytes.data + span->at, span->size, hash, false,
                                g->error);
    }
    return status == VEL_BUSY ? VEL_OK : status;  /* a rebuild leaves the tree resident */
}

/* Report why a document cannot be indexed. */
static vel_status reject(grower *g, uint64_t header) {
    vel_buffer cold = {0};
    uint64_t hash;
    size_t at;
    vel_status status = engine_read_address(g->e, header, &cold, &at, g->error);
    if (!status) status = find_keys(g, cold.data + at, &hash);
    buffer_free(&cold);
    return status;
}

/* Index a document, unless it was written after it was read. */
static vel_status add_staged(grower *g, staged_document *d) {
    if (!index_is_pending(g->ix, d->header)) return VEL_OK;
    if (d->unindexable) return reject(g, d->header);
    index_keys keys;
    keys.count = d->count;
    keys.lists = d->lists;
    keys.spans.data = (uint8_t *)(d + 1);
    keys.bytes.data = keys.spans.data + d->count * sizeof(index_key_span);
    vel_status status = index_pending_admit(&g->pending, d->hash);
    if (status == VEL_MISMATCH) status = fault_in_entries(g, &keys, d->hash);
    if (status) return status;
    integer_set_remove(&g->pending.marks->addresses, d->header & BLOCK_ADDRESS);
    return bulk_load_add(&g->entries, g->ix, &keys, d->hash);
}

/* Index the next staged documents. */
static vel_status add_some(grower *g) {
    size_t *at = &g->staged_at;
    vel_status status = begin_step(g);
    uint64_t count =
        STEP_PENDING + pace_catch_up(&g->pace, collection_changes(g->ix->collection), PACE_GAIN);
    for (; count && !status && *at < g->staged.size && bulk_load_size(&g->entries) < STEP_BYTES;
         count--) {
        staged_document *d = (staged_document *)(void *)(g->staged.data + *at);
        status = add_staged(g, d);
        *at += d->size;
    }
    if (!status) status = bulk_load_insert(&g->entries, g->ix);
    return end_step(g, status);
}

/* --- the build -------------------------------------------------------------------------------- */

index_grower *index_grower_open(vel_engine *e, vel_index *ix) {
    grower *g = calloc(1, sizeof *g);
    if (!g || !(g->pending.marks = marks_open(e, ix->collection, false))) {
        free(g);
        return NULL;
    }
    g->e = e;
    g->ix = ix;
    ix->pending = &g->pending;
    index_keys_open(&g->keys);
    return g;
}

vel_status index_grow(index_grower *g, uint64_t *work, vel_error *error) {
    uint64_t before = step_work(g->documents, g->bytes);
    vel_status status;
    g->error = error;
    if (!g->begun) await_flush(g, true);
    g->begun = true;
    if (!g->all_listed) status = list_some(g);
    else if (g->staged_at < g->staged.size) status = add_some(g);
    else if (!(status = stage_some(g)) && !g->staged.size) status = VEL_END;
    *work += step_work(g->documents, g->bytes) - before;
    return status;
}

void index_grower_close(index_grower *g) {
    g->ix->pending = NULL;
    marks_close(g->pending.marks, true);
    index_conflict_free(g->pending.rejection.conflict);
    integer_set_free(&g->pending.shared_tags);
    integer_set_free(&g->pending.hashes);
    buffer_free(&g->listed);
    buffer_free(&g->addresses);
    buffer_free(&g->staged);
    index_keys_free(&g->keys);
    bulk_load_free(&g->entries);
    free(g);
}
