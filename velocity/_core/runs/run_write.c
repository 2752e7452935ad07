/* run_write.c: writes a run, left to right. See run.h. */
#include "base/bloom.h"
#include "base/xxh3.h"
#include "log/fileio.h"
#include "log/segment.h"
#include "runs/fixed_keys.h"
#include "runs/run.h"

#include <fcntl.h>

#define WRITE_BYTES (64u * RUN_PAGE_SIZE)  /* bytes per write call; they stay in the CPU cache */
/* Bytes between syncs. The checkpointer cannot take a checkpoint while it waits for a sync, so each
 * must be short. */
#define SYNC_BYTES (64u * WRITE_BYTES)
#define FILTER_PAGE_KEYS 4096u  /* 8 bits per key: about one false positive in 30 */
#define FILTER_PAGES_MAX (RUN_CACHED_PAGES / 3 * 2)  /* leaves cache space for smaller runs */
#define FILTER_KEYS_MIN 256u    /* fewer keys fit in one leaf, which a cursor retains */
#define CHILD_SIZE 12u
#define SIZES_MAX 4u            /* maximum bytes of an entry's two varints */
#define RESTART_SHARED_MAX 48u  /* maximum prefix bytes that a restart point repeats */

static const char RUN_MAGIC[8] = {'V', 'E', 'L', 'R', 'U', 'N', '0', '1'};

static void header_make(const run_info *info, uint8_t *to) {
    memset(to, 0, RUN_PAGE_SIZE);
    memcpy(to, RUN_MAGIC, sizeof RUN_MAGIC);
    store_u32(to + 8, RUN_FORMAT);
    store_u32(to + 12, RUN_PAGE_SIZE);
    store_u64(to + 16, info->id);
    store_u64(to + 24, info->salt);
    store_u64(to + 32, xxh3_64(to, 32, 0));
}

/* --- opening ---------------------------------------------------------------------------------- */

static vel_run *run_new(const vel_directory *in, const run_info *info) {
    vel_run *r = calloc(1, sizeof *r);
    if (!r) return NULL;
    r->info = *info;
    r->fd = -1;
    r->holds = 1;
    segment_name(r->path, sizeof r->path, in, info->id, "run");
    return r;
}

void run_release(vel_run *r) {
    if (!r || __atomic_sub_fetch(&r->holds, 1, __ATOMIC_ACQ_REL)) return;
    file_close(r->fd);
    free(r->packed);
    free(r);
}

void run_discard(const vel_directory *in, vel_run *r) {
    if (r->fd >= 0 && !in->read_only) file_discard(in, r->path);
    run_release(r);
}

vel_status run_sync(vel_run *r, vel_error *error) {
    vel_status status = r->synced ? VEL_OK : file_sync(r->fd, r->path, error);
    if (!status) r->synced = true;
    return status;
}

vel_status run_open_listed(const vel_directory *in, const run_info *info, vel_run **out,
                    vel_error *error) {
    uint8_t expected[RUN_PAGE_SIZE], header[RUN_PAGE_SIZE];
    uint64_t size = 0;
    size_t got = 0;
    vel_run *r = run_new(in, info);
    if (!r) return VEL_E_NOMEM;
    header_make(info, expected);
    vel_status status = file_open(in, r->path, O_RDONLY, &r->fd, error);
    if (!status) status = file_size(r->fd, r->path, &size, error);
    if (!status) status = file_read(r->fd, r->path, 0, header, sizeof header, &got, error);
    if (!status && (got < sizeof header || memcmp(header, expected, sizeof header) ||
                    size != (uint64_t)info->pages * RUN_PAGE_SIZE))
        status = vel_fail(error, VEL_E_CORRUPT, 0, r->path, 0,
                          "the index file does not match RUNS (the list of index files)");
    r->synced = true;
    if (status) run_release(r);
    else *out = r;
    return status;
}

/* --- writing ---------------------------------------------------------------------------------- */

