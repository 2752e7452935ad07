/* compressed.h: files of segments whose bytes are packed (lz.h).
 *
 * Compaction packs what it writes. Offsets, frames and operations stay those of the segment as it
 * was before: whoever reads a segment (segment_file.h) asks for these.
 *
 * File, in the place of a plain segment's:
 *   the segment's header, kind SEGMENT_SPARSE, plain
 *   blocks: COMPRESSED_BLOCK bytes of the segment each, from the header's end on, the last one
 *   fewer;
 *           packed, or plain where packing saves nothing
 *   table: for each block and once more for the end
 *     0  8  address of the first operation that begins in the block, or behind it
 *     8  4  offset in the file     12  4  low 32 bits of XXH3-64 of the block in the file, seeded
 *                                         with salt + offset; 0 for the end
 *     16 4  offset / 8 of that operation in the segment              20  4  zero
 *   footer, COMPRESSED_FOOTER_SIZE bytes:
 *     0   8  size of the segment     8   8  XXH3-64 of the table, seeded with salt
 *     16  8  XXH3-64 of bytes 0..16, seeded with salt
 *
 * In a file of kind SEGMENT_COMPRESSED an item of the table has only the offset and the checksum:
 * there an operation's offset follows from its address.
 *
 * Thread-safe: an open file does not change. One thread at a time has the block that is kept.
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
    uint64_t size;            /* of the segment; bytes */
    uint32_t count;
    /* The block that an operation was read of last: who reads in the order of writing unpacks each
     * once, and not for each of its thirty documents. */
    bool taken;               /* atomic */
    uint32_t cached_block;            /* its number + 1; 0: none */
    uint8_t plain[COMPRESSED_BLOCK];
    compressed_block blocks[];    /* [count + 1] */
} vel_compressed;

/* Append the file of a whole SEGMENT_SPARSE to *out. first: its address. Returns VEL_OK or
 * VEL_E_NOMEM. */
vel_status compressed_write(const uint8_t *segment, uint64_t size, uint64_t first, uint64_t salt,
                            vel_buffer *out);

/* Read the table of a file. The caller frees *out by free. Returns VEL_OK, VEL_E_CORRUPT, VEL_E_IO,
 * VEL_E_NOMEM. */
vel_status compressed_open(int fd, const char *path, uint64_t file_size, uint32_t kind,
                           uint64_t salt, vel_compressed **out, vel_error *error);

/* Read bytes of the segment. *got is less than size only at its end. Returns VEL_OK, VEL_E_CORRUPT,
 * VEL_E_IO, VEL_E_NOMEM. */
vel_status compressed_read(const vel_compressed *x, int fd, const char *path, uint64_t offset,
                           uint8_t *to, size_t size, size_t *got, vel_error *error);
/* The same for the operation at an address of a SEGMENT_SPARSE. *offset gets its offset there. */
vel_status compressed_read_op(vel_compressed *x, int fd, const char *path, uint64_t address,
                              uint8_t *to, size_t size, size_t *got, uint64_t *offset,
                              vel_error *error);

/* Unpack what can be read of a corrupt file into *out, even without its table and footer. The bytes
 * of corrupt blocks are arbitrary: the caller checks each operation. size: of the segment, for when
 * the footer is corrupt; 0: not known. Returns VEL_OK, VEL_E_CORRUPT, VEL_E_IO, VEL_E_NOMEM. */
vel_status compressed_salvage(int fd, const char *path, uint32_t kind, uint64_t salt, uint64_t size,
                              vel_buffer *out, vel_error *error);

#endif
