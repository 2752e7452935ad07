/* run.h: a run is a file of sorted keys. It never changes. Each key has a sign, which says whether
 * the key came or went.
 *
 * A run holds what changed in all trees during some time. A key begins with the number of its tree,
 * big-endian (write_buffer.h). The sum over all runs is what the trees hold. Opposite signs cancel,
 * so the order of the runs does not matter (merge_iter.h).
 *
 * There are two families of runs, and the highest bit of a tree's number says which has the tree.
 * Each read of a document on disk asks all runs with maps, so these are joined soon. The other
 * trees have most of the keys, and are read a part at a time, so their runs are joined late.
 *
 * File NNNNNNNNNN.run (ten hex digits, the run's id), pages of RUN_PAGE_SIZE bytes. The first is
 * the header:
 *     0   8  magic "VELRUN01"     8   4  format version (2)     12  4  size of a page
 *     16  8  id                   24  8  salt
 *     32  8  XXH3-64 of bytes 0..32, seed 0                 40  .. zeros
 * Nodes of a B+ tree follow, written from the left to the right, the root last:
 *     0   4  low 32 bits of the XXH3-64 of bytes 4..4096, seeded with salt + number of the page
 *     4   2  level, 0: a leaf     6   2  zero
 *     8   4  count of entries     12  4  bytes in use, this header included
 *     16     entries, then zeros
 *     4012   seven restarts, unless entries reach there; those not in use are zeros
 *   restart: u16 offset of an entry that shares no bytes; u16 count of the entries before it; i64
 *   sum of their signs. A search of the page may begin there.
 *   entry: varint: how many bytes it shares with the key before; varint: 2 * bytes that follow, + 1
 *   if the key went; these bytes; in an inner node then u32 number of the child, and i64 sum of the
 *   signs below it. An inner node's key is greater than all keys left of the child, and not greater
 *   than those in it; the first may be empty. A varint has one byte up to 127, or two.
 * Behind the root a run of maps may have a Bloom filter of the first RUN_HEAD bytes of its keys:
 *     0   4  checksum, as above     4   4  RUN_FILTER_LEVEL     8  RUN_FILTER_WORDS words of 8
 *
 * Pages are read by pread and never mapped. So a disk that fails gives an error and not a signal.
 *
 * Threads: a run does not change, so any thread may read it. A cursor belongs to its thread.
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
#define RUN_SLACK 16u  /* bytes behind a key that may be read and written: keys go by words */
#define RUN_KEY_CAPACITY (RUN_KEY_MAX + RUN_SLACK)
#define RUN_HEAD 8u    /* bytes: the key space and the tag of a map's key */
#define RUN_FILTER_LEVEL 0xFFFFu
#define RUN_FILTER_WORDS (RUN_PAGE_SIZE / 8 - 1)

enum { RUN_GROUP_TREES, RUN_GROUP_KEYDIRS, RUN_GROUPS };
#define KEYSPACE_KEYDIR (1u << 31)
VEL_INLINE uint32_t keyspace_group(uint32_t keyspace) { return keyspace / KEYSPACE_KEYDIR; }
VEL_INLINE uint32_t run_keyspace(const uint8_t *key) { return __builtin_bswap32(load_u32(key)); }

VEL_INLINE uint64_t run_key_head(const uint8_t *key) { return __builtin_bswap64(load_u64(key)); }
/* The word of a filter that has a head. Tags have 30 bits; their words are in their order. */
VEL_INLINE uint64_t run_filter_word(uint64_t head, uint32_t pages) {
    uint32_t place = ((uint32_t)head << 2) + (uint32_t)(head >> 32) * 0x9E3779B1u;
    return (uint64_t)place * pages * RUN_FILTER_WORDS >> 32;
}

