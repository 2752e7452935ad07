/* partition.c: see partition.h. */
#include "keydir/partition.h"

#include "db/wake.h"
#include "keydir/evict.h"
#include "keydir/tag_filter.h"

#define SLICE_DOCUMENTS 4096u  /* documents per step when faulting in a whole table */
#define ADMITTED_MAX 8u        /* documents of one tag */

/* --- opening ---------------------------------------------------------------------------------- */

vel_partitions *partitions_new(uint64_t count) {
    uint32_t bits = 0;
    while (bits < PARTITION_BITS_MAX && count >> bits > PARTITION_DOCUMENTS) bits++;
    size_t words = (((size_t)1 << bits) + 63) / 64;
    vel_partitions *p = calloc(1, sizeof *p + words * sizeof *p->nonresident);
    if (!p) return NULL;
    p->shift = TABLE_TAG_BITS - bits;
    p->count = 1u << bits;
    return p;
}

vel_status partitions_open(const vel_engine *e, vel_collection *c, uint64_t count) {
    if (!count) return VEL_OK;
    vel_partitions *p = partitions_new(count);
    if (!p) return VEL_E_NOMEM;
    p->left = p->count;
    p->sparse = engine_evicts_tables(e) && count * COLD_ENTRY_BYTES > e->cache.budget / EVICT_SHARE;
    memset(p->nonresident, 0xff, ((size_t)p->count + 63) / 64 * sizeof *p->nonresident);
    c->partitions = p;
    return VEL_OK;
}

void partitions_close(vel_collection *c) {
    while (c->partitions) {
        vel_partitions *p = c->partitions;
        c->partitions = p->coarser;
        free(p);
    }
    free(c->filter);
}

void partitions_set_resident(vel_collection *c) {
    vel_partitions *p = c->partitions;
    partitions_set_rebuilding(c, false);
    for (uint32_t i = 0; p && i < p->count; i += 64) atomic_set_release(&p->nonresident[i / 64], 0);
    if (p) p->left = 0;
}

void partitions_end(vel_engine *e) {
    vel_partitions *ended = NULL;
    for (uint32_t i = 0; !engine_evicts_tables(e); i++) {
        commit_lock_take(&e->commit_lock);
        vel_collection *c = i < e->collection_count ? e->collections[i] : NULL;
        bool resident = c && c->partitions && !c->partitions->left;
        commit_lock_release(&e->commit_lock);
        if (!c) return;
        if (!resident) continue;
        epoch_wait();  /* for readers that probed before the last partition was loaded */
        commit_lock_take(&e->commit_lock);
        ended = engine_evicts_tables(e) ? NULL : c->partitions;
        if (ended) atomic_set_release(&c->partitions, NULL);
        commit_lock_release(&e->commit_lock);
        epoch_wait();
        free(ended);
    }
}

/* --- faulting in ------------------------------------------------------------------------------ */

/* Documents read from the keydir. */
typedef struct {
    keydir_cursor keydir;
    vel_buffer hashes, pointers;  /* u64 arrays */
} load_batch;

/* Add the cursor's current document to the batch if the table lacks it, then advance. */
static vel_status read_document(load_batch *a) {
    keydir_cursor *m = &a->keydir;
    uint64_t hash = table_hash(m->tag);
    if (!partition_is_nonresident(m->c, hash)) return keydir_next(m);
    vel_status status = keydir_check(m);
    if (!status) status = buffer_reserve(&a->hashes, sizeof hash);
    if (!status) status = buffer_reserve(&a->pointers, sizeof m->pointer);
    if (status) return status;
    if (!engine_find_address(m->e, m->c, hash, m->pointer & BLOCK_ADDRESS)) {
        store_u64(a->hashes.data + a->hashes.size, hash);
        store_u64(a->pointers.data + a->pointers.size, m->pointer);
        a->hashes.size += sizeof hash;
        a->pointers.size += sizeof m->pointer;
    }
    return keydir_next(m);
}

/* Insert a cold block into the table for each document. `refs` has their log pointers at first. */
static vel_status insert_cold(vel_engine *e, vel_collection *c, const uint64_t *hashes,
                              uint64_t *refs, size_t count) {
    size_t allocated = 0;
    if (!count) return VEL_OK;
    vel_status status = table_reserve(&c->table, hashes, count);
    for (; allocated < count && !status; allocated++) {
        vel_ref ref;
        if ((status = slab_alloc(&e->slab, sizeof *refs, &ref))) break;
        store_u64(slab_at(&e->slab, ref), refs[allocated] | BLOCK_COLD);
        refs[allocated] = ref;
    }
    seqlock_begin(&c->partition_seq);
    for (size_t i = 0; i < allocated; i++) {
        if (status) slab_free(&e->slab, refs[i]);
        else table_insert(&c->table, hashes[i], refs[i]);
    }
    seqlock_end(&c->partition_seq);
    if (status) table_unreserve(&c->table);
    return status;
}

/* `status` is the result of reading the batch. */
static vel_status finish_batch(vel_engine *e, vel_collection *c, load_batch *a, vel_status status) {
    if (!status)
        status = insert_cold(e, c, (const uint64_t *)(const void *)a->hashes.data,
                             (uint64_t *)(void *)a->pointers.data,
                             a->hashes.size / sizeof(uint64_t));
    buffer_free(&a->hashes);
    buffer_free(&a->pointers);
    return status;
}

