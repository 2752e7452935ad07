/* batch_index.h: finds the operations of a batch by document.
 *
 * Threads: one thread builds an index. Any may search it afterwards.
 */
#ifndef VEL_BATCH_INDEX_H
#define VEL_BATCH_INDEX_H

#include "db/write.h"

#define BATCH_INDEX_FEW 256u  /* slots that need no malloc */
#define BATCH_LINEAR_MAX 8    /* batches up to this size are searched linearly */

/* A hash table. A slot has the top 32 bits of a hash, and the index + 1 of an operation. */
typedef struct {
    const vel_write *writes;
    uint64_t *slots;  /* NULL: the batch is small */
    uint32_t mask;
    uint64_t few[BATCH_INDEX_FEW];
} batch_index;

/* Returns VEL_OK or VEL_E_NOMEM. Call batch_index_close in any case. */
VEL_INLINE vel_status batch_index_open(batch_index *x, const vel_write *writes, size_t count) {
    x->writes = writes;
    x->slots = NULL;
    x->mask = 0;
    if (count <= BATCH_LINEAR_MAX) return VEL_OK;
    size_t capacity = 16;
    while (capacity < 2 * count) capacity *= 2;
    x->mask = (uint32_t)(capacity - 1);
    x->slots = capacity > BATCH_INDEX_FEW ? calloc(capacity, sizeof *x->slots)
                                          : memset(x->few, 0, capacity * sizeof *x->slots);
    return x->slots ? VEL_OK : VEL_E_NOMEM;
}
VEL_INLINE bool batch_index_is_large(const batch_index *x) { return x->mask >= BATCH_INDEX_FEW; }
VEL_INLINE void batch_index_close(batch_index *x) {
    if (batch_index_is_large(x)) free(x->slots);
}

VEL_INLINE uint32_t batch_index_home(const batch_index *x, const vel_write *w) {
    return (uint32_t)(w->hash ^ w->hash >> 32 ^ w->collection->id) & x->mask;
}
VEL_INLINE void batch_index_prefetch(const batch_index *x, const vel_write *w) {
    __builtin_prefetch(&x->slots[batch_index_home(x, w)], 1);
}

/* How the indexed operations relate to another one. */
typedef struct {
    uint32_t last;   /* index + 1 of the last one on the same document; 0: none */
    bool collision;  /* one is on another document with the same hash */
    uint64_t *slot;  /* that of the document, or the free one for it; NULL in a small batch */
} batch_match;

/* Compare operation j with `w` and update *found. Returns whether the document is the same. */
VEL_INLINE bool batch_index_compare(const batch_index *x, size_t j, const vel_write *w,
                                    batch_match *found) {
    const vel_write *other = &x->writes[j];
    if (other->hash != w->hash || other->collection != w->collection || !other->id_size)
        return false;
    bool same = other->id_size == w->id_size && memcmp(other->id, w->id, w->id_size) == 0;
    if (same) found->last = (uint32_t)j + 1;
    else found->collision = true;
    return same;
}

/* Look up the document of `w`. Requires: the first `count` operations are indexed. */
VEL_INLINE batch_match batch_index_find(const batch_index *x, size_t count, const vel_write *w) {
    batch_match found = {0};
    if (!x->slots) {
        for (size_t j = 0; j < count; j++) batch_index_compare(x, j, w, &found);
        return found;
    }
    uint32_t at = batch_index_home(x, w);
    for (; x->slots[at]; at = (at + 1) & x->mask) {
        uint64_t *slot = &x->slots[at];
        if (*slot >> 32 == w->hash >> 32 && batch_index_compare(x, (uint32_t)*slot - 1, w, &found))
            found.slot = slot;
    }
    if (!found.slot) found.slot = &x->slots[at];
    return found;
}

/* Index operation i, and return how the earlier ones relate to it. */
VEL_INLINE batch_match batch_index_add(batch_index *x, size_t i) {
    batch_match found = batch_index_find(x, i, &x->writes[i]);
    if (found.slot) *found.slot = x->writes[i].hash >> 32 << 32 | (i + 1);
    return found;
}

#endif
