/* run_flush.c: sorts a write buffer and writes it to runs. See run.h. */
#include "base/radix.h"
#include "base/xxh3.h"
#include "runs/fixed_keys.h"
#include "runs/run.h"

#define PREFETCH_KEYS 16u   /* prefetch distance while writing */
#define PREFETCH_BYTES 512u  /* prefetch distance while collecting items */
#define RECENT_MAX 65536u   /* recent inserts that a delete is matched against */
#define TRIAL_ENTRIES 32768u  /* entries after which cancel_pairs stops if it finds few pairs */

static_assert(WRITE_BUFFER_SLACK >= RUN_SLACK, "read in place");

VEL_INLINE bool are_equal(const uint8_t *a, const uint8_t *b) {
    uint32_t size = load_u32(a);
    return load_u32(b) == size && run_keys_share(a + 4, size, b + 4, size) == size;
}

/* The entries of a write buffer, by run group. */
typedef struct {
    radix_item *trees;  /* the keyspace and the address of each key, in chronological order */
    fixed_key *keydirs;
    size_t tree_count, keydir_count;
    bool tree_deletes;
} entries;

/* `items` has capacity for all entries. It is filled from both ends. */
static entries collect_items(const vel_write_buffer *j, radix_item *items) {
    entries x = {.trees = items, .keydirs = items + j->count};
    for (const write_buffer_chunk *chunk = j->first; chunk; chunk = chunk->next) {
        for (uint32_t at = 0; at < chunk->used; at += buffer_entry_size(chunk->bytes + at)) {
            const uint8_t *entry = chunk->bytes + at, *key = buffer_entry_key(entry);
            __builtin_prefetch(entry + PREFETCH_BYTES);
            if (keyspace_group(run_keyspace(key)) == RUN_GROUP_KEYDIRS) {
                uint64_t pointer = __builtin_bswap64(load_u64(key + RUN_HEAD));
                *--x.keydirs = fixed_key_make(run_key_head(key), pointer, *entry);
            } else {
                x.trees[x.tree_count++] = (radix_item){run_keyspace(key), (uintptr_t)(entry + 1)};
                x.tree_deletes |= !*entry;
            }
        }
    }
    x.keydir_count = j->count - x.tree_count;
    return x;
}

/* Remove keys that were inserted and deleted soon afterwards, as most are in a queue workload. This
 * costs a fraction of sorting them. `recent` has capacity for `count` items. Returns the number of
 * remaining items. */
static size_t cancel_pairs(radix_item *items, radix_item *recent, size_t count) {
    size_t slots = RECENT_MAX, pairs = 0, kept = 0;
    while (slots > count) slots /= 2;
    memset(recent, 0, slots * sizeof *recent);
    for (size_t i = 0; i < count && (i != TRIAL_ENTRIES || pairs > TRIAL_ENTRIES / 32); i++) {
        const uint8_t *string = radix_string(NULL, items[i].value);
        uint64_t hash = xxh3_64(string + 4, load_u32(string), 0) | (uint64_t)1 << 63;
        radix_item *insert = &recent[hash & (slots - 1)];
        if (string[-1]) {
            *insert = (radix_item){hash, i};
        } else if (insert->key == hash &&
                   are_equal(string, radix_string(NULL, items[insert->value].value))) {
            items[i].value = items[insert->value].value = insert->key = 0;
            pairs++;
        }
    }
    for (size_t i = 0; i < count; i++)
        if (items[i].value) items[kept++] = items[i];
    return kept;
}

/* Write the keys whose signs do not cancel. */
static vel_status write_sums(run_writer *w, const radix_item *items, size_t count,
                             vel_error *error) {
    vel_status status = VEL_OK;
    for (size_t i = 0, next; i < count && !status; i = next) {
        const uint8_t *string = radix_string(NULL, items[i].value);
        uint32_t size = load_u32(string);
        int sum = string[-1] ? 1 : -1;
        for (next = i + 1; next < count; next++) {
            if (next + PREFETCH_KEYS < count) {
                const uint8_t *later = radix_string(NULL, items[next + PREFETCH_KEYS].value);
                __builtin_prefetch(later - 1);
                __builtin_prefetch(later + 2 * RUN_SLACK);
            }
            const uint8_t *other = radix_string(NULL, items[next].value);
            if (!are_equal(string, other)) break;
            sum += other[-1] ? 1 : -1;
        }
        vel_assert(sum >= -1 && sum <= 1);
        if (sum) status = run_write(w, string + 4, size, sum > 0, error);
    }
    return status;
}

/* Sort and write the keys of the trees. The items are ordered by keyspace. */
static vel_status write_trees(run_writer *w, radix_item *items, size_t count, radix_item *spare,
                              vel_error *error) {
    vel_status status = VEL_OK;
    for (size_t from = 0, to; from < count && !status; from = to) {
        uint64_t keyspace = items[from].key;
        for (to = from + 1; to < count && items[to].key == keyspace;) to++;
        radix_sort_strings(NULL, items + from, spare, to - from, KEYSPACE_ID_SIZE);
        status = write_sums(w, items + from, to - from, error);
    }
    return status;
}

vel_status runs_flush(const vel_write_buffer *j, const vel_directory *in,
                      const run_info infos[RUN_GROUPS], vel_run *out[RUN_GROUPS],
                      vel_error *error) {
    vel_buffer scratch = {0};
    vel_status status = buffer_reserve(&scratch, 2 * j->count * sizeof(radix_item));
    memset(out, 0, RUN_GROUPS * sizeof *out);
    if (status) return status;
    radix_item *items = (radix_item *)(void *)scratch.data, *spare = items + j->count;
    entries x = collect_items(j, items);
    if (x.tree_deletes) x.tree_count = cancel_pairs(x.trees, spare, x.tree_count);
    radix_sort(x.trees, spare, x.tree_count);
    x.keydir_count = fixed_keys_sort(x.keydirs, spare, x.keydir_count);
    for (uint32_t group = 0; group < RUN_GROUPS && !status; group++) {
        run_writer *w;
        size_t keys = group == RUN_GROUP_KEYDIRS ? x.keydir_count : x.tree_count;
        if (!keys) continue;
        status = run_write_begin(in, &infos[group], keys, &w);
        if (!status)
            status = group == RUN_GROUP_KEYDIRS ? run_write_fixed(w, x.keydirs, keys, error)
                                                : write_trees(w, x.trees, keys, spare, error);
        status = run_write_end(w, status, &out[group], error);
    }
    for (uint32_t group = 0; group < RUN_GROUPS && status; group++) {
        if (out[group]) run_discard(in, out[group]);
        out[group] = NULL;
    }
    buffer_free(&scratch);
    return status;
}
