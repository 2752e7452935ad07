/* keyspaces.c: see keyspaces.h. */
#include "db/keyspaces.h"

#include "db/engine.h"
#include "db/wake.h"

#define REBUILDS_MAX 3u  /* in a row, with less than REBUILD_PAUSE between two */
#define REBUILD_PAUSE ((int64_t)60000000000)  /* ns */
#define RANGE_KEYS 256u         /* keys faulted in at a time */
#define RANGE_KEYS_FEW 32u      /* the same, where a scan of a large tree begins */
#define KEY_BYTES 32u           /* approximate size of a key in a tree */
#define RANGE_KEYS_BACKGROUND 2048u  /* the same, for background loading */

void keyspaces_begin(vel_keyspaces *s) {
    memset(s, 0, sizeof *s);
    pthread_mutex_init(&s->lock, NULL);
    pthread_mutex_init(&s->table_lock, NULL);
    for (uint32_t group = 0; group < RUN_GROUPS; group++) runs_begin(&s->runs[group], group);
    s->next_run = 1;
    s->expiries = 1;
    s->next = 2;
    s->buffer_limit = s->evict_at = UINT64_MAX;
}

void keyspaces_close(vel_keyspaces *s) {
    buffer_free(&s->manifest.data);
    write_buffer_free(&s->write_buffer);
    memtable_free(s->memtable);
    s->memtable = NULL;
    for (uint32_t i = 0; i < IMMUTABLE_MAX; i++) immutable_buffer_free(&s->immutable[i]);
    keyspaces_close_readers(s);
    free(s->pages);
    for (uint32_t group = 0; group < RUN_GROUPS; group++) runs_close(&s->runs[group]);
    pthread_mutex_destroy(&s->lock);
    pthread_mutex_destroy(&s->table_lock);
}

void keyspaces_close_readers(vel_keyspaces *s) {
    for (uint32_t group = 0; group < RUN_GROUPS; group++) merge_iter_close(&s->readers[group]);
}

void immutable_buffer_free(immutable_buffer *t) {
    write_buffer_free(&t->write_buffer);
    memtable_free(t->memtable);
    t->memtable = NULL;
}

uint64_t keyspaces_memtable_memory(const vel_keyspaces *s) {
    uint64_t memory = memtable_memory(s->memtable);
    for (uint32_t i = 0; i < IMMUTABLE_MAX; i++)
        memory += memtable_memory(s->immutable[i].memtable);
    return memory;
}

bool keyspaces_is_recording(const vel_engine *e) {
    return e->directory && (!e->options.keeps_tables || e->keyspaces.tail);
}

void keyspaces_add(vel_engine *e, vel_btree *t) {
    if (!keyspaces_is_recording(e)) return;
    engine_requires_lock(e);
    atomic_set_relaxed(&t->keyspace, e->keyspaces.next++);
    t->write_buffer = &e->keyspaces.write_buffer;
}

void keyspaces_add_keydir(vel_engine *e, vel_collection *c) {
    engine_requires_lock(e);
    c->records_keydir = keyspaces_is_recording(e);
    if (c->records_keydir) c->keydir = KEYSPACE_KEYDIR | e->keyspaces.next++;
}

/* The index of a collection's first tree. The run manifest is sorted by collection. */
static uint32_t first_listed(const run_manifest *l, uint32_t collection) {
    uint32_t low = 0, high = l->tree_count;
    while (low < high) {
        uint32_t middle = (low + high) / 2;
        if (l->trees[middle].collection < collection) low = middle + 1;
        else high = middle;
    }
    return low;
}

bool keyspaces_adoption_pending(const vel_engine *e) {
    engine_requires_lock(e);
    return e->keyspaces.waiting && e->log.seq == e->keyspaces.opened_seq;
}

const run_manifest_tree *keyspaces_adopt(vel_engine *e, vel_btree *t, uint32_t collection,
                                         uint64_t definition) {
    engine_requires_lock(e);
    const run_manifest *l = &e->keyspaces.manifest;
    const run_manifest_tree *found = NULL;
    if (!keyspaces_adoption_pending(e)) return NULL;
    for (uint32_t i = first_listed(l, collection); i < l->tree_count; i++) {
        const run_manifest_tree *x = &l->trees[i];
        if (x->collection != collection) break;
        if (x->definition != definition) continue;
        if (found) return NULL;
        found = x;
    }
    if (found) t->keyspace = found->keyspace;
    return found;
}