/* The size of the common beginning of two keys. Both have RUN_SLACK. */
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
/* bytes_order of keys that begin with `shared` equal bytes, and no more. */
VEL_INLINE int run_keys_order(const uint8_t *a, uint32_t a_size, const uint8_t *b, uint32_t b_size,
                              uint32_t shared) {
    return shared < a_size && shared < b_size ? a[shared] - b[shared] : (int)a_size - (int)b_size;
}
/* memcpy of a few bytes. Both places have RUN_SLACK. */
VEL_INLINE void run_key_copy(uint8_t *to, const uint8_t *from, uint32_t size) {
    memcpy(to, from, RUN_SLACK);
    for (uint32_t at = RUN_SLACK; at < size; at += RUN_SLACK) memcpy(to + at, from + at, RUN_SLACK);
}

/* What the list of runs says of one. */
typedef struct {
    uint64_t id, salt;
    uint64_t entries;
    uint32_t pages;       /* with the header */
    uint32_t root, height, group;
} run_info;

typedef struct {
    run_info info;
    int fd;
    bool synced;
    uint32_t holds;       /* atomic: run_hold, run_release */
    uint64_t seeks;       /* atomic: of cursors over several runs (merge_iter.h) */
    char path[VEL_PATH_MAX];
} vel_run;

/* Open a run that is listed. The caller gets one hold on it. VEL_E_CORRUPT: the file is missing, or
 * it is another one. VEL_E_IO, VEL_E_NOMEM. */
vel_status run_open_listed(const vel_directory *in, const run_info *info, vel_run **out,
                           vel_error *error);
VEL_INLINE void run_hold(vel_run *r) { atomic_add_relaxed(&r->holds, 1); }
/* Give up a hold. The last one closes the file. */
void run_release(vel_run *r);
/* Sync the file. Its name in the directory is not synced. */
vel_status run_sync(vel_run *r, vel_error *error);

/* --- run_read.c ------------------------------------------------------------------------------- */

/* A node that a cursor is in, and the cursor's place in it. */
typedef struct {
    uint32_t number;          /* of the page; 0: none was read */
    uint32_t at, left;        /* the next entry, and how many are still to come */
    bool again;               /* the entry at hand is yet to be given */
    bool deleted;                /* the entry: its sign, */
    uint32_t child;           /* in inner nodes its child */
    int64_t sum;
    uint32_t size, shared;    /* of its key; bytes that the page takes of the key before */
    uint8_t key[RUN_KEY_CAPACITY];
    uint8_t bytes[RUN_PAGE_SIZE + RUN_SLACK];
} run_node;

/* Inner pages and pages of filters that were read and checked, so that a seek reads one page of a
 * run at most. The oldest makes room. Zeroed: none. */
#define RUN_CACHED_PAGES 1536u
#define RUN_PAGE_HINTS 32768u  /* so many that the pages of two runs seldom share one */
typedef struct {
    uint64_t seed;            /* of its checksum, which tells pages of all runs apart */
    uint32_t level;           /* 0: no page is there */
} run_page_name;
typedef struct {
    uint16_t hints[RUN_PAGE_HINTS];  /* by seed: the place that a page was given last */
    uint16_t oldest;                 /* place */
    run_page_name names[RUN_CACHED_PAGES];
    uint8_t bytes[RUN_CACHED_PAGES][RUN_PAGE_SIZE];
} run_page_cache;

/* Pages in a row that were read together, for a cursor that will come to all leaves. Zeroed: none.
 */
#define RUN_READAHEAD_PAGES 8u
typedef struct {
    uint32_t first, count;
    uint8_t bytes[RUN_READAHEAD_PAGES][RUN_PAGE_SIZE];
} run_readahead;

typedef struct {
    vel_run *run;
    run_page_cache *cache;          /* the caller's; NULL: none */
    run_readahead *readahead;         /* likewise */
    int64_t before;           /* after run_seek: the sum of the signs of all keys before */
    uint32_t low_size;        /* after run_seek: no key of the leaf is less than `low` */
    uint8_t low[RUN_KEY_CAPACITY];
    run_node nodes[];         /* by level */
} run_cursor;

/* Make a cursor. The run must stay held. The caller frees the cursor by free. VEL_OK or
 * VEL_E_NOMEM. */