vel_status run_write_begin(const vel_directory *in, const run_info *info, uint64_t keys,
                           run_writer **out) {
    run_writer *w = *out = calloc(1, sizeof *w);
    if (!w) return VEL_E_NOMEM;
    w->in = in;
    w->run = run_new(in, info);
    if (!w->run || buffer_reserve(&w->pages, WRITE_BYTES)) return VEL_E_NOMEM;
    w->run->info.pages = 1;
    header_make(info, w->pages.data);
    w->pages.size = RUN_PAGE_SIZE;
    /* A filter too large for the page cache would save no reads. */
    uint64_t pages = keys / FILTER_PAGE_KEYS + 1, bytes = pages * RUN_FILTER_WORDS * 8;
    if (info->group != RUN_GROUP_KEYDIRS || keys < FILTER_KEYS_MIN || pages > FILTER_PAGES_MAX)
        return VEL_OK;
    if (buffer_reserve(&w->filter, bytes)) return VEL_E_NOMEM;
    memset(w->filter.data, 0, bytes);
    w->filter_pages = (uint32_t)pages;
    return VEL_OK;
}

static vel_status create_file(const vel_directory *in, vel_run *r, vel_error *error) {
    return in->read_only ? file_open_temporary(r->path, &r->fd, error)
                         : file_open(in, r->path, O_RDWR | O_CREAT | O_TRUNC, &r->fd, error);
}

static vel_status pages_flush(run_writer *w, vel_error *error) {
    vel_run *r = w->run;
    vel_status status = w->written ? VEL_OK : create_file(w->in, r, error);
    if (!status)
        status = file_write(r->fd, r->path, w->written, w->pages.data, w->pages.size, error);
    w->written += w->pages.size;
    w->pages.size = 0;
    if (!status && w->written % SYNC_BYTES == 0 && !w->in->read_only)
        status = file_sync(r->fd, r->path, error);
    return status;
}

static vel_status too_large(const run_writer *w, vel_error *error) {
    return vel_fail(error, VEL_E_TOO_LARGE, 0, w->run->path, 0, "the index file is too large");
}

/* The buffer position of the next page. */
static uint8_t *page_begin(const run_writer *w) { return w->pages.data + w->pages.size; }

static vel_status page_end(run_writer *w, uint32_t level, vel_error *error) {
    run_info *info = &w->run->info;
    uint8_t *page = page_begin(w);
    store_u32(page + 4, level);
    store_u32(page, (uint32_t)xxh3_64(page + 4, RUN_PAGE_SIZE - 4, info->salt + info->pages));
    w->pages.size += RUN_PAGE_SIZE;
    if (!++info->pages) return too_large(w, error);
    return w->pages.size == WRITE_BYTES ? pages_flush(w, error) : VEL_OK;
}

/* Write a level's current page. *number receives its page number. */
static vel_status node_write(run_writer *w, uint32_t level, uint32_t *number, vel_error *error) {
    run_level *l = &w->levels[level];
    uint8_t *page = memcpy(page_begin(w), l->page, l->used);
    store_u32(page + 8, l->count);
    store_u32(page + 12, l->used);
    memset(page + l->used, 0, RUN_RESTARTS_AT - l->used);
    memcpy(page + RUN_RESTARTS_AT, l->restart, sizeof l->restart);
    memset(l->restart, 0, sizeof l->restart);
    l->pages++;
    l->count = l->restarts = 0;
    *number = w->run->info.pages;
    return page_end(w, level, error);
}

typedef struct {
    const uint8_t *key;
    uint32_t size;
    bool deleted;
    uint32_t child;  /* inner nodes only */
    int64_t sum;
} run_entry;

static vel_status level_add(run_writer *w, uint32_t level, const run_entry *x, vel_error *error);

/* Write a level's current page and add an entry for it to the level above. */
static vel_status level_end(run_writer *w, uint32_t level, vel_error *error) {
    run_level *l = &w->levels[level];
    run_entry up = {.key = l->first, .size = l->first_size, .sum = l->sum};
    vel_status status = node_write(w, level, &up.child, error);
    l->sum = 0;
    if (status) return status;
    return level + 1 == RUN_HEIGHT_MAX ? too_large(w, error) : level_add(w, level + 1, &up, error);
}

