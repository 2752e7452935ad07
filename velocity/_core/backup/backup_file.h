/* backup_file.h: the form of a backup: a header, then numbered blocks, each with a checksum.
 *
 * It is written from front to back, so that it can go through a pipe or a socket, and it says
 * nothing of how a database lies on disk: names of fields, records as record.h has them,
 * collections. docs/formats.md has the bytes.
 *
 *   header    BACKUP_HEADER_SIZE bytes, backup_header
 *   blocks    BACKUP_BLOCK_HEADER bytes, a payload of whole words, XXH3-64 of both (8 bytes)
 *   the end   a block of BACKUP_END, with which the file ends
 *
 * Thread-safe: works on its arguments.
 */
#ifndef VEL_BACKUP_FILE_H
#define VEL_BACKUP_FILE_H

#include "base/base.h"

#define BACKUP_FORMAT 1
#define BACKUP_HEADER_SIZE 96u
#define BACKUP_BLOCK_HEADER 16u
#define BACKUP_END_SIZE (BACKUP_BLOCK_HEADER + 64u + 8u)
#define BACKUP_PAYLOAD_MAX ((uint32_t)32 << 20)  /* bytes: above any record, and all names */

typedef enum {
    BACKUP_CHANGES = 0,       /* what was written after an earlier backup */
    BACKUP_FULL = 1,         /* all documents: it needs no other backup */
    BACKUP_DIFFERENCE = 2     /* documents that an earlier one does not have, and which of its
                               * documents are still there */
} backup_extent;

typedef struct {
    uint8_t database[16];     /* uuid */
    uint8_t id[16];           /* 8 random bytes, then the id of its session (sessions.h) */
    uint8_t before[16];       /* id of the backup that it goes on from; zeros: none */
    uint64_t since;           /* BACKUP_CHANGES: the sequence after which they came; else 0 */
    int64_t made;             /* ns since 1970 */
    backup_extent extent;
} backup_header;

typedef enum {
    BACKUP_NAMES = 1,         /* a DEFINE payload (names.h) of a collection */
    BACKUP_RECORDS = 2,       /* `count` records of a collection, each as it became; a tombstone:
                               * it was deleted */
    BACKUP_COLLECTION = 3,    /* that there is one: backup_collection */
    BACKUP_END = 4,           /* backup_end */
    BACKUP_UNCHANGED = 5          /* `count` times backup_hash of a document that stays as it was */
} backup_kind;

typedef struct {
    const uint8_t *payload;
    uint32_t size;            /* bytes of the payload, without padding */
    uint32_t collection;      /* its id in the database; 0 at the end */
    uint32_t count;           /* of records or hashes; else 0 */
    uint8_t kind;
} backup_block;

typedef struct {
    const uint8_t *name, *metadata;
    uint32_t name_size, metadata_size;
    uint64_t documents;
    uint8_t level;
} backup_collection;

typedef struct {
    uint64_t number;          /* of this block */
    uint64_t sequence;        /* of the last batch that is in it */
    int64_t last_stamp;
    uint64_t records, documents;  /* in the file; in the database */
    uint64_t collections;     /* how many: their blocks come last, */
    uint64_t catalog;         /* from this offset on */
    uint64_t address;         /* all that is in it was written before this place in the log; 0:
                               * there is none (log.h) */
} backup_end;

/* Called while a backup is written or read. Any status but VEL_OK ends the work. */
typedef vel_status (*backup_progress)(void *context, uint64_t records);

void backup_header_write(const backup_header *h, uint8_t *to);
/* VEL_OK or VEL_E_CORRUPT with *why; one of a newer format says so. */
vel_status backup_header_read(const uint8_t *from, size_t size, backup_header *out,
                              const char **why);
/* What the checksum of block `number` is seeded with. Blocks are numbered from 0. */
uint64_t backup_seed(const backup_header *h, uint64_t number);

/* A hash that stands for a document within its collection. Hashes of different collections must not
 * be compared: XXH3 of short inputs collides across seeds that are close together. With a million
 * deleted documents among a billion others, one backup in 20,000 would mistake one for another. */
uint64_t backup_hash(uint32_t collection, const uint8_t *id, size_t id_size);

/* Bytes of a block with a payload of so many. */
VEL_INLINE size_t backup_block_size(uint32_t payload) {
    return BACKUP_BLOCK_HEADER + vel_align8(payload) + 8;
}
/* Make a block of backup_block_size(b->size) bytes, whose payload lies in it already. */
void backup_block_seal(const backup_block *b, uint64_t seed, uint8_t *block);
/* Bytes of the whole block that begins with these; VEL_E_CORRUPT: impossible. */
vel_status backup_block_measure(const uint8_t *header, size_t *size, const char **why);
/* Check a whole block and its contents, except records. */
vel_status backup_block_read(const uint8_t *from, size_t size, uint64_t seed, backup_block *out,
                             const char **why);
/* Check the records of a block. names: fields have no higher number. */
vel_status backup_records_check(const backup_block *b, uint32_t names, const char **why);

vel_status backup_collection_write(const backup_collection *c, vel_buffer *to);
void backup_collection_read(const backup_block *b, backup_collection *out);
void backup_end_write(const backup_end *end, uint8_t *to);
void backup_end_read(const uint8_t *payload, backup_end *out);

#endif
