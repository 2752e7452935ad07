/* seqlock.h: a counter by which readers detect that they overlapped a change. It is odd during one.
 *
 * Writers are serialized by another lock. A seqlock does not prevent data races: the guarded data
 * must be atomic, or be read under a latch. A zeroed seqlock is ready for use.
 *
 * Ordering (Boehm 2012, "Can Seqlocks Get Along with Programming Language Memory Models?"):
 *   - The release store of seqlock_end pairs with the acquire load of seqlock_read, so a reader
 *     sees all changes that its value counts.
 *   - If a reader sees any store of a later change, the release fence of seqlock_begin pairs with
 *     the acquire fence of seqlock_unchanged, which then finds the odd value or a newer one.
 * The guarded accesses may therefore be relaxed. On x86-64 neither fence is an instruction.
 */
#ifndef VEL_SEQLOCK_H
#define VEL_SEQLOCK_H

#include "base/base.h"

typedef struct { uint64_t value; } vel_seqlock;

/* Begin a change. The store releases too, so a reader of the odd value sees earlier changes. */
VEL_INLINE void seqlock_begin(vel_seqlock *l) {
    atomic_set_release(&l->value, l->value | 1);
    __atomic_thread_fence(__ATOMIC_RELEASE);
}
/* End the change, if one has begun. */
VEL_INLINE void seqlock_end(vel_seqlock *l) {
    if (l->value % 2) atomic_set_release(&l->value, l->value + 1);
}

VEL_INLINE uint64_t seqlock_read(const vel_seqlock *l) { return atomic_get_acquire(&l->value); }
/* Whether no change has begun or ended since seqlock_read returned `seen`. */
VEL_INLINE bool seqlock_unchanged(const vel_seqlock *l, uint64_t seen) {
    __atomic_thread_fence(__ATOMIC_ACQUIRE);
    return atomic_get_relaxed(&l->value) == seen;
}
/* Whether the reads since then overlapped no change. */
VEL_INLINE bool seqlock_validate(const vel_seqlock *l, uint64_t seen) {
    return seen % 2 == 0 && seqlock_unchanged(l, seen);
}

#endif
