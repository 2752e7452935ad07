/* hot_set_file.h: reads and writes the file HOTSET (docs/internals/formats.md#hotset).
 *
 * The file is a sequence of blocks, each with its own checksum. Both directions therefore need
 * constant memory, whatever the size of the cache.
 *
 * Nothing depends on the file: verify, backups and repair ignore it.
 *
 * Threads: a reader or a writer belongs to one thread.
 */
#ifndef VEL_HOT_SET_FILE_H
#define VEL_HOT_SET_FILE_H

#include "db/engine.h"

#define HOT_SET_NAME "HOTSET"
#define HOT_BLOCK_KEYS 4096u
#define HOT_HEAT_BITS 2
static_assert(CACHE_HEAT_MAX >> HOT_HEAT_BITS == 0, "a key has space for every heat");
static_assert(TABLE_TAG_BITS + HOT_HEAT_BITS == 32, "a key has 32 bits");

/* A cached document: its tag, and its heat (cache_heat). */
typedef uint32_t hot_key;
VEL_INLINE hot_key hot_key_make(uint64_t hash, unsigned heat) {
    return (hot_key)table_tag(hash) << HOT_HEAT_BITS | heat;
}
VEL_INLINE uint64_t hot_key_hash(hot_key key) { return table_hash(key >> HOT_HEAT_BITS); }
VEL_INLINE unsigned hot_key_heat(hot_key key) { return key & ((1u << HOT_HEAT_BITS) - 1); }

/* Some keys of one collection, in the layout of the file. */
typedef struct {
    uint64_t checksum;
    uint32_t collection, count;
    hot_key keys[HOT_BLOCK_KEYS];
} hot_block;

typedef struct {
    const vel_engine *e;
    int fd;                   /* -1: not open */
    uint64_t offset;          /* of the next block */
    uint64_t cache_size;      /* bytes; of the cache that it lists, which limits its own size */
    char path[VEL_PATH_MAX];  /* of the open file */
} hot_set_file;

/* Open the engine's file. Returns false if it is missing, unreadable or corrupt, or has another
 * version or belongs to another database. Otherwise the caller calls hot_set_file_close. */
bool hot_set_file_open(hot_set_file *f, const vel_engine *e);
/* Read the next block. Returns false at the end, or at a block that is unreadable or corrupt. */
bool hot_set_file_read(hot_set_file *f, hot_block *block);
void hot_set_file_rewind(hot_set_file *f);
void hot_set_file_close(hot_set_file *f);

/* Begin a new file. The caller calls hot_set_file_finish, even after a failure. */
vel_status hot_set_file_create(hot_set_file *f, const vel_engine *e, uint64_t cache_size,
                               vel_error *error);
/* Set the checksum of a block, and append it. It is omitted if it is empty or the file is full. */
vel_status hot_set_file_append(hot_set_file *f, hot_block *block, vel_error *error);
/* Atomically replace the engine's file with the new one. `status` is the result of the preceding
 * steps; if it is a failure, the new file is removed instead. */
vel_status hot_set_file_finish(hot_set_file *f, vel_status status, vel_error *error);

#endif
