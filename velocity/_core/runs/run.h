/* run.h: a sorted run (SSTable), an immutable file of sorted keys. Each key has a sign: inserted
 * (+1) or deleted (-1).
 *
 * A run holds the changes to all trees during some interval. A key starts with the keyspace of its
 * tree, big-endian (write_buffer.h). The sum over all runs gives the contents of the trees.
 * Opposite signs cancel, so the order of the runs does not matter (merge_iter.h).
 *
 * There are two run groups, selected by the highest bit of the keyspace. Every read of a document
 * on disk consults all keydir runs, so these are merged eagerly. The other trees have most of the
 * keys and are read a range at a time, so their runs are merged lazily.
 *
 * The file NNNNNNNNNN.run (the run's id in ten hex digits) consists of pages of RUN_PAGE_SIZE
 * bytes. The first is the header:
 *     0   8  magic "VELRUN01"     8   4  format version (2)     12  4  size of a page
 *     16  8  id                   24  8  salt
 *     32  8  XXH3-64 of bytes 0..32, seed 0                 40  .. zeros
 * The nodes of a B+ tree follow, written left to right with the root last:
 *     0   4  low 32 bits of the XXH3-64 of bytes 4..4096, seeded with salt + number of the page
 *     4   2  level, 0: a leaf     6   2  zero
 *     8   4  count of entries     12  4  bytes in use, this header included
 *     16     entries, then zeros
 *     4012   seven restart points, unless entries extend that far; unused ones are zeros
 *   restart point: u16 offset of an entry that shares no prefix; u16 count of the preceding
 *   entries; i64 sum of their signs. A search within the page can start there.
 *   entry: varint length of the prefix shared with the previous key; varint 2 * suffix length, + 1
 *   if the key is deleted; the suffix. An inner node adds the u32 page number of the child and the
 *   i64 sum of the signs in its subtree. An inner node's key is greater than all keys left of the
 *   child and not greater than those in it; the first may be empty. A varint takes one byte up to
 *   127, otherwise two.
 * After the root, a keydir run may have a Bloom filter over the first RUN_HEAD bytes of its keys:
 *     0   4  checksum, as above     4   4  RUN_FILTER_LEVEL     8  RUN_FILTER_WORDS 8-byte words
 *
 * Pages are read with pread and never mapped, so a failing disk causes an error, not a signal.
 *
 * Threads: a run is immutable, so any thread may read it. A cursor belongs to one thread.
 */
#ifndef VEL_RUN_H
#define VEL_RUN_H

#include "heap/btree.h"
#include "log/directory.h"

#define RUN_FORMAT 2
#define RUN_PAGE_SIZE 4096u
#define RUN_PAGE_HEAD 16u
#define RUN_RESTARTS 7u
#define RUN_RESTART_SIZE 12u
#define RUN_RESTARTS_AT (RUN_PAGE_SIZE - RUN_RESTARTS * RUN_RESTART_SIZE)
#define RUN_KEY_MAX (KEYSPACE_ID_SIZE + BTREE_KEY_MAX)
#define RUN_HEIGHT_MAX 12u
#define RUN_SLACK 16u  /* readable and writable bytes after a key, for word-wise access */
#define RUN_KEY_CAPACITY (RUN_KEY_MAX + RUN_SLACK)
#define RUN_HEAD 8u    /* bytes of a key prefix: the keyspace and tag of a keydir key */
#define RUN_FILTER_LEVEL 0xFFFFu
#define RUN_FILTER_WORDS (RUN_PAGE_SIZE / 8 - 1)

enum { RUN_GROUP_TREES, RUN_GROUP_KEYDIRS, RUN_GROUPS };
#define KEYSPACE_KEYDIR (1u << 31)
VEL_INLINE uint32_t keyspace_group(uint32_t keyspace) { return keyspace / KEYSPACE_KEYDIR; }
VEL_INLINE uint32_t run_keyspace(const uint8_t *key) { return __builtin_bswap32(load_u32(key)); }

VEL_INLINE uint64_t run_key_head(const uint8_t *key) { return __builtin_bswap64(load_u64(key)); }
/* The index of the filter word for a key prefix. Tags have 30 bits and map to words in order. */
VEL_INLINE uint64_t run_filter_word(uint64_t head, uint32_t pages) {
    uint32_t mixed = ((uint32_t)head << 2) + (uint32_t)(head >> 32) * 0x9E3779B1u;
    return (uint64_t)mixed * pages * RUN_FILTER_WORDS >> 32;
}

