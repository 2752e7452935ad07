/* slab_large.c: blocks larger than the largest size class. See slab_region.h.
 *
 * Each has its own region numbers and its own mapping of full pages. The kernel zeroes each page of
 * a new mapping on first touch, which takes several times as long as writing a document there. So
 * the most recently freed mappings are kept as spares, and shrunk or grown on reuse. Spares count
 * as memory in use; they are released when the budget is reached, and by slab_trim.
 *
 * A reader may acquire a reference to a large block instead of copying it. The reference count is
 * stored in the mapping, so that the block can outlive the slab. Once the slab has freed the block,
 * it no longer counts towards the slab's memory.
 */
#include "heap/slab_region.h"

#define SPARE_BYTES_MAX ((uint64_t)17 << 20)  /* of all spares; the largest document fits */

static uint64_t region_count(uint64_t bytes) {
    return (bytes + SLAB_REGION_SIZE - 1) / SLAB_REGION_SIZE;
}

static large_spare spare_remove(vel_slab *s, uint32_t at) {
    struct slab_private *p = s->p;
    large_spare spare = p->large_spares[at];
    p->large_spare_count--;
    memmove(p->large_spares + at, p->large_spares + at + 1,
            (p->large_spare_count - at) * sizeof spare);
    p->large_spare_bytes -= spare.bytes;
    slab_memory_add(s, -(int64_t)spare.bytes);
    return spare;
}

static void spare_add(vel_slab *s, large_spare spare) {
    struct slab_private *p = s->p;
    ASAN_POISON_MEMORY_REGION(spare.base, spare.bytes);
    p->large_spares[p->large_spare_count++] = spare;
    p->large_spare_bytes += spare.bytes;
    slab_memory_add(s, (int64_t)spare.bytes);
    s->trims = true;
}

bool slab_large_spare_drop(vel_slab *s) {
    if (!s->p->large_spare_count) return false;
    large_spare oldest = spare_remove(s, 0);
    slab_unmap(oldest.base, oldest.bytes);
    return true;
}

/* Take the smallest spare that is large enough, else the largest. 0 bytes: there is none. */
static large_spare spare_take(vel_slab *s, uint64_t bytes) {
    const large_spare *spares = s->p->large_spares;
    uint32_t best = 0;
    if (!s->p->large_spare_count) return (large_spare){0};
    for (uint32_t at = 1; at < s->p->large_spare_count; at++) {
        uint64_t has = spares[at].bytes, had = spares[best].bytes;
        if (had < bytes ? has > had : has >= bytes && has < had) best = at;
    }
    return spare_remove(s, best);
}

/* Consume a spare and return a mapping of `bytes`, or NULL if out of memory. */
static uint8_t *spare_fit(large_spare spare, uint64_t bytes) {
    if (!spare.bytes) return slab_map(bytes);
    ASAN_UNPOISON_MEMORY_REGION(spare.base, spare.bytes);
    if (spare.bytes == bytes) return spare.base;
    if (spare.bytes > bytes) {
        slab_unmap(spare.base + bytes, spare.bytes - bytes);
        return spare.base;
    }
    uint8_t *grown = platform_remap(spare.base, spare.bytes, bytes);
    if (grown) return grown;
    slab_unmap(spare.base, spare.bytes);
    return slab_map(bytes);
}

slab_mapping *slab_hold_tail(const vel_slab *s, uint64_t number) {
    uint8_t *end = s->bases[number] + s->p->regions[number].touched;
    return (slab_mapping *)(void *)(end - LARGE_TAIL);
}

slab_mapping *slab_hold(const vel_slab *s, vel_ref ref) {
    slab_mapping *m = slab_hold_tail(s, ref >> SLAB_REF_REGION_SHIFT);
    atomic_add_relaxed(&m->holds, 1);
    return m;
}

/* Drop a reference. Returns true if it was the last one. */
static bool mapping_unref(slab_mapping *m) {
    return !__atomic_sub_fetch(&m->holds, 1, __ATOMIC_ACQ_REL);
}

void slab_release(slab_mapping *m) {
    if (mapping_unref(m)) slab_unmap(m->base, m->bytes);
}

vel_status slab_large_alloc(vel_slab *s, uint64_t size, vel_ref *out) {
    uint64_t bytes = slab_large_bytes(size), count = region_count(bytes), number;
    large_spare spare = spare_take(s, bytes);
    vel_status status = slab_numbers_open(s, count, bytes, &number);
    if (status) {
        if (spare.bytes) spare_add(s, spare);
        return status;
    }
    uint8_t *base = spare_fit(spare, bytes);
    if (!base) {
        slab_numbers_unopen(s, count, bytes, number);
        return VEL_E_NOMEM;
    }
    slab_numbers_take(s, number, count, base);
    region *r = &s->p->regions[number];
    r->class = CLASS_LARGE;
    r->touched = bytes;
    *slab_hold_tail(s, number) = (slab_mapping){1, base, bytes};
    s->p->large_used = true;
    slab_used_add(s, (int64_t)(bytes - LARGE_TAIL));
    *out = number << SLAB_REF_REGION_SHIFT;
    return VEL_OK;
}

void slab_large_free(vel_slab *s, uint32_t number) {
    struct slab_private *p = s->p;
    large_spare freed = {s->bases[number], p->regions[number].touched};
    bool unreferenced = mapping_unref(slab_hold_tail(s, number));
    slab_numbers_give(s, number, region_count(freed.bytes));
    slab_used_add(s, -(int64_t)(freed.bytes - LARGE_TAIL));
    slab_memory_add(s, -(int64_t)freed.bytes);
    if (!unreferenced) return;  /* the last slab_release unmaps it */
    if (freed.bytes > SPARE_BYTES_MAX) {
        slab_unmap(freed.base, freed.bytes);
        return;
    }
    while (p->large_spare_count == LARGE_SPARES_MAX ||
           p->large_spare_bytes + freed.bytes > SPARE_BYTES_MAX)
        slab_large_spare_drop(s);
    spare_add(s, freed);
    p->large_used = true;
}
