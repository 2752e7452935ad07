/* lookup.c: see lookup.h. */
#include "keydir/lookup.h"

#include "db/run_view.h"
#include "heap/buffer_table.h"
#include "keydir/packed.h"
#include "keydir/partition.h"

/* --- one tag ---------------------------------------------------------------------------------- */

/* A log pointer, and the sum of the signs of its keys. */
typedef struct { uint64_t pointer; int64_t sum; } candidate;

/* A packed_visit whose context is a buffer of candidates. */
static vel_status add_sign(void *context, uint64_t pointer, int sign) {
    vel_buffer *b = context;
    candidate *x = (candidate *)(void *)b->data;
    for (size_t i = 0; i < b->size / sizeof *x; i++) {
        if (x[i].pointer != pointer) continue;
        x[i].sum += sign;
        return VEL_OK;
    }
    return buffer_append(b, &(candidate){pointer, sign}, sizeof(candidate));
}

static vel_status add_key(vel_buffer *candidates, const uint8_t *key, uint32_t size, int sign) {
    if (size != KEYSPACE_ID_SIZE + KEYDIR_KEY_SIZE) return VEL_E_CORRUPT;
    return add_sign(candidates, __builtin_bswap64(load_u64(key + RUN_HEAD)), sign);
}

static vel_status add_entry(void *context, const uint8_t *entry) {
    return add_key(context, buffer_entry_key(entry), buffer_entry_key_size(entry),
                   buffer_entry_sign(entry));
}

static vel_status search_run(vel_run *r, uint64_t head, vel_buffer *candidates) {
    const packed_run *packed = atomic_get_acquire(&r->packed);
    if (packed) return packed_find(packed, head, add_sign, candidates);
    uint8_t key[RUN_HEAD + RUN_SLACK] = {0};
    vel_error ignored;
    run_cursor *c;
    vel_status status = run_cursor_new(r, &c);
    if (status) return status;
    const run_node *leaf = c->nodes;
    store_u64(key, __builtin_bswap64(head));
    status = run_seek(c, key, RUN_HEAD, false, &ignored);
    while (!status && !(status = run_next(c, &ignored)) && run_key_head(leaf->key) == head)
        status = add_key(candidates, leaf->key, leaf->size, leaf->deleted ? -1 : 1);
    free(c);
    return status == VEL_END ? VEL_OK : status;
}

static vel_status search_run_view(vel_engine *e, const vel_run_view *s, uint64_t tag,
                                  vel_buffer *candidates) {
    uint64_t head = (uint64_t)s->keyspace << 32 | tag;
    vel_status status = VEL_OK;
    if (s->buffer_count) {
        pthread_mutex_lock(&e->keyspaces.table_lock);
        for (uint32_t i = 0; i < s->buffer_count && !status; i++)
            status = buffer_table_find(&s->buffers[i], head, add_entry, candidates);
        pthread_mutex_unlock(&e->keyspaces.table_lock);
    }
    for (uint32_t i = 0; i < s->run_count && !status; i++)
        status = search_run(s->runs[i], head, candidates);
    return status;
}

static vel_status find_pointers(vel_engine *e, const vel_collection *c, const vel_run_view *s,
                                uint64_t hash, vel_buffer *pointers) {
    if (!s->complete && !partition_is_nonresident(c, hash)) return VEL_MISMATCH;
    candidate few[8];
    vel_buffer found;
    buffer_borrow(&found, (uint8_t *)few, sizeof few);
    vel_status status = search_run_view(e, s, table_tag(hash), &found);
    pointers->size = 0;
    const candidate *x = (const candidate *)(const void *)found.data;
    for (size_t i = 0; !status && i < found.size / sizeof *x; i++) {
        if (!x[i].sum) continue;
        status = x[i].sum == 1 && keydir_pointer_is_valid(e, x[i].pointer)
                     ? buffer_append(pointers, &x[i].pointer, sizeof x[i].pointer)
                     : VEL_E_CORRUPT;
    }
    buffer_free(&found);
    return status;
}

