/* block.h: a document's block in the slab; engine.h has its layout.
 *
 * Threads: each function says what it requires.
 */
#ifndef VEL_BLOCK_H
#define VEL_BLOCK_H

#include "db/engine.h"

#define BLOCK_COLD ((uint64_t)1 << 63)
#define BLOCK_VISITED ((uint64_t)1 << 62)
#define BLOCK_EXPIRES ((uint64_t)1 << 61)  /* it has an expiry; known also when it is on disk */
#define BLOCK_ADDRESS (((uint64_t)1 << LOG_ADDRESS_BITS) - 1)
/* The bits that a header has, whether the record is in memory or on disk: its location, the size of
 * the operation as size_class, and whether it expires. */
#define BLOCK_LOG_POINTER (BLOCK_VISITED - 1)
_Static_assert(LOG_ADDRESS_BITS + SIZE_CLASS_BITS == 61, "a header has 64 bits");

VEL_INLINE uint64_t block_header_make(uint64_t address, uint32_t record_size, bool expires) {
    return address | (uint64_t)size_class(op_size(record_size)) << LOG_ADDRESS_BITS |
           (expires ? BLOCK_EXPIRES : 0);
}
/* Bytes of the operation, or some more (class_size). */
VEL_INLINE uint32_t block_bytes(uint64_t header) {
    return class_size((uint8_t)(header >> LOG_ADDRESS_BITS));
}

VEL_INLINE const uint8_t *block_record(const vel_engine *e, const uint8_t *block) {
    return block + e->record_offset;
}
VEL_INLINE uint64_t block_header(const uint8_t *block) {
    return atomic_get_relaxed((const uint64_t *)(const void *)block);
}
VEL_INLINE bool block_is_cold(const vel_engine *e, const uint8_t *block) {
    return atomic_get_relaxed(&e->has_cold) && (block_header(block) & BLOCK_COLD);
}

/* The block of the document at a location, or 0 if that document has changed. The block itself may
 * be another one than before: the record may have moved to disk. Requires: pinned, or commit_lock.
 */
vel_ref engine_find_address(const vel_engine *e, const vel_collection *c, uint64_t hash,
                            uint64_t address);

#endif