/* Fault in partitions from *at until `enough` documents are read. Sets *at to the next one. */
static vel_status fault_in_partitions(vel_engine *e, vel_collection *c, uint64_t *at, size_t enough,
                                      vel_error *error) {
    vel_partitions *p = c->partitions;
    load_batch a = {.keydir = {.e = e, .c = c, .error = error}};
    vel_status status = keydir_skip(&a.keydir, *at << p->shift);
    for (uint64_t seen = 0, last = *at; !status && a.keydir.tag < TABLE_TAGS; seen++) {
        if (a.keydir.tag >> p->shift != last && seen >= enough) break;
        last = a.keydir.tag >> p->shift;
        status = read_document(&a);
    }
    if ((status = finish_batch(e, c, &a, status))) return status;
    for (; *at < a.keydir.tag >> p->shift; ++*at) {
        if (!partition_bit_is_set(p, *at)) continue;
        atomic_set_release(&p->nonresident[*at / 64],
                           p->nonresident[*at / 64] & ~((uint64_t)1 << *at % 64));
        if (!--p->left && atomic_get_relaxed(&e->opened)) background_wake_checkpointer(e);
    }
    return VEL_OK;
}

vel_status partitions_fault_in_tags(vel_engine *e, vel_collection *c, const radix_item *tags,
                                    size_t count, vel_error *error) {
    engine_requires_lock(e);
    load_batch a = {.keydir = {.e = e, .c = c, .error = error}};
    vel_status status = VEL_OK;
    for (size_t i = 0; i < count && !status; i++) {
        status = count == 1 ? keydir_find(&a.keydir, tags->key)
                            : keydir_skip(&a.keydir, tags[i].key);
        while (!status && a.keydir.tag == tags[i].key) status = read_document(&a);
    }
    return finish_batch(e, c, &a, status);
}

void partitions_admit(vel_engine *e, vel_collection *c, uint64_t hash, const vel_buffer *pointers,
                      uint64_t changes) {
    engine_requires_lock(e);
    uint64_t hashes[ADMITTED_MAX], refs[ADMITTED_MAX];
    size_t count = pointers->size / sizeof *refs;
    if (count > ADMITTED_MAX || c->change_count != changes || !partitions_load_by_tag(e, c) ||
        !partition_is_nonresident(c, hash) || table_has_tag(&c->table, hash))
        return;
    for (size_t i = 0; i < count; i++) hashes[i] = hash;
    memcpy(refs, pointers->data, pointers->size);
    (void)insert_cold(e, c, hashes, refs, count);
}

static vel_status fault_in_tag(vel_engine *e, vel_collection *c, uint64_t tag, vel_error *error) {
    vel_status status = partitions_fault_in_tags(e, c, &(radix_item){tag, 0}, 1, error);
    if (status || table_has_tag(&c->table, table_hash(tag))) return status;
    return tag_filter_miss(e, c, tag, error);
}

vel_status partitions_fault_in(vel_engine *e, vel_collection *c, uint64_t hash, bool nonblock,
                               vel_error *error) {
    engine_requires_lock(e);
    vel_error own;
    if (vel_likely(!partition_is_nonresident(c, hash)) || e->keyspaces.replaying) return VEL_OK;
    uint64_t tag = table_tag(hash), partition = tag >> c->partitions->shift;
    bool by_tag = partitions_load_by_tag(e, c);
    if (by_tag && (table_has_tag(&c->table, hash) || tag_filter_excludes(c->filter, tag)))
        return VEL_OK;
    if (nonblock) return VEL_BUSY;
    if (!error) error = &own;
    vel_status status = by_tag && c->partitions->sparse
                            ? fault_in_tag(e, c, tag, error)
                            : fault_in_partitions(e, c, &partition, 1, error);
    return keyspaces_repair(e, status, error);
}

/* The first partition at or after `at` that is not resident, or p->count if there is none. */
static uint64_t next_nonresident(const vel_partitions *p, uint64_t at) {
    while (at < p->count && !partition_bit_is_set(p, at))
        at += at % 64 == 0 && !p->nonresident[at / 64] ? 64 : 1;
    return at < p->count ? at : p->count;
}

vel_status partitions_fault_in_next(vel_engine *e, vel_collection *c, uint64_t *tag,
                                    vel_error *error) {
    engine_requires_lock(e);
    const vel_partitions *p = c->partitions;
    vel_error own;
    if (!p || !p->left || *tag >= TABLE_TAGS) {
        *tag = TABLE_TAGS;
        return VEL_OK;
    }
    if (!error) error = &own;
    uint64_t partition = *tag >> p->shift, at = next_nonresident(p, partition);
    vel_status status = at == partition ? fault_in_partitions(e, c, &at, SLICE_DOCUMENTS, error)
                                        : VEL_OK;
    if (!status) *tag = at << p->shift;
    return keyspaces_repair(e, status, error);
}

vel_status partitions_fault_in_all(vel_engine *e, vel_collection *c, vel_error *error) {
    engine_requires_lock(e);
    vel_status status = VEL_OK;
    for (uint64_t tag = 0; !status && tag < TABLE_TAGS;)
        status = partitions_fault_in_next(e, c, &tag, error);
    return status;
}
