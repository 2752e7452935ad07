/* partition.h: tracks the documents that are missing from a hash table, and faults them in from the
 * keydir (keydir.h).
 *
 * A partition consists of the documents whose tags share their leading bits. It is *not resident*
 * if the table may lack some of them. After open, a table is empty and no partition is resident. In
 * the bounded modes cold documents are evicted from the table again, which also makes their
 * partition not resident.
 *
 * Documents with the same tag are faulted in and evicted together, so a table that has one of them
 * has all.
 *
 * A lookup of a tag faults in its whole partition as long as the table is likely to fit in memory.
 * A *sparse* table faults in only that tag.
 *
 * Threads: commit_lock, unless stated otherwise.
 *
 * Ordering: a reader reads partition_seq (seqlock.h), probes, loads the partition's bit, and checks
 * that partition_seq is unchanged. Slots, bits and `partitions` are released and acquired.
 *   - Eviction sets the bit before it empties a slot, so a probe that misses finds the bit set.
 *   - A fault-in ends its change before it clears the bit, so a reader that probed too early and
 *     finds the bit clear also finds partition_seq changed.
 * A clear bit can therefore be trusted even if partition_seq is odd. `sparse` is only a hint.
 */
#ifndef VEL_PARTITION_H
#define VEL_PARTITION_H

#include "keydir/keydir.h"

#define PARTITION_BITS_MAX 20u
#define PARTITION_DOCUMENTS 128u  /* a new partition has between half this and this many */
#define COLD_ENTRY_BYTES 24u    /* approximate bytes per cold document: block and slot */

typedef struct vel_partitions {
    uint32_t shift, count;
    uint32_t left;            /* partitions that are not resident */
    bool sparse;              /* read relaxed */
    uint64_t hand;            /* table_walk cursor: where eviction continues */
    struct vel_partitions *coarser;  /* owned: the predecessor, which readers may still use */
    uint64_t nonresident[];   /* atomic: one bit per partition */
} vel_partitions;

VEL_INLINE bool partition_bit_is_set(const vel_partitions *p, uint64_t partition) {
    return atomic_get_acquire(&p->nonresident[partition / 64]) >> partition % 64 & 1;
}
/* The end of the partitions from `tag` on whose bits all equal `nonresident`. At most `end`. */
VEL_INLINE uint64_t partitions_alike_end(const vel_partitions *p, uint64_t tag, uint64_t end,
                                         bool nonresident) {
    for (uint64_t partition = tag >> p->shift; ++partition << p->shift < end;)
        if (partition_bit_is_set(p, partition) != nonresident) return partition << p->shift;
    return end;
}
/* Whether the partition of a hash is not resident. Requires: pinned, or commit_lock. */
VEL_INLINE bool partition_is_nonresident(const vel_collection *c, uint64_t hash) {
    const vel_partitions *p = atomic_get_acquire(&c->partitions);
    return vel_unlikely(p != NULL) && partition_bit_is_set(p, table_tag(hash) >> p->shift);
}

/* The table may hold only some documents of a tag: briefly while partition_seq is odd, and during a
 * rebuild from the log, which lasts until partitions_set_resident. */
VEL_INLINE void partitions_set_rebuilding(vel_collection *c, bool rebuilding) {
    seqlock_begin(&c->partition_seq);
    atomic_set_release(&c->rebuilding, rebuilding);
    seqlock_end(&c->partition_seq);
}
/* These two need no lock. */
VEL_INLINE bool partitions_rebuilding(const vel_collection *c) {
    return atomic_get_acquire(&c->rebuilding);
}
VEL_INLINE uint64_t partitions_seq(const vel_collection *c) {
    return seqlock_read(&c->partition_seq);
}
/* Whether a probe has seen all documents with a tag. `seen_seq` was read before the probe; `any` is
 * whether it found one. Requires: pinned throughout, or commit_lock. */
VEL_INLINE bool partitions_probe_complete(const vel_collection *c, uint64_t hash, uint64_t seen_seq,
                                          bool any) {
    bool whole_tag = any && seen_seq % 2 == 0 && !partitions_rebuilding(c);
    return (whole_tag || !partition_is_nonresident(c, hash)) &&
           seqlock_unchanged(&c->partition_seq, seen_seq);
}

/* A partition may change while not resident if the reader includes the write buffer. */
VEL_INLINE bool partitions_load_by_tag(const vel_engine *e, const vel_collection *c) {
    return e->keyspaces.read && !c->rebuilding;
}

