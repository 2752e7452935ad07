/* epoch.h: epoch-based reclamation (Fraser 2004). Memory is freed only when no reader can use it.
 *
 * A reader pins the current epoch while it follows references, and copies the data it needs before
 * it unpins. While it is pinned it calls no Python code, takes no lock and does not wait for the
 * GIL. A writer first removes every published reference to a block and then retires the block. The
 * block is freed when all pins that predate the retirement have been released.
 *
 * A pin is one release store to a slot with a cache line of its own. The thread that frees memory
 * makes pins visible with membarrier(2) (PRIVATE_EXPEDITED). Without membarrier a pin is a
 * sequentially consistent store.
 *
 * All databases of an extension module share one set of slots:
 *   - GIL builds: one slot belongs to the thread that holds the GIL (epoch_slot_attached). One is
 *     enough, because no thread releases the GIL while it is pinned.
 *   - Free-threaded builds: each thread has a slot, from its first pin until it exits.
 *   - Code without the GIL (batch reads, cold reads) takes any free slot (epoch_pin_take and
 *     epoch_pin_give). These pins include a fence.
 * So on a GIL build a writer that holds the GIL needs no barrier: the only slot without a fence is
 * not pinned, and the thread that pinned it last has since released the GIL (epoch_limbo.attached).
 * Pins of one slot do not nest.
 *
 * Ordering: a reader stores its pin and loads references, while a writer unlinks a block and loads
 * the pins. Each has a full fence in between, so one sees the other (epoch.c). membarrier is
 * outside C23: it acts as such a fence at the reader's compiler fence. The writer acquires each
 * slot, which orders earlier reads before the reuse of a block. It may find the unpin or already
 * the next pin, possibly of another thread, so both are release stores.
 */
#ifndef VEL_EPOCH_H
#define VEL_EPOCH_H

#include "base/base.h"
#include "heap/slab.h"

#define EPOCH_SLOTS_MAX 4096  /* threads pinned at once; further ones wait for a slot */

typedef struct {
    uint64_t epoch;   /* 0: not pinned */
    uint32_t taken;   /* 1: the slot belongs to a thread or to epoch_pin_take */
    char pad[52];
} __attribute__((aligned(64))) epoch_slot;

extern uint64_t epoch_now;      /* starts at 1 */
extern bool epoch_needs_fence;  /* no membarrier, so each pin has a fence; set by epoch_init */
extern epoch_slot epoch_gil_slot;

/* Call when the extension is imported. Idempotent. Installs the fork handler. */
void epoch_init(void);

VEL_INLINE void epoch_pin_fenced(epoch_slot *slot) {
    vel_assert(slot->epoch == 0);
    atomic_set_seq(&slot->epoch, atomic_get_acquire(&epoch_now));
    __atomic_thread_fence(__ATOMIC_SEQ_CST);  /* on ARM later loads may pass the store */
}
VEL_INLINE void epoch_pin(epoch_slot *slot) {
    vel_assert(slot->epoch == 0);
    uint64_t now = atomic_get_acquire(&epoch_now);
    if (vel_unlikely(epoch_needs_fence)) {
        epoch_pin_fenced(slot);
    } else {
        atomic_set_release(&slot->epoch, now);
        __atomic_signal_fence(__ATOMIC_SEQ_CST);
    }
}
VEL_INLINE void epoch_unpin(epoch_slot *slot) { atomic_set_release(&slot->epoch, 0); }

/* The slot of the calling thread. Requires: an attached thread state (on GIL builds, the GIL). */
#ifdef VEL_FREE_THREADED
epoch_slot *epoch_slot_attached(void);  /* never NULL: falls back to waiting for a free slot */
#else
VEL_INLINE epoch_slot *epoch_slot_attached(void) { return &epoch_gil_slot; }
#endif
/* Take and pin a slot, for code that runs without the GIL. Yields while all slots are in use. */
epoch_slot *epoch_pin_take(void);
void epoch_pin_give(epoch_slot *slot);
/* Pin and unpin in either way, for code that may or may not have an attached thread state. */
VEL_INLINE epoch_slot *epoch_enter(bool attached) {
    if (!attached) return epoch_pin_take();
    epoch_slot *slot = epoch_slot_attached();
    epoch_pin(slot);
    return slot;
}
VEL_INLINE void epoch_leave(epoch_slot *slot, bool attached) {
    if (attached) epoch_unpin(slot);
    else epoch_pin_give(slot);
}

/* The limbo list: an engine's retired blocks that are not freed yet. Guarded by its commit lock. A
 * zeroed list is empty. */
typedef struct {
    vel_ref ref;
    uint64_t epoch;   /* 0 until the first reclamation after its retirement; see epoch.c */
} epoch_item;

typedef struct {
    epoch_item *items;           /* ring of `capacity`, a power of two; malloc'ed */
    uint64_t head, tail, capacity;
    uint64_t next_collect;       /* length of the list that triggers the next reclamation */
    uint64_t bytes;              /* of blocks retired and not yet freed */
    uint64_t next_collect_bytes; /* likewise, in bytes */
    bool attached;               /* GIL builds: the retiring or reclaiming thread holds the GIL */
} epoch_limbo;

/* Retire a block. It is freed immediately if no reader can have a reference to it, and otherwise
 * later, in a batch. Never fails: if the ring cannot grow, it waits for the readers and frees the
 * block. Requires: not pinned. Cost: amortized constant. */
void epoch_retire(epoch_limbo *limbo, vel_slab *slab, vel_ref ref);
/* Retiring a group of blocks costs little more than retiring one. Start with a count of 0. Retire
 * the remainder of the group before releasing the commit lock. */
typedef struct {
    uint32_t count;
    vel_ref refs[16];
} epoch_group;
void epoch_retire_group(epoch_limbo *limbo, vel_slab *slab, epoch_group *group);
VEL_INLINE void epoch_group_add(epoch_group *group, epoch_limbo *limbo, vel_slab *slab,
                                vel_ref ref) {
    group->refs[group->count++] = ref;
    if (group->count == sizeof group->refs / sizeof *group->refs)
        epoch_retire_group(limbo, slab, group);
}
/* Reclaim the retired blocks that no pinned reader can reach. Returns how many are left. */
uint64_t epoch_collect(epoch_limbo *limbo, vel_slab *slab);
/* Wait until every pin that exists at the time of the call is released. Needed before closing files
 * and freeing a collection. Requires: not pinned. */
void epoch_wait(void);
void epoch_limbo_free(epoch_limbo *limbo); /* frees the ring, not the blocks */

/* Incremented in the child on each fork. An engine that stores another value is not the owner. */
extern uint64_t fork_generation;

#endif
