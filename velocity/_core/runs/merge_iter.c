/* merge_iter.c: see merge_iter.h. */
#include "runs/merge_iter.h"

void runs_begin(vel_runs *r, uint32_t group) {
    memset(r, 0, sizeof *r);
    r->group = group;
    pthread_mutex_init(&r->lock, NULL);
}

void runs_clear(vel_runs *r) {
    for (uint32_t i = 0; i < r->count; i++) run_release(r->at[i]);
    while (r->obsolete_count) run_release(r->obsolete[--r->obsolete_count]);
    r->count = 0;
    atomic_add_relaxed(&r->changes, 1);
}

void runs_close(vel_runs *r) {
    runs_clear(r);
    pthread_mutex_destroy(&r->lock);
}

vel_status runs_corrupt(vel_error *error) {
    return vel_fail(error, VEL_E_CORRUPT, 0, NULL, 0, "the index files are inconsistent");
}

/* --- iterators -------------------------------------------------------------------------------- */

vel_status merge_iter_open_runs(merge_iter *c, vel_run *const *runs, uint32_t count) {
    vel_status status = VEL_OK;
    *c = (merge_iter){0};
    while (c->count < count &&
           !(status = run_cursor_new(runs[c->count], &c->sources[c->count].run)))
        run_hold(runs[c->count++]);
    return status;
}

vel_status merge_iter_open(merge_iter *c, vel_runs *r, uint32_t from, uint32_t to) {
    pthread_mutex_lock(&r->lock);
    if (to > r->count) to = r->count;
    vel_status status = merge_iter_open_runs(c, r->at + from, from < to ? to - from : 0);
    c->changes = r->changes;
    pthread_mutex_unlock(&r->lock);
    return status;
}

void merge_iter_close(merge_iter *c) {
    for (uint32_t i = 0; i < c->count; i++) {
        run_release(c->sources[i].run->run);
        free(c->sources[i].run);
    }
    c->count = c->trees = c->width = 0;
}

void merge_iter_add_tree(merge_iter *c, const vel_btree *t, btree_cursor *at, int sign) {
    vel_assert(c->trees < MERGE_TREES_MAX);
    at->tree = t;
    c->sources[c->count + c->trees++] = (merge_source){.tree = at, .sign = sign};
}

/* --- tournament tree -----------------------------------------------------------------------------
 *
 * The sources form a tree of losers (Knuth, "Sorting and Searching", 5.4.1). matches[0] holds the
 * overall winner, and matches[n] the loser of the match between the winners of 2n and 2n + 1. When
 * the winner advances to its next key, only the matches on its path are replayed.
 *
 * Each entry is an offset-value code (Conner, 1977): the offset at which its key first differs from
 * the key that beat it, the four bytes at that offset, how many of those bytes exist, and the
 * source index in the lowest byte. The smaller code has the smaller key, so most matches compare
 * two integers instead of key bytes. */

#define CODE_SOURCE 0xFFu
#define CODE_ENDED (UINT64_MAX - CODE_SOURCE)  /* code 0 is a key equal to the winner's */

/* The code of a source's key relative to a smaller key with a common prefix of `shared` bytes. */
VEL_INLINE uint64_t code_of(const merge_source *s, uint32_t shared) {
    uint32_t at = shared & ~3u, length = s->size - at < 4 ? s->size - at : 4;
    uint64_t bytes = __builtin_bswap32(load_u32(s->key + at)) & ~(0xFFFFFFFFull >> 8 * length);
    return (uint64_t)(0xFFFEu - at) << 48 | bytes << 16 | length << 8;
}

/* Break a tie between equal codes. Returns the winner, and recodes the loser relative to it. */
static VEL_ONE_COPY uint64_t play_tie(const merge_iter *c, uint64_t *loser, uint64_t code) {
    uint64_t common = code & ~(uint64_t)CODE_SOURCE, one = code - common, other = *loser - common;
    if (!common || common == CODE_ENDED) return code;
    const merge_source *a = &c->sources[one], *b = &c->sources[other];
    uint32_t shared = run_keys_share(a->key, a->size, b->key, b->size);
    int order = run_keys_order(a->key, a->size, b->key, b->size, shared);
    *loser = !order ? other : order < 0 ? code_of(b, shared) | other : code_of(a, shared) | one;
    return order <= 0 ? code : common | other;
}

VEL_INLINE uint64_t play(const merge_iter *c, uint64_t *loser, uint64_t code) {
    uint64_t other = *loser, winner = other < code ? other : code;
    if (vel_unlikely((code ^ other) <= CODE_SOURCE)) return play_tie(c, loser, code);
    *loser = code ^ other ^ winner;
    return winner;
}

/* Play all matches in the subtree of `match`. Returns the winner. */
static uint64_t play_all(merge_iter *c, uint32_t match) {
    if (match < c->width) {
        c->matches[match] = play_all(c, 2 * match);
        return play(c, &c->matches[match], play_all(c, 2 * match + 1));
    }
    uint32_t i = match - c->width;
    return (i < c->count + c->trees && c->sources[i].key ? code_of(&c->sources[i], 0) : CODE_ENDED)
           | i;
}

/* `status` is the result of positioning the sources. */
static vel_status begin_tournament(merge_iter *c, vel_status status) {
    for (c->width = 1; c->width < c->count + c->trees;) c->width *= 2;
    c->matches[0] = status ? CODE_ENDED : play_all(c, 1);
    return status;
}

/* --- reading ---------------------------------------------------------------------------------- */

