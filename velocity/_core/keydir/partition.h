/* partition.h: the documents that a table lacks, and bringing them in from the map (keydir.h).
 *
 * A part has the documents whose tags begin with the same bits. It is *away* if the table may lack
 * some of them. After opening a table is empty, and all of its parts are away. In the bounded modes
 * documents on disk leave the table again, and then their part is away, too.
 *
 * The documents of one tag come and leave together. So a table that has one of them has all.
 *
 * A caller that asks for a tag gets its whole part, as long as the table is likely to fit in
 * memory. A *sparse* table gets that tag alone.
 *
 * Threads: commit_lock, unless a function says otherwise. */
#ifndef VEL_PARTITION_H
#define VEL_PARTITION_H

#include "keydir/keydir.h"

#define PARTITION_BITS_MAX 20u
#define PARTITION_DOCUMENTS 128u  /* a part has half to all of it when it is made */
#define COLD_ENTRY_BYTES 24u    /* about as many takes a document on disk: its block and its slot */

typedef struct vel_partitions {
    uint32_t shift, count;
    uint32_t left;            /* that are away */
    bool sparse;
    uint64_t hand;            /* of table_walk: where documents leave next */
    struct vel_partitions *coarser;  /* owned: what these replaced; readers may still look at it */
    uint64_t nonresident[];          /* a bit for each; atomic */
} vel_partitions;

VEL_INLINE bool partition_bit_is_set(const vel_partitions *p, uint64_t partition) {
    return atomic_get_acquire(&p->nonresident[partition / 64]) >> partition % 64 & 1;
}
/* Whether the part of a hash is away. Requires: pinned, or commit_lock. */
VEL_INLINE bool partition_is_nonresident(const vel_collection *c, uint64_t hash) {
    const vel_partitions *p = atomic_get_acquire(&c->partitions);
    return vel_unlikely(p != NULL) && partition_bit_is_set(p, table_tag(hash) >> p->shift);
}

/* Bits of a collection's turn. While one is set, the table may have only some documents of a tag:
 * for a moment, or until partitions_set_resident. */
#define SEQ_MOVING 1u
#define SEQ_REBUILDING 2u
#define SEQ_STEP 4u
VEL_INLINE uint64_t partitions_seq(const vel_collection *c) {
    return atomic_get_acquire(&c->partition_seq);
}
VEL_INLINE void partitions_move_begin(vel_collection *c, uint64_t bit) {
    atomic_set_release(&c->partition_seq, c->partition_seq | bit);
}
VEL_INLINE void partitions_move_end(vel_collection *c, uint64_t bit) {
    atomic_set_release(&c->partition_seq, (c->partition_seq & ~bit) + SEQ_STEP);
}
/* Whether a probe has met all documents of a tag. `seen_seq` was taken before it; `any`: it met
 * one.
 * Requires: pinned throughout, or commit_lock. */
VEL_INLINE bool partitions_probe_complete(const vel_collection *c, uint64_t hash, uint64_t seen_seq,
                                          bool any) {
    return ((any && seen_seq % SEQ_STEP == 0) || !partition_is_nonresident(c, hash)) &&
           partitions_seq(c) == seen_seq;
}

/* Parts for a table of `count` documents, none of them away; NULL: no memory. */
vel_partitions *partitions_new(uint64_t count);
/* Mark all `count` documents of an empty table as away. VEL_OK or VEL_E_NOMEM. */
vel_status partitions_open(const vel_engine *e, vel_collection *c, uint64_t count);
void partitions_close(vel_collection *c);
/* The table has all documents. */
void partitions_set_resident(vel_collection *c);
/* Forget the parts of tables that are whole for good. Requires: not commit_lock, not pinned. */
void partitions_end(vel_engine *e);

/* Let the table have all documents with this tag, until commit_lock is given up. Returns VEL_OK;
 * VEL_BUSY if the disk must be read and `nonblock` is set; else as keyspaces_repair. */
vel_status partitions_fault_in(vel_engine *e, vel_collection *c, uint64_t hash, bool nonblock,
                               vel_error *error);
/* Bring in the documents of some tags alone: the keys of `tags`, in order and each once. Opening
 * does this with what the log has changed behind the runs. partitions_fault_in then brings nothing,
 * until the runs have these changes. VEL_OK, VEL_E_*. */
vel_status partitions_fault_in_tags(vel_engine *e, vel_collection *c, const radix_item *tags,
                                    size_t count, vel_error *error);
/* Bring in some thousand documents from the tag *tag on. The table then has all from there to
 * below the new *tag. As keyspaces_repair. */
vel_status partitions_fault_in_next(vel_engine *e, vel_collection *c, uint64_t *tag,
                                    vel_error *error);
/* Bring in all that is away. As keyspaces_repair. */
vel_status partitions_fault_in_all(vel_engine *e, vel_collection *c, vel_error *error);

/* --- partition_read.c: for readers. Without the GIL, not pinned, and without commit_lock. ----- */

/* Call `visit` for the block of each document with the tag of a hash, pinned, until it returns
 * another status than VEL_OK. locked: the caller does hold commit_lock. Returns that status,
 * VEL_OK, or as engine_readable and partitions_fault_in. */
typedef vel_status (*block_visit)(void *context, const uint8_t *block);
vel_status partitions_visit(vel_engine *e, vel_collection *c, uint64_t hash, bool locked,
                            block_visit visit, void *context, vel_error *error);
/* Let the table have about `count` documents from a cursor of table_walk on, or more: all whose
 * tags are below *end. They stay until partitions_unpin. Call that also after a failure. VEL_OK,
 * VEL_E_*. */
vel_status partitions_pin(vel_engine *e, vel_collection *c, uint64_t cursor, uint64_t count,
                          uint64_t *end, vel_error *error);
VEL_INLINE void partitions_unpin(vel_collection *c) {
    __atomic_sub_fetch(&c->partition_pins, 1, __ATOMIC_RELEASE);
}
/* table_walk below the tag `end`, into TABLE_WALK_MIN slots. Requires: pinned, or commit_lock. */
size_t partitions_walk(const vel_collection *c, uint64_t *cursor, uint64_t end, uint64_t *slots,
                       bool *done);

/* --- partition_evict.c ------------------------------------------------------------------------ */

/* Take documents on disk out of a table until about `bytes` are free. Requires: keyspaces.read. */
void partitions_evict(vel_engine *e, vel_collection *c, uint64_t bytes);

#endif