/* The length of the common prefix of two keys. Both must have RUN_SLACK. */
VEL_INLINE uint32_t run_keys_share(const uint8_t *a, uint32_t a_size, const uint8_t *b,
                                   uint32_t b_size) {
    uint32_t size = a_size < b_size ? a_size : b_size;
    for (uint32_t at = 0; at < size; at += 8) {
        uint64_t differ = load_u64(a + at) ^ load_u64(b + at);
        if (!differ) continue;
        at += (uint32_t)__builtin_ctzll(differ) / 8;
        return at < size ? at : size;
    }
    return size;
}
/* bytes_order for keys whose common prefix is exactly `shared` bytes long. */
VEL_INLINE int run_keys_order(const uint8_t *a, uint32_t a_size, const uint8_t *b, uint32_t b_size,
                              uint32_t shared) {
    return shared < a_size && shared < b_size ? a[shared] - b[shared] : (int)a_size - (int)b_size;
}
/* memcpy for short keys. Source and destination must have RUN_SLACK. */
VEL_INLINE void run_key_copy(uint8_t *to, const uint8_t *from, uint32_t size) {
    memcpy(to, from, RUN_SLACK);
    for (uint32_t at = RUN_SLACK; at < size; at += RUN_SLACK) memcpy(to + at, from + at, RUN_SLACK);
}

/* A run's entry in the run manifest. */
typedef struct {
    uint64_t id, salt;
    uint64_t entries;
    uint32_t pages;  /* including the header */
    uint32_t root, height, group;
} run_info;

typedef struct {
    run_info info;
    int fd;
    bool synced;
    uint32_t holds;       /* atomic reference count: run_hold, run_release */
    uint64_t seeks;       /* atomic: seeks by merge iterators (merge_iter.h) */
    struct packed_run *packed;  /* atomic; owned, one allocation; may be NULL (keydir/packed.h) */
    char path[VEL_PATH_MAX];
} vel_run;

/* Open a run that the run manifest lists. The caller receives one reference. Returns VEL_OK;
 * VEL_E_CORRUPT if the file is missing or is a different run; VEL_E_IO or VEL_E_NOMEM. */
vel_status run_open_listed(const vel_directory *in, const run_info *info, vel_run **out,
                           vel_error *error);
VEL_INLINE void run_hold(vel_run *r) { atomic_add_relaxed(&r->holds, 1); }
/* Release a reference. Releasing the last one closes the file. */
void run_release(vel_run *r);
/* Sync the file, but not its directory entry. */
vel_status run_sync(vel_run *r, vel_error *error);

/* --- run_read.c ------------------------------------------------------------------------------- */

/* A node on a cursor's path, and the cursor's position in it. */
typedef struct {
    uint32_t number;          /* page number; 0 if no page is loaded */
    uint32_t at, left;        /* offset of the next entry; entries remaining */
    bool pending;             /* the current entry has not been returned yet */
    bool deleted;             /* sign of the current entry */
    uint32_t child;           /* its child, in an inner node */
    int64_t sum;
    uint32_t size, shared;  /* length of its key, and of the prefix shared with the previous key */
    uint8_t key[RUN_KEY_CAPACITY];
    uint8_t bytes[RUN_PAGE_SIZE + RUN_SLACK];
} run_node;

/* The page cache holds verified inner pages and filter pages, so that a seek reads at most one page
 * per run. It is fully associative, so that the filters of two runs do not evict each other. The
 * oldest page is evicted first. A zeroed cache is empty. */
#define RUN_CACHED_PAGES 1536u
#define RUN_PAGE_HINTS 32768u  /* enough that pages of two runs rarely collide */
typedef struct {
    uint64_t seed;            /* checksum seed, which identifies a page across all runs */
    uint32_t level;           /* 0: the slot is empty */
} run_page_name;
typedef struct {
    uint16_t hints[RUN_PAGE_HINTS];  /* by seed: the slot last assigned to that page */
    uint16_t oldest;          /* slot to evict next */
    run_page_name names[RUN_CACHED_PAGES];
    uint8_t bytes[RUN_CACHED_PAGES][RUN_PAGE_SIZE];
} run_page_cache;

/* Consecutive pages read in one call, for a cursor that visits every leaf. Zeroed: empty. */
#define RUN_READAHEAD_PAGES 8u
typedef struct {
    uint32_t first, count;
    uint8_t bytes[RUN_READAHEAD_PAGES][RUN_PAGE_SIZE];
} run_readahead;

typedef struct {
    vel_run *run;
    run_page_cache *cache;    /* owned by the caller; may be NULL */
    run_readahead *readahead;  /* owned by the caller; may be NULL */
    int64_t before;           /* after run_seek: sum of the signs of all preceding keys */
    uint32_t low_size;        /* after run_seek: `low` is a lower bound of the leaf's keys */
    uint8_t low[RUN_KEY_CAPACITY];
    run_node nodes[];         /* by level */
} run_cursor;

