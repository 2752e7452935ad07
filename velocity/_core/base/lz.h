/* lz.h: packs small blocks in the LZ4 block format, whose public specification is
 * lz4_Block_format.md of the lz4 project.
 *
 * Thread-safe: the functions only touch their arguments.
 */
#ifndef VEL_LZ_H
#define VEL_LZ_H

#include "base/base.h"

#define LZ_SIZE_MAX 4096u  /* bytes of a block */

/* The most bytes that a block of `size` bytes can be packed to. */
VEL_INLINE size_t lz_bound(size_t size) { return size + size / 255 + 16; }

/* Pack a block of at most LZ_SIZE_MAX bytes to `to`, which has lz_bound(size) bytes. Returns how
 * many it wrote. */
size_t lz_compress(const uint8_t *from, size_t size, uint8_t *to);

/* Unpack a block of exactly `size` bytes. Returns false if the packed bytes are invalid. Reads and
 * writes nothing else, whatever the bytes are. */
bool lz_decompress(const uint8_t *compressed, size_t compressed_size, uint8_t *to, size_t size);

/* The length of the packed block at the start of `available` bytes that unpacks to `size` bytes, or
 * 0 if none is there. For blocks whose length was lost. */
size_t lz_compressed_size(const uint8_t *compressed, size_t available, size_t size);

#endif
