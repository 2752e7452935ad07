/* query_merge.c: a k-way merge of ranges of one index, ordered by the suffixes after their
 * prefixes. See query.h.
 *
 * Every range resumes after the suffix of the last entry returned, so that suffix is the only state
 * kept between slices. Within a slice each range has a cursor, and a heap of the cursors selects
 * the next entry.
 */
#include "db/work.h"
#include "index/index_cold.h"
#include "keydir/evict.h"
#include "query/query.h"

typedef struct {
    const uint8_t *key;       /* the suffix of the current entry */
    uint32_t size;
    const query_range *range;
    btree_cursor at;
    uint8_t last[INDEX_KEY_MAX + INDEX_ENTRY_MAX + 1];  /* the range's prefix + the last suffix */
} merge_head;

struct query_merge {
    merge_head *heads;        /* one per range; stored after the heap */
    size_t range_count, left; /* left: ranges in the heap, which have a current entry */
    merge_head *heap[];
};

query_merge *query_merge_new(const query_source *s) {
    size_t each = sizeof(merge_head) + sizeof(merge_head *);
    query_merge *m = malloc(sizeof *m + s->range_count * each);
    if (!m) return NULL;
    m->heads = (merge_head *)(void *)(m->heap + s->range_count);
    m->range_count = s->range_count;
    m->left = 0;
    for (size_t i = 0; i < s->range_count; i++) m->heads[i].range = &s->ranges[i];
    return m;
}

/* --- one range -------------------------------------------------------------------------------- */

static bool head_next(merge_head *h, bool reverse) {
    const query_range *r = h->range;
    if (!btree_next(&h->at)) return false;
    work_examine(1);
    if (reverse ? bytes_order(h->at.key, h->at.size, r->begin, r->begin_size) < 0
                : bytes_order(h->at.key, h->at.size, r->end, r->end_size) >= 0)
        return false;
    h->key = h->at.key + r->prefix_size;
    h->size = h->at.size - r->prefix_size;
    return true;
}

/* Seek to where the scan resumes. Returns false if there is no resident entry in range there. */
static bool head_seek(merge_head *h, const index_cursor *c) {
    uint8_t *last = h->last;
    const query_range *r = h->range;
    const uint8_t *key = c->reverse ? r->end : r->begin;
    uint32_t size = c->reverse ? r->end_size : r->begin_size;
    h->at.unloaded = false;
    if (r->prefix_size > INDEX_KEY_MAX) return false;  /* no entry is that long */
    if (c->begun) {
        uint32_t last_size = r->prefix_size + c->last_size;
        memcpy(last, r->begin, r->prefix_size);
        memcpy(last + r->prefix_size, c->last, c->last_size);
        int order = bytes_order(last, last_size, key, size);
        if (c->reverse ? order < 0 : order > 0) {
            key = last;
            size = last_size;
        }
    }
    btree_seek(&c->index->tree, &h->at, key, size, c->reverse);
    return head_next(h, c->reverse);
}

/* --- the heap --------------------------------------------------------------------------------- */

static bool comes_before(const merge_head *a, const merge_head *b, bool reverse) {
    int order = bytes_order(a->key, a->size, b->key, b->size);
    return reverse ? order > 0 : order < 0;
}

static void heap_sift(query_merge *m, size_t i, bool reverse) {
    for (size_t child; (child = 2 * i + 1) < m->left; i = child) {
        if (child + 1 < m->left && comes_before(m->heap[child + 1], m->heap[child], reverse))
            child++;
        if (!comes_before(m->heap[child], m->heap[i], reverse)) return;
        merge_head *moved = m->heap[i];
        m->heap[i] = m->heap[child];
        m->heap[child] = moved;
    }
}

/* Returns false if the next entry of some range is not resident. */
static bool heap_fill(query_merge *m, const index_cursor *c) {
    m->left = 0;
    for (size_t i = 0; i < m->range_count; i++) {
        if (head_seek(&m->heads[i], c)) m->heap[m->left++] = &m->heads[i];
        else if (m->heads[i].at.unloaded) return false;
    }
    for (size_t i = m->left / 2; i--;) heap_sift(m, i, c->reverse);
    return true;
}

