/* slab.h: a slab allocator for records and table leaves, outside Python's heap (Bonwick 1994).
 *
 * Each block is identified by a 34-bit reference: the number of an 8-byte granule in a virtual
 * array of regions. A region has SLAB_REGION_SIZE bytes, is aligned to its size, and holds blocks
 * of one size class. Classes are the multiples of 8 up to 128 bytes, then eight steps per power of
 * two up to SLAB_BLOCK_SIZE_MAX. A larger block has regions of its own and occupies full pages.
 *
 * The free blocks of a class form an intrusive list and are reused first. When the last block of a
 * region is freed, the region is returned to the operating system. To avoid thrashing, a few spare
 * regions are kept, with about one region's worth of touched bytes in total. The mappings of
 * freed large blocks are kept for reuse until slab_trim, up to the size of the largest document.
 * Regions are anonymous mappings that are touched from the front, so memory is committed page by
 * page. A class with SLAB_HUGE_REGIONS regions or more requests huge pages; in a small database
 * they would only waste memory. The request is made when a region is opened or, if that would stall
 * the allocating thread, when the region is full.
 *
 * Region numbers start at 1, so no block has reference 0. Only its owner moves a block. Contents
 * are uninitialized. A block whose class is a power of two is aligned to its size, at most to a
 * page.
 *
 * Threads: changing a slab requires the owner's commit lock. slab_at needs no lock for a reference
 * that the reader obtained by an acquire load while pinned (epoch.h), because `bases` is reserved
 * once at its maximum size and never moves.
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
#define SLAB_HUGE_REGIONS 2                                /* huge-page threshold, per class */

typedef uint64_t vel_ref;  /* granule number; 0: none */

typedef struct vel_slab vel_slab;
struct vel_slab {
    uint8_t **bases;        /* SLAB_REGIONS_MAX pointers, reserved; region number -> address */
    char pad[56];           /* separates the readers' cache line from the writers' */
    uint64_t memory;        /* bytes touched, bookkeeping included; commit lock, read relaxed */
    uint64_t used;          /* bytes of allocated blocks, rounded up to their class; likewise */
    uint64_t budget;        /* limit on `memory + charged`; 0: none */
    uint64_t charged;       /* external bytes charged to the budget (name dictionary, heap, ...) */
    bool soft;              /* the budget releases spares, but no allocation fails because of it */
    bool overdraws;         /* like `soft`, but temporary: see slab_alloc; commit lock */
    bool spare_needed;      /* a spare huge-page region should be preallocated; commit lock */
    bool has_preallocator;  /* a thread services spare_needed; commit lock */
    bool trims;             /* slab_trim may have spares to release; commit lock */
    struct slab_private *p; /* classes and regions: slab.c */
};

vel_status slab_open(vel_slab *s, uint64_t budget);
/* Unmap everything, including blocks in use. Accepts a zeroed slab that was never opened. */
void slab_close(vel_slab *s);
VEL_INLINE bool slab_is_open(const vel_slab *s) { return s->p != NULL; }

/* Allocate `size` bytes (1 .. 4 GiB - 1). Returns VEL_OK with *out; VEL_E_MEMORY_LIMIT if the
 * budget would be exceeded; or VEL_E_NOMEM. Cost: constant; a new region costs a system call.
 *
 * A free block of the class is usable at the budget. However, the blocks that a class gains with
 * `overdraws` are reserved for such allocations until the slab is within its budget again.
 * Otherwise other allocations would take them, and the excess would keep growing. */
vel_status slab_alloc(vel_slab *s, uint64_t size, vel_ref *out);
/* Prefetch the block that slab_alloc would return next: it may have been freed long ago, and
 * slab_alloc reads its link. Requires: size >= 1. */
