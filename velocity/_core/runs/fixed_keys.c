/* fixed_keys.c: see fixed_keys.h. */
#include "runs/fixed_keys.h"

#define BATCH_KEYS 256u
#define CHECK_BATCHES 32u     /* batches between calls of should_continue */
#define END_VALUE UINT64_MAX  /* no log pointer is this large */

size_t fixed_keys_sort(fixed_key *keys, fixed_key *spare, size_t count) {
    size_t kept = 0;
    radix_sort(keys, spare, count);
    for (size_t from = 0, to; from < count; from = to) {
        uint64_t head = keys[from].key;
        for (to = from; to < count && keys[to].key == head; to++) keys[to].key = keys[to].value;
        if (to - from > 1) radix_sort(keys + from, spare, to - from);
        for (size_t i = from; i < to; i++) {
            fixed_key key = {head, keys[i].value};
            if (kept && fixed_keys_cancel(keys[kept - 1], key)) kept--;
            else keys[kept++] = key;
        }
    }
    return kept;
}

/* --- merging ---------------------------------------------------------------------------------- */

/* A node of a merge tree: the keys of a run, or the sum of two streams. After its last key, it
 * yields an unlimited number of end markers, which are greater than all keys. */
typedef struct stream {
    run_cursor *run;  /* NULL: it has inputs */
    struct stream *older, *newer;
    size_t at, count;  /* the unread part of `keys` */
    fixed_key keys[BATCH_KEYS];
} stream;

static uint64_t count_entries(const merge_source *sources, uint32_t count) {
    uint64_t entries = 0;
    for (uint32_t i = 0; i < count; i++) entries += sources[i].run->run->info.entries;
    return entries;
}

/* Build a tree in 2 * count - 1 zeroed nodes. Both inputs of a node get about as many keys, so
 * those of a large run pass few nodes. */
static stream *build_tree(stream *nodes, const merge_source *sources, uint32_t count) {
    if (count == 1) {
        nodes->run = sources->run;
        return nodes;
    }
    uint64_t third = count_entries(sources, count) / 3;
    uint32_t older = 1;
    while (older + 1 < count && count_entries(sources, older) < third) older++;
    nodes->older = build_tree(nodes + 1, sources, older);
    nodes->newer = build_tree(nodes + 2 * older, sources + older, count - older);
    return nodes;
}

static vel_status read_run(stream *s, vel_error *error) {
    s->count = BATCH_KEYS;
    vel_status status = run_next_fixed(s->run, s->keys, &s->count, error);
    if (status != VEL_END) return status;
    s->keys[0] = (fixed_key){UINT64_MAX - 1, END_VALUE};
    s->count = 1;
    return VEL_OK;
}

/* Fill an empty stream until it is full, or one of its inputs is empty. */
static void merge_inputs(stream *s) {
    const fixed_key *a = s->older->keys + s->older->at, *a_end = s->older->keys + s->older->count;
    const fixed_key *b = s->newer->keys + s->newer->at, *b_end = s->newer->keys + s->newer->count;
    fixed_key *to = s->keys;
    while (a < a_end && b < b_end && to < s->keys + BATCH_KEYS) {
        size_t before = fixed_key_is_before(*a, *b), cancel = fixed_keys_cancel(*a, *b);
        const fixed_key *both[] = {b, a};
        *to = *both[before];
        to += cancel ^ 1;
        a += before | cancel;
        b += (before ^ 1) | cancel;
    }
    s->older->at = (size_t)(a - s->older->keys);
    s->newer->at = (size_t)(b - s->newer->keys);
    s->count = (size_t)(to - s->keys);
}

/* Give a stream more keys if it is empty. It stays empty if they all cancel. */
static vel_status refill(stream *s, vel_error *error) {
    if (s->at < s->count) return VEL_OK;
    s->at = s->count = 0;
    if (s->run) return read_run(s, error);
    vel_status status = refill(s->older, error);
    if (!status) status = refill(s->newer, error);
    if (!status) merge_inputs(s);
    return status;
}

/* Write and consume the next keys of a stream that have the same keyspace, or return VEL_END. */
static vel_status write_keyspace(stream *s, bool oldest, const merge_callbacks *callbacks,
                                 run_writer *w, vel_error *error) {
    const fixed_key *keys = s->keys + s->at;
    if (keys->value == END_VALUE) return VEL_END;
    uint32_t keyspace = fixed_key_keyspace(*keys);
    size_t count = 0, inserted = 0;
    while (s->at + count < s->count && fixed_key_keyspace(keys[count]) == keyspace)
        inserted += fixed_key_is_inserted(keys[count++]);
    s->at += count;
    if (!callbacks->keyspace_exists(callbacks->context, keyspace)) return VEL_OK;
    if (oldest && inserted < count) return runs_corrupt(error);
    return run_write_fixed(w, keys, count, error);
}

vel_status fixed_keys_merge(merge_iter *c, bool oldest, const merge_callbacks *callbacks,
                            run_writer *w, vel_error *error) {
    stream *root = calloc(2 * c->count - 1, sizeof *root);
    if (!root) return VEL_E_NOMEM;
    build_tree(root, c->sources, c->count);
    vel_status status = VEL_OK;
    for (uint32_t i = 0; i < c->count && !status; i++)
        status = run_seek(c->sources[i].run, (uint8_t[RUN_SLACK]){0}, 0, false, error);
    for (uint64_t batch = 1; !status; batch++) {
        bool stops = batch % CHECK_BATCHES == 0 && !callbacks->should_continue(callbacks->context);
        status = stops ? VEL_E_CLOSED : refill(root, error);
        while (!status && root->at < root->count)
            status = write_keyspace(root, oldest, callbacks, w, error);
    }
    free(root);
    return status == VEL_END ? VEL_OK : status;
}