/* Return the current entry's hash in *hash, unless it duplicates the last entry returned. */
static bool head_emit(const merge_head *h, index_cursor *c, uint64_t *hash) {
    if (c->begun && bytes_order(h->key, h->size, c->last, c->last_size) == 0) return false;
    *hash = index_load_hash(h->key + h->size - INDEX_HASH_SIZE);
    memcpy(c->last, h->key, h->size);
    c->last_size = h->size;
    c->begun = true;
    return true;
}

vel_status query_merge_scan(query_merge *m, index_cursor *c, uint64_t *hashes, size_t capacity,
                            size_t *count, vel_buffer *keys) {
    vel_index *ix = c->index;
    vel_status status = VEL_OK;
    size_t n = 0;
    if (capacity > INDEX_SLICE) capacity = INDEX_SLICE;
    *count = 0;
    if (c->done) return VEL_OK;
    latch_enter(&ix->latch);
    index_state state = index_state_of(ix);
    if (vel_unlikely(state == INDEX_DROPPED || state == INDEX_BUILDING)) {
        latch_leave(&ix->latch);
        return state == INDEX_DROPPED ? VEL_NOT_FOUND : VEL_BUSY;
    }
    bool loaded = heap_fill(m, c);
    /* Duplicates count as read too, which bounds how long the latch is held. */
    for (size_t read = 0; loaded && m->left && n < capacity && (read < INDEX_SLICE || !n); read++) {
        if (head_emit(m->heap[0], c, &hashes[n])) {
            const btree_cursor *at = &m->heap[0]->at;
            if (keys) status = key_list_add(keys, at->key, at->size - INDEX_HASH_SIZE);
            if (status || ++n == capacity) break;
        }
        if (!head_next(m->heap[0], c->reverse)) {
            if (!(loaded = !m->heap[0]->at.unloaded)) break;
            m->heap[0] = m->heap[--m->left];
        }
        heap_sift(m, 0, c->reverse);
    }
    c->done = loaded && !m->left;
    latch_leave(&ix->latch);
    *count = n;
    return loaded || n || status ? status : VEL_BUSY;
}

/* --- unloaded ranges -------------------------------------------------------------------------- */

/* Fault in the entries that the merge needs next. Requires: commit_lock. */
static vel_status fault_in(query_merge *m, vel_engine *e, const index_cursor *c, vel_error *error) {
    vel_index *ix = c->index;
    vel_status status = VEL_OK;
    for (size_t i = 0; i < m->range_count && !status && index_state_of(ix) != INDEX_DROPPED;) {
        merge_head *h = &m->heads[i];
        bool more = head_seek(h, c);
        if (more && c->begun && !c->reverse &&
            bytes_order(h->key, h->size, c->last, c->last_size) == 0)
            more = head_next(h, false);
        if (more || !h->at.unloaded) i++;
        else status = keyspaces_fault_in_next(e, &ix->tree, &ix->latch, &h->at, false, error);
    }
    return status;
}

/* An entry in a list of index_read_entries. */
typedef struct {
    const uint8_t *entry;
    uint32_t size, prefix_size;
} listed_entry;

static int compare_suffixes(const void *a, const void *b) {
    const listed_entry *x = a, *y = b;
    return bytes_order(x->entry + x->prefix_size, x->size - x->prefix_size,
                       y->entry + y->prefix_size, y->size - y->prefix_size);
}

/* The entries of one range that come after the last one returned. */
static vel_range head_remaining(merge_head *h, const index_cursor *c) {
    const query_range *q = h->range;
    vel_range r = {q->begin, q->end, q->begin_size, q->end_size};
    if (!c->begun) return r;
    uint32_t size = q->prefix_size + c->last_size;
    memcpy(h->last, q->begin, q->prefix_size);
    memcpy(h->last + q->prefix_size, c->last, c->last_size);
    h->last[size] = 0;
    if (c->reverse && bytes_order(h->last, size, r.to, r.to_size) < 0)
        return (vel_range){r.from, h->last, r.from_size, size};
    if (!c->reverse && bytes_order(h->last, size, r.from, r.from_size) >= 0)
        return (vel_range){h->last, r.to, size + 1, r.to_size};
    return r;
}

