/* backup_file.h: the backup file format: a header, then numbered blocks, each with a checksum.
 *
 * A backup is written sequentially, so it can go through a pipe or a socket. It is independent of
 * the database's disk layout: it contains field names, records (record.h) and collections.
 * docs/internals/formats.md specifies the bytes.
 *
 *   header    BACKUP_HEADER_SIZE bytes, backup_header
 *   blocks    BACKUP_BLOCK_HEADER bytes, a payload padded to 8 bytes, XXH3-64 of both (8 bytes)
 *   trailer   a BACKUP_END block, the last of the file
 *
 * Thread-safe: works on its arguments.
 */
#ifndef VEL_BACKUP_FILE_H
#define VEL_BACKUP_FILE_H

#include "base/base.h"

#define BACKUP_FORMAT 2  /* format 1 has the same layout, and no values of native types */
#define BACKUP_HEADER_SIZE 96u
#define BACKUP_BLOCK_HEADER 16u
#define BACKUP_END_SIZE (BACKUP_BLOCK_HEADER + 64u + 8u)
#define BACKUP_PAYLOAD_MAX ((uint32_t)32 << 20)  /* bytes: exceeds any record or name dictionary */

typedef enum {
    BACKUP_CHANGES = 0,      /* the changes since the base backup */
    BACKUP_FULL = 1,         /* all documents: it needs no other backup */
    BACKUP_DIFFERENCE = 2     /* the documents that the base backup lacks, and a list of its
                               * documents that are unchanged */
} backup_extent;

typedef struct {
    uint8_t database[16];     /* uuid */
    uint8_t id[16];           /* 8 random bytes, then the id of its session (sessions.h) */
    uint8_t before[16];       /* id of the base backup; zeros: none */
    uint64_t since;           /* BACKUP_CHANGES: the sequence number that they follow; else 0 */
    int64_t made;             /* ns since 1970 */
    backup_extent extent;
} backup_header;

typedef enum {
    BACKUP_NAMES = 1,         /* a DEFINE payload (names.h) of a collection */
    BACKUP_RECORDS = 2,       /* `count` records of a collection, each the result of a write; a
                               * tombstone is a delete */
    BACKUP_COLLECTION = 3,    /* declares a collection: backup_collection */
    BACKUP_END = 4,           /* backup_end */
    BACKUP_UNCHANGED = 5      /* the backup_hash of each of `count` unchanged documents */
} backup_kind;

typedef struct {
    const uint8_t *payload;
    uint32_t size;            /* bytes of the payload, without padding */
    uint32_t collection;      /* its id in the database; 0 for BACKUP_END */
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
    uint64_t sequence;        /* sequence number of the last batch included */
    int64_t last_stamp;
    uint64_t records, documents;  /* in the file; in the database */
    uint64_t collections;     /* the number of collection blocks, which come last */
    uint64_t catalog;         /* file offset of the first of them */
    uint64_t address;         /* log address that all its contents precede; 0: none */
} backup_end;

/* Called while a backup is written or read. Any status other than VEL_OK aborts the operation. */
typedef vel_status (*backup_progress)(void *context, uint64_t records);

void backup_header_write(const backup_header *h, uint8_t *to);
/* Returns VEL_OK, or VEL_E_CORRUPT with *why, which also identifies a newer format. */
vel_status backup_header_read(const uint8_t *from, size_t size, backup_header *out,
                              const char **why);
/* The checksum seed of block `number`. Blocks are numbered from 0. */
uint64_t backup_seed(const backup_header *h, uint64_t number);

/* A hash that identifies a document within its collection. Hashes of different collections must not
 * be compared: XXH3 of short inputs collides across seeds that are close together. With a million
 * deleted documents among a billion others, one backup in 20,000 would mistake one for another. */
uint64_t backup_hash(uint32_t collection, const uint8_t *id, size_t id_size);

/* The size in bytes of a block with this payload size. */
VEL_INLINE size_t backup_block_size(uint32_t payload) {
    return BACKUP_BLOCK_HEADER + vel_align8(payload) + 8;
}
/* Seal a block of backup_block_size(b->size) bytes whose payload is already in place. */
void backup_block_seal(const backup_block *b, uint64_t seed, uint8_t *block);
/* Get the total size of a block from its header. VEL_E_CORRUPT: the size is invalid. */
vel_status backup_block_measure(const uint8_t *header, size_t *size, const char **why);
/* Validate a complete block and its contents, except for records. */
vel_status backup_block_read(const uint8_t *from, size_t size, uint64_t seed, backup_block *out,
                             const char **why);
/* Validate the records of a block. names: the highest valid name number. */
vel_status backup_records_check(const backup_block *b, uint32_t names, const char **why);

vel_status backup_collection_write(const backup_collection *c, vel_buffer *to);
void backup_collection_read(const backup_block *b, backup_collection *out);
void backup_end_write(const backup_end *end, uint8_t *to);
void backup_end_read(const uint8_t *payload, backup_end *out);

#endif
