/* block.h: a document's block in the slab. engine.h describes its layout.
 *
 * Threads: see the requirements of each function.
 *
 * Ordering: a record never changes after its slot has published it (table.h). An update, an
 * eviction or a move publishes another block. In the header only BLOCK_VISITED changes, which is a
 * hint, so relaxed accesses suffice. Readers do not access the cache state.
 */
#ifndef VEL_BLOCK_H
#define VEL_BLOCK_H

#include "db/engine.h"

#define BLOCK_COLD ((uint64_t)1 << 63)
#define BLOCK_VISITED ((uint64_t)1 << 62)
#define BLOCK_EXPIRES ((uint64_t)1 << 61)  /* has an expiry; also set in a cold block */
#define BLOCK_ADDRESS (((uint64_t)1 << LOG_ADDRESS_BITS) - 1)
/* The log pointer: the header bits that are the same whether the record is in memory or cold. They
 * hold the log address, the operation's size as a size_class, and the expiry flag. */
#define BLOCK_LOG_POINTER (BLOCK_VISITED - 1)
static_assert(LOG_ADDRESS_BITS + SIZE_CLASS_BITS == 61, "a header has 64 bits");

VEL_INLINE uint64_t block_header_make(uint64_t address, uint32_t record_size, bool expires) {
    return address | (uint64_t)size_class(op_size(record_size)) << LOG_ADDRESS_BITS |
           (expires ? BLOCK_EXPIRES : 0);
}
/* The size of the operation in bytes, rounded up to its size class (class_size). */
VEL_INLINE uint32_t block_bytes(uint64_t header) {
    return class_size((uint8_t)(header >> LOG_ADDRESS_BITS));
}

VEL_INLINE const uint8_t *block_record(const vel_engine *e, const uint8_t *block) {
    return block + e->record_offset;
}
VEL_INLINE uint64_t block_header(const uint8_t *block) {
    return atomic_get_relaxed((const uint64_t *)(const void *)block);
}
/* It does not depend on `has_cold`, which ignores collections that are being dropped. */
VEL_INLINE bool block_is_cold(const vel_engine *e, const uint8_t *block) {
    return e->directory && (block_header(block) & BLOCK_COLD);
}

/* The block of the document at a log address, or 0 if the document has changed since. It may be a
 * different block than before, because the record may have been evicted. Requires: pinned, or
 * commit_lock. */
vel_ref engine_find_address(const vel_engine *e, const vel_collection *c, uint64_t hash,
                            uint64_t address);

#endif