/* Start a new page whose first key is `key`. */
static vel_status level_begin(run_writer *w, uint32_t level, const uint8_t *key, uint32_t size,
                              vel_error *error) {
    run_level *l = &w->levels[level];
    vel_status status = l->count ? level_end(w, level, error) : VEL_OK;
    if (!l->page && !(l->page = malloc(RUN_PAGE_SIZE))) return VEL_E_NOMEM;
    l->used = RUN_PAGE_HEAD;
    /* For a leaf, use the shortest key that separates it from the previous leaf. */
    l->first_size = level      ? size
                    : l->pages ? run_keys_share(l->last, l->last_size, key, size) + 1
                               : 0;
    memcpy(l->first, key, l->first_size);
    return status;
}

/* Returns the position just after the key. */
VEL_INLINE uint8_t *entry_write(run_level *l, const run_entry *x, uint32_t shared) {
    uint32_t rest = x->size - shared;
    uint8_t *to = varint_write(varint_write(l->page + l->used, shared), 2 * rest + x->deleted);
    l->used = (uint32_t)(to + rest - l->page);
    l->count++;
    l->sum += x->sum;
    l->last_size = x->size;
    run_key_copy(to, x->key + shared, rest);
    run_key_copy(l->last, x->key, x->size);
    return to + rest;
}

static uint32_t next_restart(const run_level *l) {
    return (l->restarts + 1) * (RUN_PAGE_SIZE / (RUN_RESTARTS + 1));
}

static vel_status level_add(run_writer *w, uint32_t level, const run_entry *x, vel_error *error) {
    run_level *l = &w->levels[level];
    uint32_t shared = run_keys_share(l->last, l->last_size, x->key, x->size);
    bool restarts = l->used >= next_restart(l) && shared <= RESTART_SHARED_MAX;
    uint32_t end = l->used + SIZES_MAX + x->size - (restarts ? 0 : shared);
    if (!l->count || end + (level ? CHILD_SIZE : 0) > RUN_RESTARTS_AT) {
        vel_status status = level_begin(w, level, x->key, x->size, error);
        if (status) return status;
        shared = 0;
    } else if (restarts) {
        uint8_t *restart = l->restart[l->restarts++];
        store_u16(restart, (uint16_t)l->used);
        store_u16(restart + 2, (uint16_t)l->count);
        store_i64(restart + 4, l->sum);
        shared = 0;
    }
    uint8_t *to = entry_write(l, x, shared);
    if (level) {
        store_u32(to, x->child);
        store_i64(to + 4, x->sum);
        l->used += CHILD_SIZE;
    }
    l->plain = next_restart(l) < RUN_RESTARTS_AT ? next_restart(l) : RUN_RESTARTS_AT;
    return VEL_OK;
}

vel_status run_write(run_writer *w, const uint8_t *key, uint32_t size, bool inserted,
                     vel_error *error) {
    const run_entry entry = {.key = key,
                             .size = size,
                             .deleted = !inserted,
                             .sum = inserted ? 1 : -1};
    run_level *l = w->levels;
    uint32_t shared = run_keys_share(l->last, l->last_size, key, size);
    vel_assert(size <= RUN_KEY_MAX);
    w->run->info.entries++;
    if (vel_unlikely(l->used + SIZES_MAX + size - shared > l->plain))
        return level_add(w, 0, &(run_entry){key, size, entry.deleted, 0, entry.sum}, error);
    entry_write(l, &entry, shared);
    return VEL_OK;
}

static void filter_add(run_writer *w, const fixed_key *keys, size_t count) {
    uint8_t *words = w->filter.data;
    uint32_t pages = w->filter_pages;
    for (size_t i = 0; pages && i < count; i++) {
        uint8_t *word = words + 8 * run_filter_word(keys[i].key, pages);
        store_u64(word, load_u64(word) | bloom_bits(keys[i].key));
    }
}

/* entry_write for the first keys that differ from their predecessors and need no restart point or
 * new page. Returns their number. Requires: the leaf has an entry. */