void keyspaces_adopted(vel_engine *e, uint32_t collection) {
    engine_requires_lock(e);
    vel_keyspaces *s = &e->keyspaces;
    uint32_t waiting = s->waiting;
    if (!waiting) return;
    for (uint32_t i = first_listed(&s->manifest, collection);
         i < s->manifest.tree_count && s->manifest.trees[i].collection == collection; i++)
        waiting -= tree_awaits_adoption(&s->manifest.trees[i]);
    atomic_set_release(&s->waiting, waiting);
    if (waiting) return;
    buffer_free(&s->manifest.data);
    background_wake_flusher(e);  /* documents may have expired */
    if (!engine_evicts(e)) background_wake_checkpointer(e);  /* to start warm-up */
}

static vel_status open_runs(vel_keyspaces *s, vel_runs *runs, merge_iter *in) {
    merge_iter_close(in);
    if (s->read && !s->pages) s->pages = calloc(1, sizeof *s->pages);  /* optional: may stay NULL */
    vel_status status = merge_iter_open(in, runs, 0, RUNS_MAX);
    if (status) merge_iter_close(in);
    for (uint32_t i = 0; i < in->count; i++) in->sources[i].run->cache = s->pages;
    return status;
}

static vel_status add_memtable(vel_engine *e, vel_memtable **sorted, const vel_write_buffer *j,
                               uint32_t keyspace, const uint64_t *head, vel_error *error) {
    if (j->lost) return vel_fail(error, VEL_E_CORRUPT, 0, NULL, 0,
                                 "out of memory for index changes");
    return memtable_add(sorted, j, keyspace, head, &e->slab,
                        keyspaces_reader(&e->keyspaces, keyspace));
}

/* Prepare the reader for the current state of a keyspace or, with `head`, of one key prefix. */
static vel_status open_reader(vel_engine *e, uint32_t keyspace, const uint64_t *head,
                              vel_error *error) {
    engine_requires_lock(e);
    vel_keyspaces *s = &e->keyspaces;
    vel_runs *runs = &s->runs[keyspace_group(keyspace)];
    merge_iter *in = keyspaces_reader(s, keyspace);
    bool same = in->count && in->changes == atomic_get_relaxed(&runs->changes);
    vel_status status = same ? VEL_OK : open_runs(s, runs, in);
    if ((atomic_add_relaxed(&runs->seeks, 1) + 1) % RUNS_SEEKS == 0 &&
        atomic_get_relaxed(&e->opened) && s->read)
        background_wake_checkpointer(e);
    in->trees = 0;
    for (uint32_t i = 0; i < IMMUTABLE_MAX && !status; i++)
        status = add_memtable(e, &s->immutable[i].memtable, &s->immutable[i].write_buffer, keyspace,
                              head, error);
    if (!status && s->read)
        status = add_memtable(e, &s->memtable, &s->write_buffer, keyspace, head, error);
    return status;
}

vel_status keyspaces_seek(vel_engine *e, uint32_t keyspace, const uint8_t *key, uint32_t size,
                          vel_error *error) {
    engine_requires_lock(e);
    uint8_t full_key[RUN_KEY_MAX];
    store_u32(full_key, __builtin_bswap32(keyspace));
    memcpy(full_key + KEYSPACE_ID_SIZE, key, size);
    vel_status status = open_reader(e, keyspace, NULL, error);
    merge_iter *in = keyspaces_reader(&e->keyspaces, keyspace);
    return status ? status : merge_iter_seek(in, full_key, KEYSPACE_ID_SIZE + size, NULL, error);
}

vel_status keyspaces_find(vel_engine *e, uint32_t keyspace, uint32_t tag, vel_error *error) {
    engine_requires_lock(e);
    uint64_t head = (uint64_t)keyspace << 32 | tag;
    vel_status status = open_reader(e, keyspace, &head, error);
    return status ? status
                  : merge_iter_find(keyspaces_reader(&e->keyspaces, keyspace), head, error);
}

vel_status keyspaces_next(vel_engine *e, uint32_t keyspace, vel_error *error) {
    engine_requires_lock(e);
    merge_iter *in = keyspaces_reader(&e->keyspaces, keyspace);
    vel_status status = merge_iter_next(in, error);
    return status || run_keyspace(in->key) == keyspace ? status : VEL_END;
}

