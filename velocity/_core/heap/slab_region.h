/* slab_region.h: regions and size classes. Private to the slab's own files.
 *
 * The bookkeeping is one mapping, virtually reserved for SLAB_REGIONS_MAX regions and touched from
 * the front: `bases`, then a struct region per region number. A region number is free when its base
 * is NULL.
 */
#ifndef VEL_SLAB_REGION_H
#define VEL_SLAB_REGION_H

#include "heap/slab.h"
#include "platform/pages.h"

#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/asan_interface.h>
#else
#define ASAN_POISON_MEMORY_REGION(at, size) ((void)(at), (void)(size))
#define ASAN_UNPOISON_MEMORY_REGION(at, size) ((void)(at), (void)(size))
#endif

#define ACCOUNT_PAGE ((uint64_t)4096)  /* unit of accounting, independent of the page size */
#define CLASS_COUNT 112
#define CLASS_NONE 0xFF             /* region number not in use */
#define CLASS_LARGE 0xFE            /* first region of a block that has regions of its own */
#define CLASS_LARGE_REST 0xFD
#define CLASS_SPARE 0xFC            /* mapped, no class */
#define SPARES_MAX 16
#define LARGE_SPARES_MAX 16
#define NO_BLOCK UINT32_MAX
#define GRANULE_MASK (((uint64_t)1 << SLAB_REF_REGION_SHIFT) - 1)

typedef struct {
    uint64_t touched;      /* bytes counted in slab.memory; pages beyond were never touched */
    uint32_t opened;       /* length of the prefix of blocks that have ever been allocated */
    uint32_t used;         /* blocks currently allocated */
    uint32_t free;         /* granule of the first freed block, or NO_BLOCK */
    uint32_t previous;     /* links of the class's partial list, 0: none */
    uint32_t next;
    uint8_t class;
    uint8_t huge;          /* huge pages were requested, so the entire region counts as touched */
    uint16_t _pad;
} region;

typedef struct {
    uint32_t size;         /* bytes per block */
    uint32_t capacity;     /* blocks per region */
    uint32_t regions;
    uint32_t fresh;        /* region with blocks that were never allocated, 0: none */
    uint32_t partial;      /* first region with freed blocks, 0: none */
    bool overdrawn;        /* it has gained blocks beyond the budget */
    uint64_t used;         /* blocks currently allocated */
    uint64_t quota;        /* if overdrawn: `used` before the first of those blocks */
    uint64_t end;          /* after slab_sort: where the class would end without free blocks */
} slab_class;

#define LARGE_TAIL sizeof(slab_mapping)  /* bytes at the end of a large block's mapping */
/* The size of the mapping for a large block: whole pages, since it may be split there. */
VEL_INLINE uint64_t slab_large_bytes(uint64_t size) {
    return platform_page_ceil(size + LARGE_TAIL);
}

typedef struct { uint8_t *base; uint64_t bytes; } large_spare;  /* a mapping; 0 bytes: none */

struct slab_private {
    region *regions;       /* SLAB_REGIONS_MAX, by number; follows `bases` in the same mapping */
    uint64_t numbers_high; /* largest region number ever used */
    uint64_t numbers_low;  /* every lower number is in use */
    uint64_t spare_bytes;  /* touched bytes of the spares */
    uint32_t spare_count;
    uint32_t spares[SPARES_MAX];
    uint64_t large_spare_bytes;
    uint32_t large_spare_count;
    bool large_used;       /* a large block was allocated or freed since the last slab_trim */
    bool region_closed;    /* a region has become a spare since then */
    large_spare large_spares[LARGE_SPARES_MAX];  /* slab_large.c; the oldest first */
    slab_class classes[CLASS_COUNT];
};

#define SLAB_BOOKKEEPING_MAP_SIZE (SLAB_REGIONS_MAX * (sizeof(uint8_t *) + sizeof(region)))

VEL_INLINE uint64_t page_ceil(uint64_t bytes) {
    return (bytes + ACCOUNT_PAGE - 1) & ~(ACCOUNT_PAGE - 1);
}
VEL_INLINE void slab_memory_add(vel_slab *s, int64_t bytes) {
    atomic_set_relaxed(&s->memory, s->memory + (uint64_t)bytes);
}
VEL_INLINE bool slab_exceeds_budget(const vel_slab *s) {
    return s->budget && !s->soft && s->memory + s->charged > s->budget;
}
VEL_INLINE void slab_used_add(vel_slab *s, int64_t bytes) {
    atomic_set_relaxed(&s->used, s->used + (uint64_t)bytes);
}

/* Bytes of bookkeeping touched when region numbers up to numbers_high were used. */
uint64_t slab_bookkeeping_size(uint64_t numbers_high);
/* Account for bytes before they are touched, freeing spares if the budget requires it. Returns
 * VEL_OK or VEL_E_MEMORY_LIMIT. */
vel_status slab_memory_take(vel_slab *s, uint64_t bytes);

/* Map `size` bytes, with page alignment only. Returns NULL if out of memory. */
void *slab_map(uint64_t size);
void slab_unmap(void *at, uint64_t size);

/* Get a region of class CLASS_SPARE, from the spares or newly mapped. Its touched bytes are
 * counted. */
vel_status slab_region_open(vel_slab *s, bool huge, uint64_t *number);
/* Close an empty region. It becomes a spare or is unmapped. */
void slab_region_close(vel_slab *s, uint32_t number);

/* Ranges of consecutive region numbers. slab_numbers_open finds `count` free numbers and accounts
 * for `bytes` and the bookkeeping; _unopen rolls that back. _take assigns the numbers to the
 * mapping at `base`, and _give frees them. */
vel_status slab_numbers_open(vel_slab *s, uint64_t count, uint64_t bytes, uint64_t *number);
void slab_numbers_unopen(vel_slab *s, uint64_t count, uint64_t bytes, uint64_t number);
void slab_numbers_take(vel_slab *s, uint64_t first, uint64_t count, uint8_t *base);
void slab_numbers_give(vel_slab *s, uint64_t first, uint64_t count);

/* A block larger than the largest class. */
vel_status slab_large_alloc(vel_slab *s, uint64_t size, vel_ref *out);
void slab_large_free(vel_slab *s, uint32_t number);
slab_mapping *slab_hold_tail(const vel_slab *s, uint64_t number);
/* Unmap the oldest spare mapping. Returns false if there is none. */
bool slab_large_spare_drop(vel_slab *s);

/* Push a region with freed blocks onto the front of its class's partial list. */
void slab_partial_push(vel_slab *s, slab_class *c, uint32_t number);

/* Read or write the link in a freed block, bypassing AddressSanitizer's poisoning. */
__attribute__((no_sanitize("address")))
static inline uint32_t slab_link_read(const uint8_t *block) {
    return *(const uint32_t *)(const void *)block;
}
__attribute__((no_sanitize("address")))
static inline void slab_link_write(uint8_t *block, uint32_t link) {
    *(uint32_t *)(void *)block = link;
}

#endif
