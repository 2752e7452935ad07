/* slab_defragment.c: moves the free blocks of each class to its end. See slab.h.
 *
 * The blocks of a class are ordered by reference, except that its fresh region comes last. */
#include "heap/slab_region.h"

#define BLOCKS_MAX (SLAB_REGION_SIZE >> SLAB_GRANULE_BITS)

static uint64_t position_of(const slab_class *c, vel_ref ref) {
    return ref | (uint64_t)(ref >> SLAB_REF_REGION_SHIFT == c->fresh) << SLAB_REF_BITS;
}

static bool has_bit(const uint64_t *bits, uint32_t at) { return bits[at / 64] >> at % 64 & 1; }

/* Truncate a region after its last used block. It becomes the fresh region of its class. */
static void region_truncate(vel_slab *s, uint32_t number, const uint64_t *unused) {
    region *r = &s->p->regions[number];
    slab_class *c = &s->p->classes[r->class];
    while (has_bit(unused, r->opened - 1)) r->opened--;
    if (r->opened == c->capacity) return;
    c->fresh = number;
    uint64_t kept = platform_page_ceil((uint64_t)r->opened * c->size);
    if (kept >= r->touched) return;
    if (r->huge) platform_advise_huge(s->bases[number], SLAB_REGION_SIZE, false);
    if (!platform_discard(s->bases[number] + kept, r->touched - kept)) return;
    slab_memory_add(s, -(int64_t)(r->touched - kept));
    r->touched = kept;
    r->huge = 0;
}

/* Sort the free list of a region, and push the region onto its class's partial list. *left is the
 * number of the class's free blocks that later regions have not accounted for. */
static void region_sort(vel_slab *s, uint32_t number, uint64_t *unused, uint64_t *left) {
    region *r = &s->p->regions[number];
    slab_class *c = &s->p->classes[r->class];
    uint32_t granules = c->size >> SLAB_GRANULE_BITS;
    vel_ref first = (vel_ref)number << SLAB_REF_REGION_SHIFT;
    bool last = !c->end;
    uint64_t here = *left < r->opened ? *left : r->opened, staying = r->opened - here;
    *left -= here;
    memset(unused, 0, (r->opened + 63) / 64 * sizeof *unused);
    for (; r->free != NO_BLOCK; r->free = slab_link_read(slab_at(s, first | r->free)))
        unused[r->free / granules / 64] |= (uint64_t)1 << r->free / granules % 64;
    if (last) region_truncate(s, number, unused);
    if (last || here) c->end = position_of(c, first) + staying * granules;
    if (r->used == r->opened) return;
    for (uint32_t block = r->opened; block-- > 0;) {
        if (!has_bit(unused, block)) continue;
        slab_link_write(slab_at(s, first | block * granules), r->free);
        r->free = block * granules;
    }
    slab_partial_push(s, c, number);
}

uint64_t slab_free_bytes(const vel_slab *s) {
    uint64_t bytes = 0;
    for (uint64_t number = 1; number <= s->p->numbers_high; number++) {
        const region *r = &s->p->regions[number];
        if (s->bases[number] && r->class < CLASS_COUNT)
            bytes += (uint64_t)(r->opened - r->used) * s->p->classes[r->class].size;
    }
    return bytes;
}

bool slab_sort(vel_slab *s) {
    struct slab_private *p = s->p;
    uint64_t left[CLASS_COUNT] = {0}, *unused = malloc(BLOCKS_MAX / 8);
    if (!unused) return false;
    for (uint64_t number = 1; number <= p->numbers_high; number++) {
        const region *r = &p->regions[number];
        if (s->bases[number] && r->class < CLASS_COUNT) left[r->class] += r->opened - r->used;
    }
    for (unsigned class = 0; class < CLASS_COUNT; class++) {
        slab_class *c = &p->classes[class];
        c->end = c->partial = 0;
        if (c->fresh) region_sort(s, c->fresh, unused, &left[class]);
    }
    for (uint32_t number = (uint32_t)p->numbers_high; number; number--) {
        const region *r = &p->regions[number];
        if (s->bases[number] && r->class < CLASS_COUNT && p->classes[r->class].fresh != number)
            region_sort(s, number, unused, &left[r->class]);
    }
    free(unused);
    return true;
}

vel_ref slab_relocation_target(vel_slab *s, vel_ref ref) {
    const region *r = &s->p->regions[ref >> SLAB_REF_REGION_SHIFT];
    if (r->class >= CLASS_COUNT) return 0;
    const slab_class *c = &s->p->classes[r->class];
    vel_ref better = 0;
    if (position_of(c, ref) < c->end || slab_alloc(s, c->size, &better)) return 0;
    vel_assert(position_of(c, better) < c->end);
    return better;
}
