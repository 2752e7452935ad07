/* table.h: the hash table from ids to blocks. It uses extendible hashing (Fagin 1979): a directory
 * of small leaves, each with open addressing and linear probing.
 *
 * A slot has 8 bytes: a 30-bit tag (the top bits of the id's hash) above a 34-bit slab reference.
 * EMPTY is 0. DELETED has reference 0 and a tag that is not 0 (the constant TABLE_DELETED). A used
 * slot always has a reference, so tags may have any value, also 0. Several ids can have one tag:
 * the caller compares the id in the record.
 *
 * The directory has 2^depth entries. The top `depth` bits of the tag choose the entry. A leaf has 8
 * to 4096 slots (a power of two) in one slab block, which is aligned to 64 bytes. The low bits of
 * the tag choose the slot where a probe starts. At most 85 % of the slots are used or deleted.
 *
 * A leaf doubles until it has 4096 slots, then it splits in two. So growth changes one leaf at a
 * time, which takes tens of microseconds. It reads no records, since tags hold all the bits it
 * needs (18 for the directory and 12 for the slot). Some leaves cannot split: their tags are equal
 * in every directory bit, or the directory would become too large for so few entries. These keep
 * doubling, so thousands of equal tags still work, but more slowly. The directory doubles by
 * copying pointers. Replaced leaves and directories are retired (epoch.h).
 *
 * A delete writes DELETED. If the next slot is EMPTY it writes EMPTY instead, and also clears the
 * preceding DELETED slots. A leaf with too many DELETED slots is rebuilt at the same size or
 * smaller. No probe examines more slots than the leaf has.
 *
 * It is not a Swiss table, whose control bytes would cost another CPU cache miss. Forcing its pages
 * into huge ones would stall threads for milliseconds.
 *
 * Threads: writers hold the owner's commit lock. Readers take no lock: they pin an epoch, then
 * probe. Writers change only the current leaf, so a reader that is still in a replaced leaf sees a
 * complete one, no older than its acquire load. A writer updates an existing id with a single
 * atomic store to its slot. While nobody holds the lock, a swap may do so too (write/lock_free.h).
 *
 * Ordering: a directory, a leaf or a block is filled with plain stores, and published by a release
 * store to `directory`, an entry or a slot. Readers acquire each of these in turn, which also shows
 * them the slab's base address for the reference. Beyond that:
 *   - An entry has a leaf's address and size in one word, and a slot has a tag and a reference, so
 *     no two loads have to agree. A published `depth` never changes.
 *   - Within a leaf, entries never move, and no slot on the way to one becomes EMPTY. A probe finds
 *     an id that is present throughout, whichever newer values of other slots it sees.
 *   - Writers load without atomics, because their lock orders all stores. `used` and `memory` are
 *     statistics.
 */
#ifndef VEL_TABLE_H
#define VEL_TABLE_H

#include "base/base.h"
#include "heap/epoch.h"
#include "heap/slab.h"

#define TABLE_TAG_BITS 30
#define TABLE_TAGS ((uint64_t)1 << TABLE_TAG_BITS)
#define TABLE_REF_MASK (((uint64_t)1 << SLAB_REF_BITS) - 1)
#define TABLE_EMPTY ((uint64_t)0)
#define TABLE_DELETED ((uint64_t)1 << SLAB_REF_BITS)
#define TABLE_LEAF_SLOTS_MAX 4096   /* a leaf of this size splits instead of doubling */
#define TABLE_DEPTH_MAX 18

VEL_INLINE uint64_t table_tag(uint64_t hash) { return hash >> (64 - TABLE_TAG_BITS); }
/* A hash that has this tag. */
VEL_INLINE uint64_t table_hash(uint64_t tag) { return tag << (64 - TABLE_TAG_BITS); }
VEL_INLINE uint64_t table_slot_value(uint64_t hash, vel_ref ref) {
    return table_tag(hash) << SLAB_REF_BITS | ref;
}
VEL_INLINE vel_ref table_slot_ref(uint64_t slot) { return slot & TABLE_REF_MASK; }

