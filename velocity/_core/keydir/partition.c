/* partition.c: see partition.h. */
#include "keydir/partition.h"

#include "db/wake.h"
#include "keydir/evict.h"
#include "keydir/tag_filter.h"

#define SLICE_DOCUMENTS 4096u  /* are brought in together by who wants all */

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
    partitions_move_end(c, SEQ_REBUILDING);
    for (uint32_t i = 0; p && i < p->count; i += 64) atomic_set_release(&p->nonresident[i / 64], 0);
    if (p) p->left = 0;
}

void partitions_end(vel_engine *e) {
    vel_partitions *ended = NULL;
    for (uint32_t i = 0; !engine_evicts_tables(e); i++) {
        pthread_mutex_lock(&e->commit_lock);
        vel_collection *c = i < e->collection_count ? e->collections[i] : NULL;
        bool whole = c && c->partitions && !c->partitions->left;
        pthread_mutex_unlock(&e->commit_lock);
        if (!c) return;
        if (!whole) continue;
        epoch_wait();  /* for those who looked before the last part came */
        pthread_mutex_lock(&e->commit_lock);
        ended = c->partitions;
        atomic_set_release(&c->partitions, NULL);
        pthread_mutex_unlock(&e->commit_lock);
        epoch_wait();
        free(ended);
    }
}

/* --- bringing in ------------------------------------------------------------------------------ */

/* Documents that were read of the map. */
typedef struct {
    keydir_cursor keydir;
    vel_buffer hashes, places;  /* of u64; places become references */
} arrivals;

/* Note the document at hand if the table lacks it, and go on. */
static vel_status read_document(arrivals *a) {
    keydir_cursor *m = &a->keydir;
    uint64_t hash = table_hash(m->tag);
    if (!partition_is_nonresident(m->c, hash)) return keydir_next(m);
    vel_status status = keydir_check(m);
    if (!status) status = buffer_reserve(&a->hashes, sizeof hash);
    if (!status) status = buffer_reserve(&a->places, sizeof m->pointer);
    if (status) return status;
    if (!engine_find_address(m->e, m->c, hash, m->pointer & BLOCK_ADDRESS)) {
        store_u64(a->hashes.data + a->hashes.size, hash);
        store_u64(a->places.data + a->places.size, m->pointer);
        a->hashes.size += sizeof hash;
        a->places.size += sizeof m->pointer;
    }
    return keydir_next(m);
}

/* Put a block for each document that was read into the table. */
static vel_status put_in(vel_engine *e, vel_collection *c, arrivals *a) {
    size_t count = a->hashes.size / sizeof(uint64_t), made = 0;
    const uint64_t *hashes = (const uint64_t *)(const void *)a->hashes.data;
    uint64_t *refs = (uint64_t *)(void *)a->places.data;
    if (!count) return VEL_OK;
    vel_status status = table_reserve(&c->table, hashes, count);
    for (; made < count && !status; made++) {
        vel_ref ref;
        if ((status = slab_alloc(&e->slab, sizeof *refs, &ref))) break;
        store_u64(slab_at(&e->slab, ref), refs[made] | BLOCK_COLD);
        refs[made] = ref;
    }
    partitions_move_begin(c, SEQ_MOVING);
    for (size_t i = 0; i < made; i++) {
        if (status) slab_free(&e->slab, refs[i]);
        else table_insert(&c->table, hashes[i], refs[i]);
    }
    partitions_move_end(c, SEQ_MOVING);
    if (status) table_unreserve(&c->table);
    return status;
}

/* `status` is that of reading them. */
static vel_status arrive(vel_engine *e, vel_collection *c, arrivals *a, vel_status status) {
    if (!status) status = put_in(e, c, a);
    buffer_free(&a->hashes);
    buffer_free(&a->places);
    return status;
}

/* Bring in parts from *at on, until there are `enough` documents. *at gets the next one. */
static vel_status fault_in_partitions(vel_engine *e, vel_collection *c, uint64_t *at, size_t enough,
                                      vel_error *error) {
    vel_partitions *p = c->partitions;
    arrivals a = {.keydir = {.e = e, .c = c, .error = error}};
    vel_status status = keydir_skip(&a.keydir, *at << p->shift);
    for (uint64_t met = 0, last = *at; !status && a.keydir.tag < TABLE_TAGS; met++) {
        if (a.keydir.tag >> p->shift != last && met >= enough) break;
        last = a.keydir.tag >> p->shift;
        status = read_document(&a);
    }
    if ((status = arrive(e, c, &a, status))) return status;
    for (; *at < a.keydir.tag >> p->shift; ++*at) {
        if (!partition_bit_is_set(p, *at)) continue;
        atomic_set_release(&p->nonresident[*at / 64],
                           p->nonresident[*at / 64] & ~((uint64_t)1 << *at % 64));
        if (!--p->left && e->opened) background_wake_checkpointer(e);
    }
    return VEL_OK;
}

vel_status partitions_fault_in_tags(vel_engine *e, vel_collection *c, const radix_item *tags,
                                    size_t count, vel_error *error) {
    engine_requires_lock(e);
    arrivals a = {.keydir = {.e = e, .c = c, .error = error}};
    vel_status status = VEL_OK;
    for (size_t i = 0; i < count && !status; i++) {
        status = count == 1 ? keydir_find(&a.keydir, tags->key)
                            : keydir_skip(&a.keydir, tags[i].key);
        while (!status && a.keydir.tag == tags[i].key) status = read_document(&a);
    }
    return arrive(e, c, &a, status);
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
    /* A part may change while it is away if the reader sees that. */
    bool by_tag = e->keyspaces.read && !(c->partition_seq & SEQ_REBUILDING);
    if (by_tag && (table_has_tag(&c->table, hash) || tag_filter_excludes(c->filter, tag)))
        return VEL_OK;
    if (nonblock) return VEL_BUSY;
    if (!error) error = &own;
    vel_status status = by_tag && c->partitions->sparse
                            ? fault_in_tag(e, c, tag, error)
                            : fault_in_partitions(e, c, &partition, 1, error);
    return keyspaces_repair(e, status, error);
}

/* The first part from `at` on that is away; p->count: there is none. */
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