/* Read the next entries of one range into *entries, and append a listed_entry for each. */
static vel_status list_range(merge_head *h, vel_engine *e, const index_cursor *c, size_t limit,
                             vel_buffer *entries, vel_buffer *listed) {
    size_t count = 0;
    if (h->range->prefix_size > INDEX_KEY_MAX) return VEL_OK;  /* no entry is that long */
    vel_range r = head_remaining(h, c);
    vel_status status = index_read_entries(e, c->index, &r, c->reverse, limit, entries, &count);
    for (size_t at = 0; !status && count--; at += 4 + load_u32(entries->data + at)) {
        listed_entry x = {entries->data + at + 4, load_u32(entries->data + at),
                          h->range->prefix_size};
        bool valid = x.size >= x.prefix_size + INDEX_HASH_SIZE && x.size <= INDEX_ENTRY_MAX;
        status = valid ? buffer_append(listed, &x, sizeof x) : VEL_BUSY;
    }
    return status;
}

/* query_merge_scan without loading anything: sort the next entries of every range. Returns VEL_BUSY
 * if commit_lock is needed. */
static vel_status scan_unlocked(query_merge *m, vel_engine *e, index_cursor *c, uint64_t *hashes,
                                size_t capacity, size_t *count, vel_buffer *keys) {
    vel_buffer listed = {0}, *entries = calloc(m->range_count, sizeof *entries);
    if (!entries) return VEL_E_NOMEM;
    vel_status status = VEL_OK;
    if (capacity > INDEX_SLICE) capacity = INDEX_SLICE;
    for (size_t i = 0; i < m->range_count && !status; i++)
        status = list_range(&m->heads[i], e, c, capacity, &entries[i], &listed);
    const listed_entry *all = (const listed_entry *)(const void *)listed.data, *last = NULL;
    size_t total = status ? 0 : listed.size / sizeof *all;
    if (total) qsort(listed.data, total, sizeof *all, compare_suffixes);
    for (size_t i = 0; i < total && *count < capacity && !status; i++) {
        const listed_entry *x = &all[c->reverse ? total - 1 - i : i];
        if (last && !compare_suffixes(last, x)) continue;
        hashes[(*count)++] = index_load_hash(x->entry + x->size - INDEX_HASH_SIZE);
        if (keys) status = key_list_add(keys, x->entry, x->size - INDEX_HASH_SIZE);
        last = x;
    }
    if (last) {
        c->last_size = last->size - last->prefix_size;
        memcpy(c->last, last->entry + last->prefix_size, c->last_size);
        c->begun = true;
    }
    c->done = !status && *count < capacity;
    for (size_t i = 0; i < m->range_count; i++) buffer_free(&entries[i]);
    free(entries);
    buffer_free(&listed);
    return status;
}

vel_status query_merge_scan_cold(query_merge *m, vel_engine *e, index_cursor *c, bool locked,
                                 uint64_t *hashes, size_t capacity, size_t *count, vel_buffer *keys,
                                 vel_error *error) {
    vel_status status = query_merge_scan(m, c, hashes, capacity, count, keys);
    while (status == VEL_BUSY) {  /* repeats only after a rebuild (keyspaces_repair) */
        if (!locked && !run_view_try_lock(e)) {
            status = scan_unlocked(m, e, c, hashes, capacity, count, keys);
            if (status != VEL_BUSY) return status;
            commit_lock_take(&e->commit_lock);
        }
        if (!locked) evict_if_needed(e);
        vel_status loaded = fault_in(m, e, c, error);
        status = loaded ? loaded : query_merge_scan(m, c, hashes, capacity, count, keys);
        if (!locked) commit_lock_release(&e->commit_lock);  /* the ranges may be evicted again */
        else if (loaded) break;
    }
    return status;
}