static size_t entries_write_fixed(run_level *l, const fixed_key *keys, size_t count) {
    uint64_t last_first = load_u64(l->last), last_second = load_u64(l->last + 8);
    uint8_t *to = l->page + l->used, *end = l->page + l->plain - SIZES_MAX - FIXED_KEY_SIZE;
    size_t done = 0, deletions = 0;
    for (; done < count && to <= end; done++) {
        uint64_t first = __builtin_bswap64(keys[done].key);
        uint64_t second = __builtin_bswap64(fixed_key_pointer(keys[done]));
        size_t deleted = !fixed_key_is_inserted(keys[done]), shared;
        if (first != last_first) {
            shared = (size_t)__builtin_ctzll(first ^ last_first) / 8;
            store_u64(to + 2, first >> 8 * shared);
            store_u64(to + 2 + 8 - shared, second);
        } else if (second != last_second) {
            shared = 8 + (size_t)__builtin_ctzll(second ^ last_second) / 8;
            store_u64(to + 2, second >> 8 * (shared - 8));
        } else {
            break;
        }
        to[0] = (uint8_t)shared;
        to[1] = (uint8_t)(2 * (FIXED_KEY_SIZE - shared) + deleted);
        to += 2 + FIXED_KEY_SIZE - shared;
        deletions += deleted;
        last_first = first;
        last_second = second;
    }
    store_u64(l->last, last_first);
    store_u64(l->last + 8, last_second);
    l->used = (uint32_t)(to - l->page);
    l->count += (uint32_t)done;
    l->sum += (int64_t)done - 2 * (int64_t)deletions;
    return done;
}

vel_status run_write_fixed(run_writer *w, const fixed_key *keys, size_t count, vel_error *error) {
    uint8_t key[FIXED_KEY_SIZE + RUN_SLACK] = {0};
    filter_add(w, keys, count);
    for (size_t i = 0; i < count; i++) {
        store_u64(key, __builtin_bswap64(keys[i].key));
        store_u64(key + RUN_HEAD, __builtin_bswap64(fixed_key_pointer(keys[i])));
        if (!memcmp(key, w->levels->last, FIXED_KEY_SIZE)) return runs_corrupt(error);
        bool inserted = fixed_key_is_inserted(keys[i]);
        vel_status status = run_write(w, key, FIXED_KEY_SIZE, inserted, error);
        if (status) return status;
        size_t more = entries_write_fixed(w->levels, keys + i + 1, count - i - 1);
        w->run->info.entries += more;
        i += more;
    }
    return VEL_OK;
}

vel_status run_write_leaf(run_writer *w, const run_cursor *from, const uint8_t *first,
                          uint32_t first_size, vel_error *error) {
    const run_node *leaf = from->nodes;
    run_level *l = w->levels;
    vel_status status = level_begin(w, 0, first, first_size, error);
    if (status) return status;
    memcpy(l->page, leaf->bytes, RUN_RESTARTS_AT);
    memcpy(l->restart, leaf->bytes + RUN_RESTARTS_AT, sizeof l->restart);
    l->count = load_u32(leaf->bytes + 8);
    l->used = load_u32(leaf->bytes + 12);
    l->restarts = RUN_RESTARTS;  /* no more restart points are added */
    l->plain = 0;
    l->sum = from->before;
    run_key_copy(l->last, leaf->key, leaf->size);
    l->last_size = leaf->size;
    w->run->info.entries += l->count;
    return VEL_OK;
}

/* Write the last page of each level up to the root, the only page at its level, then the filter. */
static vel_status write_rest(run_writer *w, vel_error *error) {
    run_info *info = &w->run->info;
    vel_status status = VEL_OK;
    uint32_t level = 0;
    while (!status && w->levels[level].pages) status = level_end(w, level++, error);
    if (!status) status = node_write(w, level, &info->root, error);
    info->height = level + 1;
    for (size_t i = 0; i < w->filter_pages && level && !status; i++) {
        memcpy(page_begin(w) + 8, w->filter.data + i * RUN_FILTER_WORDS * 8, RUN_FILTER_WORDS * 8);
        status = page_end(w, RUN_FILTER_LEVEL, error);
    }
    return status ? status : pages_flush(w, error);
}

vel_status run_write_end(run_writer *w, vel_status status, vel_run **out, vel_error *error) {
    *out = NULL;
    if (!w) return status;
    if (!status && w->run->info.entries && !(status = write_rest(w, error))) *out = w->run;
    else if (w->run) run_discard(w->in, w->run);
    for (uint32_t i = 0; i < RUN_HEIGHT_MAX; i++) free(w->levels[i].page);
    buffer_free(&w->pages);
    buffer_free(&w->filter);
    free(w);
    return status;
}
