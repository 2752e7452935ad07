/* lz.h: compresses small blocks in the LZ4 block format, whose public specification is
 * lz4_Block_format.md of the lz4 project.
 *
 * The compressor runs in the background and favors size: it is slower than liblz4's default, and
 * compresses about as well as LZ4 HC.
 *
 * Thread-safe: the functions only touch their arguments.
 */
#ifndef VEL_LZ_H
#define VEL_LZ_H

#include "base/base.h"

#define LZ_SIZE_MAX 4096u  /* largest uncompressed block, in bytes */

/* The largest possible compressed size of a block of `size` bytes. */
VEL_INLINE size_t lz_bound(size_t size) { return size + size / 255 + 16; }

/* Compress a block of at most LZ_SIZE_MAX bytes into `to`, which has lz_bound(size) bytes. Returns
 * the compressed size. */
size_t lz_compress(const uint8_t *from, size_t size, uint8_t *to);

/* Decompress a block of exactly `size` bytes. Returns false if the input is invalid. Never reads or
 * writes out of bounds, whatever the input. */
bool lz_decompress(const uint8_t *compressed, size_t compressed_size, uint8_t *to, size_t size);

/* Like lz_decompress, but may stop once the first `needed` bytes are complete. */
bool lz_decompress_prefix(const uint8_t *compressed, size_t compressed_size, uint8_t *to,
                          size_t size, size_t needed);

/* The length of the compressed block at the start of `available` bytes that decompresses to `size`
 * bytes, or 0 if there is none. For salvaging blocks whose stored length is lost. */
size_t lz_compressed_size(const uint8_t *compressed, size_t available, size_t size);

#endif