vel_status keyspaces_repair(vel_engine *e, vel_status status, vel_error *error) {
    engine_requires_lock(e);
    if (!keyspaces_can_repair(status) || engine_is_interleaving(e)) return status;
    if (e->closed || e->keyspaces.replaying) return status;
    vel_keyspaces *s = &e->keyspaces;
    if (clock_monotonic_ns() - s->rebuilt_at > REBUILD_PAUSE) s->rebuilds = 0;
    if (s->rebuilds == REBUILDS_MAX || (status = s->rebuild(e, error))) return status;
    s->rebuilds++;
    s->rebuilt_at = clock_monotonic_ns();
    return VEL_BUSY;
}

bool keyspaces_tree_is_large(const vel_engine *e, const vel_btree *t) {
    return engine_evicts_tables(e) && t->count * KEY_BYTES > cache_budget(&e->cache) / 4;
}

static vel_status fault_in(vel_engine *e, vel_btree *t, vel_latch *latch,
                           const btree_unloaded *unloaded, const uint8_t *key, uint32_t size,
                           range_extent extent, uint64_t count, vel_error *error) {
    vel_keyspaces *s = &e->keyspaces;
    vel_error own;
    if (!error) error = &own;
    merge_range range = {.keys = {0}};
    engine_requires_lock(e);
    vel_status status = open_reader(e, t->keyspace, NULL, error);
    if (!status)
        status = merge_iter_read_range(keyspaces_reader(s, t->keyspace), t->keyspace, unloaded, key,
                                       size, extent, count, &range, error);
    if (!status) {
        latch_close(latch);
        status = btree_fill(t, unloaded, &range.range);
        latch_open(latch);
    }
    if (!engine_evicts(e) && !s->load_all_requested) {
        atomic_set_relaxed(&s->load_all_requested, true);
        background_wake_checkpointer(e);
    }
    buffer_free(&range.keys);
    return keyspaces_repair(e, status, error);
}

vel_status keyspaces_fault_in(vel_engine *e, vel_btree *t, vel_latch *latch, const uint8_t *key,
                              uint32_t size, bool nonblock, vel_error *error) {
    engine_requires_lock(e);
    btree_unloaded unloaded;
    vel_status status = VEL_OK;
    while (!status && btree_find_unloaded(t, key, size, &unloaded))
        status = nonblock
                     ? VEL_BUSY
                     : fault_in(e, t, latch, &unloaded, key, size, RANGE_AROUND, RANGE_KEYS, error);
    return status;
}

vel_status keyspaces_fault_in_next(vel_engine *e, vel_btree *t, vel_latch *latch,
                                   const btree_cursor *c, bool nonblock, vel_error *error) {
    engine_requires_lock(e);
    btree_unloaded unloaded;
    const uint8_t *key;
    uint32_t size;
    vel_assert(c->unloaded);
    if (nonblock) return VEL_BUSY;
    btree_cursor_unloaded(c, &unloaded, &key, &size);
    /* The neighbours of a key in a large tree would be evicted before they are needed. A scan that
     * continues starts at the lower bound. */
    if (!c->reverse && keyspaces_tree_is_large(e, t) &&
        bytes_order(key, size, unloaded.low, unloaded.low_size) > 0)
        return fault_in(e, t, latch, &unloaded, key, size, RANGE_FROM, RANGE_KEYS_FEW, error);
    return fault_in(e, t, latch, &unloaded, key, size, c->reverse ? RANGE_BELOW : RANGE_AROUND,
                    RANGE_KEYS, error);
}

vel_status keyspaces_fault_in_some(vel_engine *e, vel_btree *t, vel_latch *latch,
                                   btree_unloaded *at, vel_error *error) {
    engine_requires_lock(e);
    btree_cursor c;
    const uint8_t *key;
    uint32_t size;
    if (!btree_seek_unloaded(t, &c, at->low, at->low_size)) return VEL_END;
    btree_cursor_unloaded(&c, at, &key, &size);
    return fault_in(e, t, latch, at, at->low, at->low_size, RANGE_AROUND, RANGE_KEYS_BACKGROUND,
                    error);
}