/* Create a cursor. The caller must keep a reference to the run, and frees the cursor with free.
 * Returns VEL_OK or VEL_E_NOMEM. */
vel_status run_cursor_new(vel_run *r, run_cursor **out);
/* Position the cursor before the first key >= `key`. With `below`, go to the leaf where the
 * greatest key less than `key` belongs. The key must have RUN_SLACK. Returns VEL_OK, VEL_E_CORRUPT
 * or VEL_E_IO. */
vel_status run_seek(run_cursor *c, const uint8_t *key, uint32_t size, bool below, vel_error *error);
/* Return VEL_NOT_FOUND if the Bloom filter excludes the key prefix `head`, otherwise the same as
 * run_seek. The cursor does not move. Without `cache` the filter is not checked. */
vel_status run_may_have(run_cursor *c, uint64_t head, vel_error *error);
/* Like run_seek without `below`, for a key after the current one. Faster if it is nearby. */
vel_status run_skip(run_cursor *c, const uint8_t *key, uint32_t size, vel_error *error);
/* Advance to the next key, in c->nodes[0]. Returns VEL_OK, VEL_END or an error of run_seek. */
vel_status run_next(run_cursor *c, vel_error *error);
/* Whether the current key is the first of a well-filled leaf. */
bool run_begins_leaf(const run_cursor *c);
/* From the first key of a leaf, advance to its last key if that is less than `key`; c->before is
 * then the sum of the leaf's signs. Otherwise stay and return VEL_MISMATCH. Also returns VEL_OK or
 * VEL_E_CORRUPT. */
vel_status run_pass_leaf(run_cursor *c, const uint8_t *key, uint32_t size, vel_error *error);
/* Read all keys of a run and check each against its Bloom filter. Returns VEL_OK or VEL_E_*. */
vel_status run_verify(vel_run *r, vel_error *error);

/* --- run_write.c ------------------------------------------------------------------------------ */

typedef struct {
    uint8_t *page;            /* page being filled; NULL before the first */
    uint32_t used, count, restarts;
    uint32_t plain;  /* an entry that ends by this offset needs no restart point or new page */
    uint64_t pages;           /* pages written at this level */
    int64_t sum;              /* sum of the signs in the page's subtree */
    uint8_t restart[RUN_RESTARTS][RUN_RESTART_SIZE];
    uint32_t first_size, last_size;
    uint8_t first[RUN_KEY_CAPACITY], last[RUN_KEY_CAPACITY];
} run_level;

typedef struct {
    vel_run *run;
    const vel_directory *in;
    vel_buffer pages;         /* buffered, not yet written */
    uint64_t written;         /* bytes */
    vel_buffer filter;        /* Bloom filter words */
    uint32_t filter_pages;    /* 0: the run has no filter */
    run_level levels[RUN_HEIGHT_MAX];
} run_writer;

/* Start a run of at most `keys` keys, with the id, salt and group of `info`. Returns VEL_OK or
 * VEL_E_NOMEM. The caller calls run_write_end. */
vel_status run_write_begin(const vel_directory *in, const run_info *info, uint64_t keys,
                           run_writer **out);
/* Append a tree's key. It must be greater than the previous key and have RUN_SLACK. */
vel_status run_write(run_writer *w, const uint8_t *key, uint32_t size, bool inserted,
                     vel_error *error);
/* Append all keys of the leaf that run_pass_leaf just passed. `first` is its first key. */
vel_status run_write_leaf(run_writer *w, const run_cursor *from, const uint8_t *first,
                          uint32_t first_size, vel_error *error);
/* Finish the run without syncing it, and free the writer, which may be NULL. `status` is the result
 * of the preceding calls. The caller receives one reference to *out. After a failure, or if no key
 * was added, *out is NULL and no file remains. */
vel_status run_write_end(run_writer *w, vel_status status, vel_run **out, vel_error *error);
/* Remove a run's file and release one reference. */
void run_discard(const vel_directory *in, vel_run *r);

/* --- run_flush.c --------------------------------------------------------------------------- */

/* Flush the net changes of a non-empty write buffer to one run per group, as run_write_begin and
 * run_write_end do. After a failure no run remains. */
vel_status runs_flush(const vel_write_buffer *j, const vel_directory *in,
                      const run_info infos[RUN_GROUPS], vel_run *out[RUN_GROUPS],
                      vel_error *error);

#endif