void slab_prefetch(const vel_slab *s, uint64_t size);
void slab_free(vel_slab *s, vel_ref ref);
/* The reference-counted mapping of a large block. It may outlive its slab. */
typedef struct {
    uint64_t holds;         /* atomic reference count; the slab has one until the block is freed */
    uint8_t *base;          /* start of the mapping; this struct is at its end */
    uint64_t bytes;
} slab_mapping;
/* Acquire a reference to a block larger than SLAB_BLOCK_SIZE_MAX, so that its contents stay valid
 * until slab_release. Requires: pinned. */
slab_mapping *slab_hold(const vel_slab *s, vel_ref ref);
void slab_release(slab_mapping *m);
/* Release the spare mappings of large blocks, unless such a block was allocated or freed since the
 * last call. Likewise release the small spare regions that exceed one region's worth in total. */
void slab_trim(vel_slab *s);
/* Release one spare mapping or region. Returns false if there is none. */
bool slab_spare_drop(vel_slab *s);
/* The usable size of a block: that of its class. */
uint64_t slab_block_size(const vel_slab *s, vel_ref ref);
/* The number of the class that holds 1 to SLAB_BLOCK_SIZE_MAX bytes. The smallest is 0. */
VEL_INLINE unsigned slab_class_of(uint64_t size) {
    if (size <= 128) return (unsigned)((size + 7) / 8 - 1);
    uint64_t last = size - 1;
    unsigned top = 63 - (unsigned)__builtin_clzll(last);
    return 16 + (top - 7) * 8 + ((last >> (top - 3)) & 7);
}
/* The result of slab_block_size for a block of `size` bytes. Allocates nothing. */
uint64_t slab_class_size(uint64_t size);
/* Charge external memory to the budget. For positive `bytes`, returns VEL_E_MEMORY_LIMIT if the
 * budget would be exceeded. */
vel_status slab_charge(vel_slab *s, int64_t bytes);
void slab_uncharge(vel_slab *s, uint64_t bytes);

/* Bytes of allocated blocks and of charges. Needs no lock. */
VEL_INLINE uint64_t slab_in_use(const vel_slab *s) {
    return atomic_get_relaxed(&s->used) + atomic_get_relaxed(&s->charged);
}

VEL_INLINE uint8_t *slab_at(const vel_slab *s, vel_ref ref) {
    return s->bases[ref >> SLAB_REF_REGION_SHIFT] +
           ((ref & (((uint64_t)1 << SLAB_REF_REGION_SHIFT) - 1)) << SLAB_GRANULE_BITS);
}

/* Preallocate a region, because zeroing its huge page takes as long as hundreds of writes.
 * slab_spare_map needs no lock and returns NULL if out of memory. slab_spare_add requires the
 * commit lock; it unmaps the region if the budget is nearly exhausted. */
uint8_t *slab_spare_map(void);
void slab_spare_add(vel_slab *s, uint8_t *base);

/* --- slab_defragment.c: free blocks hold memory while used blocks follow them ----------------- */

/* Bytes of the free blocks of all classes. Cost: linear in the number of regions. */
uint64_t slab_free_bytes(const vel_slab *s);
/* Release the free blocks at the end of each class, and order the free lists so that the lowest
 * blocks are reused first. Returns false if out of memory. */
bool slab_sort(vel_slab *s);
/* If a block lies beyond the end that its class would have without free blocks, allocate a lower
 * block, to which the owner moves the contents. Otherwise return 0. Requires: slab_sort was called,
 * and nothing else was allocated or freed since. */
vel_ref slab_relocation_target(vel_slab *s, vel_ref ref);
/* Returns either `ref` or a copy of the block, which its owner must use instead. */
typedef vel_ref (*block_mover)(void *context, vel_ref ref);

/* Check every invariant (debug and tests): free counts, no double frees, totals. Requires: commit
 * lock. Returns VEL_OK or VEL_E_CORRUPT with *why; VEL_E_NOMEM. */
vel_status slab_check(const vel_slab *s, const char **why);

#endif
