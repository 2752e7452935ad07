/* compressed.h: the file format of compressed segments (lz.h).
 *
 * Compaction writes this format. Offsets, frames and operations are those of the uncompressed
 * segment, and readers (segment_file.h) use these logical offsets.
 *
 * File layout, in place of that of a plain segment:
 *   segment header, kind SEGMENT_SPARSE, uncompressed
 *   blocks: each holds COMPRESSED_BLOCK bytes of the segment (the last may hold fewer), starting
 *           after the header; a block of that size is stored uncompressed
 *   block table: one item for each block, and one for the end
 *     0  8  address of the first operation that starts in or after the block
 *     8  4  offset in the file     12  4  low 32 bits of XXH3-64 of the block in the file, seeded
 *                                         with salt + offset; 0 for the end
 *     16 4  offset / 8 of that operation in the segment              20  4  zero
 *   footer, COMPRESSED_FOOTER_SIZE bytes:
 *     0   8  size of the segment     8   8  XXH3-64 of the table, seeded with salt
 *     16  8  XXH3-64 of bytes 0..16, seeded with salt
 *
 * In a file of kind SEGMENT_COMPRESSED a table item has only the offset and the checksum, because
 * an operation's offset can be computed from its address.
 *
 * A read decompresses a complete block, and blocks larger than 4 KiB save only a few percent more.
 * A search within a block verifies its checksum even if it is uncompressed: a corrupt address gap
 * could lead to another intact record, and the document would seem absent.
 *
 * Thread-safe: an open file is immutable. One thread at a time uses the cached block.
 */
#ifndef VEL_COMPRESSED_H
#define VEL_COMPRESSED_H

#include "base/lz.h"
#include "log/fileio.h"

#define COMPRESSED_BLOCK LZ_SIZE_MAX
#define COMPRESSED_FOOTER_SIZE 24u

typedef struct {
    uint64_t address;
    uint32_t at, checksum, op, _pad;
} compressed_block;

typedef struct vel_compressed {
    uint64_t salt;
    uint64_t size;            /* uncompressed size of the segment in bytes */
    uint32_t count;
    /* Cache of the block that an operation was last read from. Reading in log order then
     * decompresses each block once, rather than once for each of its 30 or so documents. */
    bool taken;               /* atomic: a thread is using the cache */
    uint32_t cached_block;    /* its number + 1; 0: none */
    uint32_t cached_size;     /* how many of its bytes are decompressed */
    uint8_t plain[COMPRESSED_BLOCK];
    compressed_block blocks[];  /* [count + 1] */
} vel_compressed;

/* Replace a complete SEGMENT_SPARSE, which has the log address `first`, with the bytes of its file.
 * Without `compress`, all blocks are stored. Returns VEL_OK or VEL_E_NOMEM. */
vel_status compressed_convert(vel_buffer *segment, uint64_t first, uint64_t salt, bool compress);

/* Read the block table of a file. The caller releases *out with free(). Returns VEL_OK,
 * VEL_E_CORRUPT, VEL_E_IO or VEL_E_NOMEM. */
vel_status compressed_open(int fd, const char *path, uint64_t file_size, uint32_t kind,
                           uint64_t salt, vel_compressed **out, vel_error *error);

/* Read uncompressed bytes of the segment. *got is less than `size` only at its end. Returns VEL_OK,
 * VEL_E_CORRUPT, VEL_E_IO or VEL_E_NOMEM. */
vel_status compressed_read(const vel_compressed *x, int fd, const char *path, uint64_t offset,
                           uint8_t *to, size_t size, size_t *got, vel_error *error);
/* Like compressed_read, starting at the operation with a given address in a SEGMENT_SPARSE. Sets
 * *offset to the operation's offset in the segment. */
vel_status compressed_read_from(vel_compressed *x, int fd, const char *path, uint64_t address,
                                uint8_t *to, size_t size, size_t *got, uint64_t *offset,
                                vel_error *error);
/* Like compressed_read_from, but it may stop after the first operation, and the caller must verify
 * that operation's checksum. */
vel_status compressed_read_op(vel_compressed *x, int fd, const char *path, uint64_t address,
                              uint8_t *to, size_t size, size_t *got, uint64_t *offset,
                              vel_error *error);

/* Decompress as much as possible of a corrupt file into *out, even without its table and footer.
 * The bytes of corrupt blocks are arbitrary, so the caller must check each operation. `size` is the
 * segment's size, used if the footer is corrupt; 0: unknown. Returns VEL_OK, VEL_E_CORRUPT,
 * VEL_E_IO or VEL_E_NOMEM. */
vel_status compressed_salvage(int fd, const char *path, uint32_t kind, uint64_t salt, uint64_t size,
                              vel_buffer *out, vel_error *error);

#endif