/* Allocate partitions for `count` documents, all resident. Returns NULL if out of memory. */
vel_partitions *partitions_new(uint64_t count);
/* Mark all `count` documents of an empty table as not resident. Returns VEL_OK or VEL_E_NOMEM. */
vel_status partitions_open(const vel_engine *e, vel_collection *c, uint64_t count);
void partitions_close(vel_collection *c);
/* Mark all partitions as resident. */
void partitions_set_resident(vel_collection *c);
/* Free the partition state of tables that are fully resident and are never evicted. Requires:
 * commit_lock is not held; not pinned. */
void partitions_end(vel_engine *e);

/* Fault in all documents with this tag. They stay resident until commit_lock is released. Returns
 * VEL_OK; VEL_BUSY if a disk read is needed and `nonblock` is set; otherwise the same as
 * keyspaces_repair. */
vel_status partitions_fault_in(vel_engine *e, vel_collection *c, uint64_t hash, bool nonblock,
                               vel_error *error);
/* Insert the documents of a tag that keydir_lookup has found, unless the collection has changed
 * since its change_count was `changes`, or the table cannot hold single tags. Best effort. */
void partitions_admit(vel_engine *e, vel_collection *c, uint64_t hash, const vel_buffer *pointers,
                      uint64_t changes);
/* Fault in only the documents with certain tags: the keys of `tags`, sorted and unique. Open does
 * this for the documents that the log tail changes. partitions_fault_in then loads nothing until
 * the runs contain those changes. Returns VEL_OK or VEL_E_*. */
vel_status partitions_fault_in_tags(vel_engine *e, vel_collection *c, const radix_item *tags,
                                    size_t count, vel_error *error);
/* Fault in a few thousand documents, starting at *tag, and advance *tag. The table then has all
 * documents from the old *tag up to, but excluding, the new one. Returns as keyspaces_repair. */
vel_status partitions_fault_in_next(vel_engine *e, vel_collection *c, uint64_t *tag,
                                    vel_error *error);
/* Fault in all partitions that are not resident. Returns as keyspaces_repair. */
vel_status partitions_fault_in_all(vel_engine *e, vel_collection *c, vel_error *error);

/* --- partition_read.c: for readers. Without the GIL, not pinned, and without commit_lock. ----- */

typedef enum {
    VISIT_CACHING,  /* a tag that is read from the keydir may stay in the table */
    VISIT_ONCE,     /* it does not, so that a scan displaces nothing */
    VISIT_LOCKED    /* the caller does hold commit_lock */
} visit_mode;
/* Call `visit`, pinned, for the block of each document with the tag of `hash`, until it returns a
 * status other than VEL_OK. A cold block may be a copy. The call waits for commit_lock only to
 * repair the runs (lookup.h). Returns that status, VEL_OK, or an error of engine_readable or
 * partitions_fault_in. */
typedef vel_status (*block_visit)(void *context, const uint8_t *block);
vel_status partitions_visit(vel_engine *e, vel_collection *c, uint64_t hash, visit_mode mode,
                            block_visit visit, void *context, vel_error *error);
/* Count reads of tags that the table lacks. Returns whether packed runs can answer them. Requires:
 * pinned. */
bool partitions_count_lookups(vel_engine *e, const vel_collection *c, uint64_t count);
/* partitions_admit, if commit_lock is free. */
void partitions_offer(vel_engine *e, vel_collection *c, uint64_t hash, const vel_buffer *pointers,
                      uint64_t changes);
/* Fault in and pin about `count` or more documents, starting at a table_walk cursor: all whose tags
 * are below *end. They stay resident until partitions_unpin, which must be called even after a
 * failure. Returns VEL_OK or VEL_E_*. */
vel_status partitions_pin(vel_engine *e, vel_collection *c, uint64_t cursor, uint64_t count,
                          uint64_t *end, vel_error *error);
VEL_INLINE void partitions_unpin(vel_collection *c) {
    __atomic_sub_fetch(&c->partition_pins, 1, __ATOMIC_RELEASE);
}
/* table_walk for tags below `end`, into TABLE_WALK_MIN slots. Requires: pinned, or commit_lock. */
size_t partitions_walk(const vel_collection *c, uint64_t *cursor, uint64_t end, uint64_t *slots,
                       bool *done);

/* --- partition_evict.c ------------------------------------------------------------------------ */

/* Evict cold documents from a table until about `bytes` are freed. Requires: keyspaces.read. */
void partitions_evict(vel_engine *e, vel_collection *c, uint64_t bytes);

#endif