vel_status run_cursor_new(vel_run *r, run_cursor **out);
/* Go before the first key that is not less than this one. With `below` go to the leaf where the
 * greatest key less than this one belongs. The key has RUN_SLACK. VEL_OK, VEL_E_CORRUPT,
 * VEL_E_IO. */
vel_status run_seek(run_cursor *c, const uint8_t *key, uint32_t size, bool below, vel_error *error);
/* VEL_NOT_FOUND if the run surely has no key that begins with this head, else as run_seek. The
 * cursor stays where it is. Without `cache` it does not ask the filter. */
vel_status run_may_have(run_cursor *c, uint64_t head, vel_error *error);
/* As run_seek for a key after the one at hand, without `below`. It is quicker if that is near. */
vel_status run_skip(run_cursor *c, const uint8_t *key, uint32_t size, vel_error *error);
/* Go to the next key. c->nodes[0] then has it. VEL_OK, VEL_END, or an error as above. */
vel_status run_next(run_cursor *c, vel_error *error);
/* Whether the key at hand is the first of a leaf that is well filled. */
bool run_begins_leaf(const run_cursor *c);
/* From there go to the leaf's last key, if that is less than this one; c->before then is the sum of
 * the leaf's signs. Else stay, and return VEL_MISMATCH. VEL_OK, VEL_E_CORRUPT. */
vel_status run_pass_leaf(run_cursor *c, const uint8_t *key, uint32_t size, vel_error *error);
/* Read all keys of a run, and ask its filter for each. VEL_OK, VEL_E_*. */
vel_status run_verify(vel_run *r, vel_error *error);

/* --- run_write.c ------------------------------------------------------------------------------ */

typedef struct {
    uint8_t *page;            /* being filled; NULL: none was begun */
    uint32_t used, count, restarts;
    uint32_t plain;           /* an entry that ends before it needs no restart and no new page */
    uint64_t pages;           /* written on this level */
    int64_t sum;              /* of the signs in the page and below */
    uint8_t restart[RUN_RESTARTS][RUN_RESTART_SIZE];
    uint32_t first_size, last_size;
    uint8_t first[RUN_KEY_CAPACITY], last[RUN_KEY_CAPACITY];
} run_level;

typedef struct {
    vel_run *run;
    const vel_directory *in;
    vel_buffer pages;         /* not written yet */
    uint64_t written;         /* bytes */
    vel_buffer filter;        /* words */
    uint32_t filter_pages;    /* 0: the run gets none */
    run_level levels[RUN_HEIGHT_MAX];
} run_writer;

/* Begin a run with the id, salt and family of `info`, for so many keys at most. The caller calls
 * run_write_end. VEL_OK or VEL_E_NOMEM. */
vel_status run_write_begin(const vel_directory *in, const run_info *info, uint64_t keys,
                           run_writer **out);
/* Add a key. It must be greater than the key before, and have RUN_SLACK. */
vel_status run_write(run_writer *w, const uint8_t *key, uint32_t size, bool inserted,
                     vel_error *error);
/* The same for all keys of the leaf that run_pass_leaf has passed. `first` is its first key.
 * Requires: the run gets no filter. */
vel_status run_write_leaf(run_writer *w, const run_cursor *from, const uint8_t *first,
                          uint32_t first_size, vel_error *error);
/* End the run, without syncing it, and free the writer, which may be NULL. `status` is that of the
 * calls before. The caller gets one hold on *out. After a failure, or if no key was added, *out is
 * NULL and there is no file. */
vel_status run_write_end(run_writer *w, vel_status status, vel_run **out, vel_error *error);
/* Remove the file of a run, and give up a hold. */
void run_discard(const vel_directory *in, vel_run *r);

/* --- run_flush.c --------------------------------------------------------------------------- */

/* Write the net changes of a journal that is not empty: a run for each family, as run_write_begin
 * and run_write_end do. After a failure there is none. */
vel_status runs_flush(const vel_write_buffer *j, const vel_directory *in,
                      const run_info infos[RUN_GROUPS], vel_run *out[RUN_GROUPS],
                      vel_error *error);

#endif
