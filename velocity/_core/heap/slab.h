/* slab.h: memory for records and table leaves, outside Python's heap (Bonwick 1994).
 *
 * A slab names each block by a 34-bit reference. The reference is the number of an 8-byte granule
 * in a virtual array of regions. A region has SLAB_REGION_SIZE bytes, is aligned to its size, and
 * holds blocks of one size class. Classes are the multiples of 8 up to 128 bytes, then eight steps
 * per power of two up to SLAB_BLOCK_SIZE_MAX. A larger block has regions of its own and takes
 * whole pages.
 *
 * Free blocks of a class are linked through themselves and are used first. When the last block of a
 * region is freed, the region goes back to the system. A few spare regions, with one region's bytes
 * together, are kept so that this does not happen again and again. The regions of freed large
 * blocks are kept for the next ones until slab_trim, up to the size of the largest document.
 * Regions are anonymous mappings. They are touched from the front, so memory is taken page by page.
 * A class with SLAB_HUGE_REGIONS regions or more asks for huge pages; for small databases these
 * would only waste memory. It asks when a region is opened or, if the opener would have to wait,
 * when the region is full.
 *
 * Region numbers start at 1, so no block has reference 0. Only its owner moves a block. Contents
 * are raw memory. A block whose class is a power of two is aligned to its size, at most to a page.
 *
 * Threads: whoever changes a slab holds the owner's commit lock. slab_at needs no lock for a
 * reference that the reader got by an acquire load while it was pinned (epoch.h), because `bases`
 * is reserved once for the largest count and never moves.
 */
#ifndef VEL_SLAB_H
#define VEL_SLAB_H

#include "base/base.h"

#define SLAB_REGION_BITS 21
#define SLAB_REGION_SIZE ((uint64_t)1 << SLAB_REGION_BITS)
#define SLAB_GRANULE_BITS 3
#define SLAB_REF_BITS 34                                   /* 128 GiB */
#define SLAB_REF_REGION_SHIFT (SLAB_REGION_BITS - SLAB_GRANULE_BITS)
#define SLAB_REGIONS_MAX ((uint64_t)1 << (SLAB_REF_BITS - SLAB_REF_REGION_SHIFT))
#define SLAB_BLOCK_SIZE_MAX ((uint64_t)512 << 10)          /* bytes; largest class */
#define SLAB_HUGE_REGIONS 2                                /* of a class: it then gets huge pages */

typedef uint64_t vel_ref;  /* granule number; 0: none */

typedef struct vel_slab vel_slab;
struct vel_slab {
    uint8_t **bases;        /* SLAB_REGIONS_MAX pointers, reserved; region number -> address */
    char pad[56];           /* readers read what is above, writers write what is below */
    uint64_t memory;        /* bytes touched, bookkeeping included; commit lock, read relaxed */
    uint64_t used;          /* bytes of blocks handed out (rounded to their class); likewise */
    uint64_t budget;        /* bytes that `memory + charged` may not pass; 0: none */
    uint64_t charged;       /* bytes of others' memory counted against budget (names, heap, ...) */
    bool spare_needed;      /* no region of huge pages is ready for the next need; commit lock */
    bool has_preallocator;       /* a thread answers spare_needed; commit lock */
    bool trims;             /* large blocks have left what slab_trim gives back; commit lock */
    struct slab_private *p; /* classes and regions: slab.c */
};

vel_status slab_open(vel_slab *s, uint64_t budget);
/* Unmap everything, also blocks in use. A slab that was zeroed and never opened may be closed. */
void slab_close(vel_slab *s);

/* Allocate size bytes (1 .. 4 GiB - 1). Returns: VEL_OK with *out; VEL_E_MEMORY_LIMIT when the
 * budget has no room (a free block of the class is always usable); VEL_E_NOMEM. Cost: constant; a
 * new region costs a system call. */
vel_status slab_alloc(vel_slab *s, uint64_t size, vel_ref *out);
/* Prefetch the block that slab_alloc would hand out next: it may have been freed long ago, and
 * slab_alloc reads its link. size: at least 1. */
void slab_prefetch(const vel_slab *s, uint64_t size);
void slab_free(vel_slab *s, vel_ref ref);
/* A large block that outlives its slab while somebody holds it. */
typedef struct {
    uint64_t holds;         /* atomic; the slab has one until the block is freed */
    uint8_t *base;          /* of the mapping, at whose end this lies */
    uint64_t bytes;
} slab_mapping;
/* Hold a block larger than SLAB_BLOCK_SIZE_MAX, so that its content stays until slab_release.
 * Requires: pinned. */
slab_mapping *slab_hold(const vel_slab *s, vel_ref ref);
void slab_release(slab_mapping *m);
/* Give back the regions kept for large blocks, unless such a block came or went since the last
 * call. */
void slab_trim(vel_slab *s);
/* How many bytes the block really has: those of its class. */
uint64_t slab_block_size(const vel_slab *s, vel_ref ref);
/* What slab_block_size would return for a block of `size` bytes. Allocates nothing. */
uint64_t slab_class_size(uint64_t size);
/* Count memory of others against the budget. With positive bytes it returns VEL_E_MEMORY_LIMIT when
 * there is no room. */
vel_status slab_charge(vel_slab *s, int64_t bytes);
void slab_uncharge(vel_slab *s, uint64_t bytes);

VEL_INLINE uint8_t *slab_at(const vel_slab *s, vel_ref ref) {
    return s->bases[ref >> SLAB_REF_REGION_SHIFT] +
           ((ref & (((uint64_t)1 << SLAB_REF_REGION_SHIFT) - 1)) << SLAB_GRANULE_BITS);
}

/* Prepare a region before it is needed, because clearing its huge page takes as long as hundreds of
 * writes. slab_spare_map needs no lock and returns NULL when there is no memory. slab_spare_add
 * requires the commit lock; it unmaps the region when the budget is nearly used up. */
uint8_t *slab_spare_map(void);
void slab_spare_add(vel_slab *s, uint8_t *base);

/* --- slab_defragment.c: a class keeps the memory of its free blocks while others lie behind them
 * --- */

/* Give back the free blocks at the end of each class, and let the first free ones be used first.
 * False: there was no memory for that. */
bool slab_sort(vel_slab *s);
/* If a block lies behind the place where its class could end, allocate one further in front. The
 * owner moves the contents there. Otherwise it returns 0. Requires: slab_sort, and no other
 * allocation or freeing since. */
vel_ref slab_relocation_target(vel_slab *s, vel_ref ref);
/* Returns the block that it is given, or a copy for its owner to use instead. */
typedef vel_ref (*block_mover)(void *context, vel_ref ref);

/* Check every invariant (debug and tests): free counts, no block twice, sums. Requires: commit
 * lock. Returns VEL_OK or VEL_E_CORRUPT with *why; VEL_E_NOMEM. */
vel_status slab_check(const vel_slab *s, const char **why);

#endif