vel_status keydir_lookup(vel_engine *e, const vel_collection *c, uint64_t hash,
                         vel_buffer *pointers) {
    vel_run_view s;
    vel_status status = run_view_open(&s, e, &c->keydir);
    if (!status) status = find_pointers(e, c, &s, hash, pointers);
    run_view_close(&s);
    return status < 0 ? VEL_BUSY : status;
}

void keydir_lookup_many(vel_engine *e, const vel_collection *c, const uint64_t *hashes,
                        size_t count, uint64_t *headers) {
    uint64_t few[2];
    vel_buffer found;
    vel_run_view s;
    buffer_borrow(&found, (uint8_t *)few, sizeof few);
    vel_status status = run_view_open(&s, e, &c->keydir);
    for (size_t i = 0; i < count; i++) {
        if (status || find_pointers(e, c, &s, hashes[i], &found) || found.size > sizeof *few)
            headers[i] = LOOKUP_UNDECIDED;
        else
            headers[i] = found.size ? load_u64(found.data) | BLOCK_COLD : LOOKUP_ABSENT;
    }
    run_view_close(&s);
    buffer_free(&found);
}

/* --- ranges of tags --------------------------------------------------------------------------- */

typedef struct {
    vel_engine *e;
    const vel_collection *c;
    keydir_visit visit;
    void *context;
    vel_status visited;       /* the status of the last visit */
} walker;

static vel_status visit_key(void *context, const uint8_t *key, uint32_t size) {
    walker *w = context;
    if (size != KEYDIR_KEY_SIZE) return VEL_E_CORRUPT;
    uint64_t pointer = __builtin_bswap64(load_u64(key + 4));
    if (!keydir_pointer_is_valid(w->e, pointer)) return VEL_E_CORRUPT;
    return w->visited = w->visit(w->context, __builtin_bswap32(load_u32(key)), pointer);
}

static vel_status walk_run_view(walker *w, const vel_run_view *s, uint64_t from, uint64_t to) {
    uint8_t low[4], high[4];
    vel_error ignored;
    store_u32(low, __builtin_bswap32((uint32_t)from));
    store_u32(high, __builtin_bswap32((uint32_t)to));
    vel_status status = run_view_visit(s, &(vel_range){low, high, 4, 4}, visit_key, w, &ignored);
    return !status || w->visited || status == VEL_E_NOMEM ? status : VEL_BUSY;
}

static vel_status walk_table(walker *w, uint64_t from, uint64_t to) {
    uint64_t *slots = malloc(TABLE_WALK_MIN * sizeof *slots), cursor = from << 32;
    vel_status status = slots ? VEL_OK : VEL_E_NOMEM;
    for (bool done = false; !status && !done && cursor >> 32 < to;) {
        size_t count = partitions_walk(w->c, &cursor, to, slots, &done);
        for (size_t i = 0; i < count && !status; i++) {
            uint64_t header = block_header(slab_at(&w->e->slab, table_slot_ref(slots[i])));
            status = w->visit(w->context, slots[i] >> SLAB_REF_BITS, header & BLOCK_LOG_POINTER);
        }
    }
    free(slots);
    return status;
}

/* Walk the partitions that are resident in the table, and the others in the run view. Requires:
 * nothing is evicted. */
static vel_status walk_in_turn(walker *w, const vel_run_view *s, uint64_t from, uint64_t to) {
    const vel_partitions *p = atomic_get_acquire(&w->c->partitions);
    if (!p) return walk_table(w, from, to);
    vel_status status = VEL_OK;
    for (uint64_t end; !status && from < to; from = end) {
        bool nonresident = partition_bit_is_set(p, from >> p->shift);
        end = partitions_alike_end(p, from, to, nonresident);
        status = nonresident ? walk_run_view(w, s, from, end) : walk_table(w, from, end);
    }
    return status;
}

vel_status keydir_walk(vel_engine *e, const vel_collection *c, uint64_t from, uint64_t to,
                       keydir_visit visit, void *context) {
    walker w = {e, c, visit, context, VEL_OK};
    vel_run_view s;
    vel_status status = run_view_open(&s, e, &c->keydir);
    if (!status)
        status = s.complete ? walk_run_view(&w, &s, from, to) : walk_in_turn(&w, &s, from, to);
    run_view_close(&s);
    return status;
}