VEL_INLINE vel_status source_next(merge_source *s, vel_error *error) {
    if (vel_unlikely(!s->run)) {
        s->key = btree_next(s->tree) ? s->tree->key : NULL;
        s->size = s->tree->size;
        return VEL_OK;
    }
    vel_status status = run_next(s->run, error);
    s->key = status ? NULL : s->run->nodes->key;
    s->size = s->run->nodes->size;
    s->sign = s->run->nodes->deleted ? -1 : 1;
    return status == VEL_END ? VEL_OK : status;
}

static bool is_before(const merge_source *s, const uint8_t *key, uint32_t size) {
    if (!s->key) return false;
    uint32_t shared = run_keys_share(s->key, s->size, key, size);
    return run_keys_order(s->key, s->size, key, size, shared) < 0;
}

static int64_t source_before(const merge_source *s, const uint8_t *key, uint32_t size) {
    if (s->run) return s->run->before;
    return s->sign * (int64_t)btree_count_range(s->tree->tree, key, 0, key, size);
}

/* Position a source at its first key >= the iterator's current key. */
static vel_status source_seek(merge_iter *c, merge_source *s, int64_t *before, vel_error *error) {
    vel_status status = VEL_OK;
    if (s->run) atomic_add_relaxed(&s->run->run->seeks, 1);
    if (s->run) status = run_seek(s->run, c->key, c->size, false, error);
    else btree_seek(s->tree->tree, s->tree, c->key, c->size, false);
    if (!status && before) *before += source_before(s, c->key, c->size);
    return status ? status : source_next(s, error);
}

vel_status merge_iter_seek(merge_iter *c, const uint8_t *key, uint32_t size, int64_t *before,
                           vel_error *error) {
    vel_status status = VEL_OK;
    if (before) *before = 0;
    if ((c->size = size)) memcpy(c->key, key, size);
    for (uint32_t i = 0; i < c->count + c->trees && !status; i++)
        status = source_seek(c, &c->sources[i], before, error);
    return begin_tournament(c, status);
}

vel_status merge_iter_find(merge_iter *c, uint64_t head, vel_error *error) {
    vel_status status = VEL_OK;
    store_u64(c->key, __builtin_bswap64(head));
    c->size = RUN_HEAD;
    for (uint32_t i = 0; i < c->count + c->trees && !status; i++) {
        merge_source *s = &c->sources[i];
        s->key = NULL;
        if (s->run) status = run_may_have(s->run, head, error);
        if (!status) status = source_seek(c, s, NULL, error);
        else if (status == VEL_NOT_FOUND) status = VEL_OK;
    }
    return begin_tournament(c, status);
}

vel_status merge_iter_skip(merge_iter *c, const uint8_t *key, uint32_t size, vel_error *error) {
    vel_status status = VEL_OK;
    memcpy(c->key, key, size);
    for (uint32_t i = 0; i < c->count + c->trees && !status; i++) {
        merge_source *s = &c->sources[i];
        if (!is_before(s, c->key, size)) continue;
        if (s->run) status = run_skip(s->run, c->key, size, error);
        else btree_seek(s->tree->tree, s->tree, c->key, size, false);
        if (!status) status = source_next(s, error);
    }
    return begin_tournament(c, status);
}

/* Advance the winning source, whose key is the current one, to its next key. */
VEL_INLINE vel_status winner_next(merge_iter *c, vel_error *error) {
    uint32_t i = merge_iter_winner(c);
    merge_source *s = &c->sources[i];
    vel_status status = source_next(s, error);
    uint64_t code = CODE_ENDED;
    if (vel_likely(s->key != NULL)) {
        uint32_t shared = s->run ? s->run->nodes->shared : 0;
        if (vel_unlikely(!shared)) shared = run_keys_share(s->key, s->size, c->key, c->size);
        code = code_of(s, shared);
    }
    code |= i;
    for (uint32_t match = (c->width + i) / 2; match; match /= 2)
        code = play(c, &c->matches[match], code);
    c->matches[0] = code;
    return status;
}

vel_status merge_iter_next(merge_iter *c, vel_error *error) {
    int sum = 0;
    vel_assert(c->width);
    while (!sum) {
        if (c->matches[0] >= CODE_ENDED) return VEL_END;
        const merge_source *s = &c->sources[merge_iter_winner(c)];
        c->size = s->size;
        run_key_copy(c->key, s->key, s->size);
        do {
            sum += c->sources[merge_iter_winner(c)].sign;
            vel_status status = winner_next(c, error);
            if (status) return status;
        } while (c->matches[0] <= CODE_SOURCE);
    }
    c->sum = sum;
    return VEL_OK;
}

vel_status merge_iter_copy_leaf(merge_iter *c, bool inserts_only, run_writer *to,
                                vel_error *error) {
    if (c->matches[0] >= CODE_ENDED) return VEL_MISMATCH;
    merge_source *s = &c->sources[merge_iter_winner(c)];
    if (!s->run || !run_begins_leaf(s->run)) return VEL_MISMATCH;
    uint8_t next_keyspace[KEYSPACE_ID_SIZE + RUN_SLACK] = {0};
    store_u32(next_keyspace, __builtin_bswap32(run_keyspace(c->key) + 1));
    const merge_source *end = &(merge_source){.key = next_keyspace, .size = KEYSPACE_ID_SIZE};
    if (!is_before(s, end->key, end->size)) return VEL_MISMATCH;
    for (const merge_source *other = c->sources; other < c->sources + c->count + c->trees; other++)
        if (other != s && is_before(other, end->key, end->size)) end = other;
    run_key_copy(c->key, s->key, c->size = s->size);
    vel_status status = run_pass_leaf(s->run, end->key, end->size, error);
    if (status) return status;
    if (inserts_only && s->run->before != load_u32(s->run->nodes->bytes + 8))
        return runs_corrupt(error);
    status = run_write_leaf(to, s->run, c->key, c->size, error);
    return begin_tournament(c, status ? status : source_next(s, error));
}