/* A directory is one slab block: depth, then 2^depth entries. An entry has one reference for
 * readers and one for writers, in the same cache line. */
typedef struct {
    uint64_t slots;   /* the leaf's address; the low 6 bits are log2 of its slots; atomic */
    vel_ref leaf;     /* its counts (table_leaf.h), for writers only; atomic */
} table_entry;
typedef struct {
    uint32_t depth;
    uint32_t _pad;
    table_entry entries[];
} table_directory;

typedef struct {
    table_directory *directory;  /* atomic; readers load with acquire */
    vel_slab *slab;
    epoch_limbo *limbo;
    uint64_t used;               /* slots that refer to a block; commit lock, read relaxed */
    uint64_t memory;             /* bytes of leaves and directory; likewise */
    vel_ref directory_ref;       /* the directory's block; commit lock */
    uint64_t reserved;           /* inserts that are reserved but not made yet; commit lock */
    uint64_t moved;              /* entries copied by growing and shrinking so far; commit lock */
} vel_table;

/* Returns VEL_OK, VEL_E_MEMORY_LIMIT or VEL_E_NOMEM. On failure *t is zeroed, which table_close
 * accepts. */
vel_status table_open(vel_table *t, vel_slab *slab, epoch_limbo *limbo);
/* Free the leaves and the directory immediately. Requires: no reader can reach the table (call
 * epoch_wait after unpublishing it). The caller owns the blocks that the slots refer to. */
void table_close(vel_table *t);

/* A lookup in progress. It returns each slot whose tag matches; the caller compares the id. */
typedef struct {
    const uint64_t *slots;  /* the leaf */
    uint64_t tag;
    uint32_t mask;          /* capacity - 1 */
    uint32_t at;            /* next slot to examine */
    uint32_t left;          /* slots left to examine; bounds the probe */
} table_probe;

/* Start a probe. Requires: pinned, or commit lock. */
VEL_INLINE void table_probe_begin(const vel_table *t, uint64_t hash, table_probe *p) {
    const table_directory *d = atomic_get_acquire(&t->directory);
    uint64_t tag = table_tag(hash);
    uint64_t entry = atomic_get_acquire(&d->entries[tag >> (TABLE_TAG_BITS - d->depth)].slots);
    p->slots = (const uint64_t *)(uintptr_t)(entry & ~(uint64_t)63);
    p->mask = (uint32_t)(((uint64_t)1 << (entry & 63)) - 1);
    p->tag = tag;
    p->at = (uint32_t)tag & p->mask;
    p->left = p->mask + 1;
}
/* The slot where the probe starts, for prefetching. */
VEL_INLINE const void *table_probe_home(const table_probe *p) { return &p->slots[p->at]; }

/* Prefetch the slots where a probe will start, and the next cache line if the probe may reach it
 * soon. Requires: pinned, or commit lock. */
VEL_INLINE void table_prefetch(const vel_table *t, uint64_t hash) {
    table_probe p;
    table_probe_begin(t, hash, &p);
    const uint64_t *home = table_probe_home(&p);
    __builtin_prefetch(home);
    __builtin_prefetch(home + 4);
}

/* Prefetch the leaf's counts, which an insert also reads. Requires: pinned, or commit lock. */
VEL_INLINE void table_prefetch_counts(const vel_table *t, uint64_t hash) {
    const table_directory *d = atomic_get_acquire(&t->directory);
    const table_entry *entry = &d->entries[table_tag(hash) >> (TABLE_TAG_BITS - d->depth)];
    __builtin_prefetch(slab_at(t->slab, atomic_get_acquire(&entry->leaf)), 1);
}

/* The reference of the next candidate, and its position in the leaf. Returns 0 when there is no
 * further candidate: the id is absent. */
