/* slab_region.c: see slab_region.h. Region numbers, mappings, spares and the budget. */
#include "heap/slab_region.h"

#include <sys/mman.h>

uint64_t slab_bookkeeping_size(uint64_t numbers_high) {
    return sizeof(struct slab_private) + page_ceil((numbers_high + 1) * sizeof(uint8_t *)) +
           page_ceil((numbers_high + 1) * sizeof(region));
}

/* Mapping and unmapping. */

void *slab_map(uint64_t size) {
    void *at = mmap(NULL, size, PROT_READ | PROT_WRITE,
                    MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    return at == MAP_FAILED ? NULL : at;
}

static uint8_t *map_region(void) {
    const uint64_t size = SLAB_REGION_SIZE;
    uint8_t *at = slab_map(size);
    /* Mappings are usually adjacent, so after one aligned region the next is aligned too. */
    if (!at || !((uintptr_t)at & (size - 1))) return at;
    munmap(at, size);
    at = slab_map(2 * size);
    if (!at) return NULL;
    uint64_t skip = (size - ((uintptr_t)at & (size - 1))) & (size - 1);
    if (skip) munmap(at, skip);
    munmap(at + skip + size, size - skip);
    return at + skip;
}

void slab_unmap(void *at, uint64_t size) {
    ASAN_UNPOISON_MEMORY_REGION(at, size);  /* a later mapping must not inherit the poisoning */
    munmap(at, size);
}

/* Region numbers. */

/* The first of the lowest `count` consecutive free numbers, or 0 if there are none. */
static uint64_t numbers_find(const vel_slab *s, uint64_t count) {
    uint64_t run = 0;
    for (uint64_t number = s->p->numbers_low; number < SLAB_REGIONS_MAX; number++) {
        if (number > s->p->numbers_high) {  /* all higher numbers are free */
            uint64_t first = number - run;
            return first + count <= SLAB_REGIONS_MAX ? first : 0;
        }
        run = s->bases[number] ? 0 : run + 1;
        if (run == count) return number - count + 1;
    }
    return 0;
}

void slab_numbers_take(vel_slab *s, uint64_t first, uint64_t count, uint8_t *base) {
    struct slab_private *p = s->p;
    for (uint64_t i = 0; i < count; i++) {
        s->bases[first + i] = base + i * SLAB_REGION_SIZE;
        p->regions[first + i] = (region){.class = CLASS_LARGE_REST, .free = NO_BLOCK};
    }
    if (first == p->numbers_low) p->numbers_low = first + count;
    if (first + count - 1 > p->numbers_high) p->numbers_high = first + count - 1;
}

void slab_numbers_give(vel_slab *s, uint64_t first, uint64_t count) {
    for (uint64_t i = 0; i < count; i++) {
        s->bases[first + i] = NULL;
        s->p->regions[first + i].class = CLASS_NONE;
    }
    if (first < s->p->numbers_low) s->p->numbers_low = first;
}

/* Spares and the budget. */

static void region_unmap(vel_slab *s, uint32_t number) {
    region *r = &s->p->regions[number];
    slab_unmap(s->bases[number], SLAB_REGION_SIZE);
    slab_memory_add(s, -(int64_t)r->touched);
    slab_numbers_give(s, number, 1);
}

static uint32_t spare_remove(vel_slab *s, uint32_t at) {
    struct slab_private *p = s->p;
    uint32_t number = p->spares[at];
    p->spares[at] = p->spares[--p->spare_count];
    p->spare_bytes -= p->regions[number].touched;
    return number;
}

/* Take a spare with the requested page size, or return 0. Small pages that are already touched
 * would prevent a huge page, and a small class must not take a huge one. */
static uint32_t spare_take(vel_slab *s, bool huge) {
    struct slab_private *p = s->p;
    for (uint32_t at = p->spare_count; at-- > 0;)
        if (huge == p->regions[p->spares[at]].huge) return spare_remove(s, at);
    return 0;
}

bool slab_spare_drop(vel_slab *s) {
    if (slab_large_spare_drop(s)) return true;
    if (!s->p->spare_count) return false;
    region_unmap(s, spare_remove(s, s->p->spare_count - 1));
    return true;
}

/* Spares are released to stay within the budget. */
vel_status slab_memory_take(vel_slab *s, uint64_t bytes) {
    while (s->budget && s->memory + s->charged + bytes > s->budget) {
        if (slab_spare_drop(s)) continue;
        if (s->soft || s->overdraws) break;
        return VEL_E_MEMORY_LIMIT;
    }
    slab_memory_add(s, (int64_t)bytes);
    return VEL_OK;
}

vel_status slab_charge(vel_slab *s, int64_t bytes) {
    if (bytes <= 0) {
        slab_uncharge(s, (uint64_t)-bytes);
        return VEL_OK;
    }
    vel_status status = slab_memory_take(s, (uint64_t)bytes);
    if (status) return status;
    slab_memory_add(s, -bytes);
    atomic_set_relaxed(&s->charged, s->charged + (uint64_t)bytes);
    return VEL_OK;
}

void slab_uncharge(vel_slab *s, uint64_t bytes) {
    vel_assert(s->charged >= bytes);
    atomic_set_relaxed(&s->charged, s->charged - bytes);
}

vel_status slab_numbers_open(vel_slab *s, uint64_t count, uint64_t bytes, uint64_t *number) {
    *number = numbers_find(s, count);
    if (!*number) return VEL_E_MEMORY_LIMIT;  /* the reference space is exhausted */
    uint64_t high = s->p->numbers_high, last = *number + count - 1;
    uint64_t more = last > high ? slab_bookkeeping_size(last) - slab_bookkeeping_size(high) : 0;
    return slab_memory_take(s, bytes + more);
}

void slab_numbers_unopen(vel_slab *s, uint64_t count, uint64_t bytes, uint64_t number) {
    uint64_t high = s->p->numbers_high, last = number + count - 1;
    uint64_t more = last > high ? slab_bookkeeping_size(last) - slab_bookkeeping_size(high) : 0;
    slab_memory_add(s, -(int64_t)(bytes + more));
}

/* Regions of the standard size. */

static vel_status region_map(vel_slab *s, bool huge, uint64_t *number) {
    uint64_t bytes = huge ? SLAB_REGION_SIZE : 0;
    vel_status status = slab_numbers_open(s, 1, bytes, number);
    if (status) return status;
    uint8_t *base = map_region();
    if (!base) {
        slab_numbers_unopen(s, 1, bytes, *number);
        return VEL_E_NOMEM;
    }
    /* If huge pages are the system default, opt out explicitly, or one block would cost 2 MiB. */
    platform_advise_huge(base, SLAB_REGION_SIZE, huge);
    slab_numbers_take(s, *number, 1, base);
    s->p->regions[*number].touched = bytes;
    s->p->regions[*number].huge = huge;
    return VEL_OK;
}

vel_status slab_region_open(vel_slab *s, bool huge, uint64_t *number) {
    *number = spare_take(s, huge);
    s->spare_needed |= huge;
    if (*number) return VEL_OK;
    /* Zeroing a huge page can take milliseconds. If there is a preallocator but it has fallen
     * behind, use small pages, which spreads the cost over many writes. */
    bool now = huge && !s->has_preallocator && !s->overdraws;
    vel_status status = region_map(s, now, number);
    /* Also use small pages close to the budget. */
    if (status == VEL_E_MEMORY_LIMIT && now) status = region_map(s, false, number);
    return status;
}

/* Small spares have an allowance of their own. Otherwise one huge spare would exclude them all, and
 * a class that keeps emptying, as those of a queue's jobs do, would map a region each time. */
static bool spare_fits(const struct slab_private *p, const region *r) {
    uint64_t small = r->touched;
    for (uint32_t at = 0; at < p->spare_count; at++)
        if (!p->regions[p->spares[at]].huge) small += p->regions[p->spares[at]].touched;
    return p->spare_count < SPARES_MAX &&
           (p->spare_bytes + r->touched <= SLAB_REGION_SIZE || small <= SLAB_REGION_SIZE / 4);
}

void slab_region_close(vel_slab *s, uint32_t number) {
    struct slab_private *p = s->p;
    region *r = &p->regions[number];
    r->class = CLASS_SPARE;
    if (spare_fits(p, r) && !slab_exceeds_budget(s)) {
        p->spares[p->spare_count++] = number;
        p->spare_bytes += r->touched;
        p->region_closed = true;
        s->trims |= p->spare_bytes > SLAB_REGION_SIZE;
    } else {
        region_unmap(s, number);
    }
}

void slab_trim(vel_slab *s) {
    struct slab_private *p = s->p;
    uint32_t small;
    while (!p->large_used && slab_large_spare_drop(s)) {}
    while (!p->region_closed && p->spare_bytes > SLAB_REGION_SIZE && (small = spare_take(s, false)))
        region_unmap(s, small);
    s->trims = p->large_spare_count || (p->region_closed && p->spare_bytes > SLAB_REGION_SIZE);
    p->large_used = p->region_closed = false;
}

uint8_t *slab_spare_map(void) {
    uint8_t *base = map_region();
    if (!base) return NULL;
    platform_advise_huge(base, SLAB_REGION_SIZE, true);
    for (uint64_t at = 0; at < SLAB_REGION_SIZE; at += ACCOUNT_PAGE)
        *(volatile uint8_t *)(base + at) = 0;
    return base;
}

void slab_spare_add(vel_slab *s, uint8_t *base) {
    struct slab_private *p = s->p;
    uint64_t number;
    bool near = s->budget && s->memory + s->charged + 2 * SLAB_REGION_SIZE > s->budget;
    if (near || p->spare_count == SPARES_MAX ||
        slab_numbers_open(s, 1, SLAB_REGION_SIZE, &number)) {
        slab_unmap(base, SLAB_REGION_SIZE);
        return;
    }
    slab_numbers_take(s, number, 1, base);
    region *r = &p->regions[number];
    r->class = CLASS_SPARE;
    r->touched = SLAB_REGION_SIZE;
    r->huge = 1;
    p->spares[p->spare_count++] = (uint32_t)number;
    p->spare_bytes += SLAB_REGION_SIZE;
}