VEL_INLINE vel_ref table_probe_next(table_probe *p, uint32_t *position) {
    while (p->left) {
        uint64_t slot = atomic_get_acquire(&p->slots[p->at]);
        uint32_t here = p->at;
        if (slot == TABLE_EMPTY) return 0;
        p->at = (p->at + 1) & p->mask;
        p->left--;
        if (slot >> SLAB_REF_BITS == p->tag && (slot & TABLE_REF_MASK)) {
            *position = here;
            return slot & TABLE_REF_MASK;
        }
    }
    return 0;
}

/* Whether any slot has the tag of `hash`. Requires: pinned, or commit lock. */
VEL_INLINE bool table_has_tag(const vel_table *t, uint64_t hash) {
    table_probe p;
    uint32_t position;
    table_probe_begin(t, hash, &p);
    return table_probe_next(&p, &position) != 0;
}

/* Writers. Require: commit lock. */

/* Called before each leaf is rebuilt. It may use the slab, but not this table. */
typedef struct { void (*call)(void *context); void *context; } table_step;
/* table_reserve, for a caller that has other work in between. */
vel_status table_reserve_in_steps(vel_table *t, const uint64_t *hashes, size_t count,
                                  table_step step);
/* Reserve capacity, so that the next `count` table_insert calls with these hashes cannot fail.
 * Intervening table_replace and table_remove calls do not consume it. Each call first drops the
 * unused part of the previous reservation. Returns VEL_OK, VEL_E_MEMORY_LIMIT or VEL_E_NOMEM. On
 * failure the table's contents are unchanged. */
VEL_INLINE vel_status table_reserve(vel_table *t, const uint64_t *hashes, size_t count) {
    return table_reserve_in_steps(t, hashes, count, (table_step){0});
}
VEL_INLINE void table_unreserve(vel_table *t) { t->reserved = 0; }
/* Insert a reference that is not in the table. Requires: reserved. */
void table_insert(vel_table *t, uint64_t hash, vel_ref ref);
/* Replace `old` by `ref` in its slot, by one release store. Requires: `old` is in the table under
 * hash. */
void table_replace(vel_table *t, uint64_t hash, vel_ref old, vel_ref ref);
/* Like table_replace, for a slot that a probe has just returned. */
VEL_INLINE void table_replace_found(const table_probe *p, uint32_t position, vel_ref ref) {
    uint64_t *slot = (uint64_t *)(uintptr_t)&p->slots[position];
    atomic_set_release(slot, p->tag << SLAB_REF_BITS | ref);
}
/* Remove a reference. Requires: `old` is in the table under hash. It may shrink a leaf, and never
 * fails: if memory is short or capacity is reserved, the rebuild is deferred. */
void table_remove(vel_table *t, uint64_t hash, vel_ref old);
/* Shrink the leaf of `hash` if it is at most a third full (the threshold of table_remove is an
 * eighth). Requires: nothing is reserved. */
void table_tighten(vel_table *t, uint64_t hash);
/* Call `move` for each block of the table itself. */
void table_move(vel_table *t, block_mover move, void *context);

/* Presize an empty table for `count` entries, so that it need not grow while they are inserted.
 * This is only an optimization: if memory is short or the table has entries, nothing changes.
 * Requires: the table is not visible to readers. */
void table_presize(vel_table *t, uint64_t count);

/* Walk all used slots, leaf by leaf in directory order. Start with *cursor 0 and call until *done.
 * `capacity` is at least TABLE_WALK_MIN. Returns the number of slots written to `out`. An entry
 * that is present throughout the walk is returned exactly once, even if leaves grow or split
 * between calls. There is one exception: if more than `capacity` entries share a tag and their leaf
 * is rebuilt between calls, some of them may be repeated or skipped. Requires in each call: pinned,
 * or commit lock. */
#define TABLE_WALK_MIN TABLE_LEAF_SLOTS_MAX
size_t table_walk(const vel_table *t, uint64_t *cursor, uint64_t *out, size_t capacity,
                  bool *done);

/* Check every invariant (tests, debug). Requires: commit lock. Returns VEL_OK or VEL_E_CORRUPT with
 * *why. */
vel_status table_check(const vel_table *t, const char **why);

#endif
