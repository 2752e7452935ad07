/* sum.c: see sum.h. */
#include "runs/sum.h"

void runs_begin(vel_runs *r) {
    memset(r, 0, sizeof *r);
    pthread_mutex_init(&r->lock, NULL);
}

void runs_forget(vel_runs *r) {
    for (uint32_t i = 0; i < r->count; i++) run_release(r->at[i]);
    while (r->gone_count) run_release(r->gone[--r->gone_count]);
    r->count = 0;
    atomic_add_relaxed(&r->changes, 1);
}

void runs_close(vel_runs *r) {
    runs_forget(r);
    pthread_mutex_destroy(&r->lock);
}

/* --- cursors --------------------------------------------------------------------------------- */

vel_status sum_open(sum_cursor *c, vel_runs *r, uint32_t from, uint32_t to) {
    vel_status status = VEL_OK;
    *c = (sum_cursor){0};
    pthread_mutex_lock(&r->lock);
    if (to > r->count) to = r->count;
    c->changes = r->changes;
    for (uint32_t i = from; i < to && !status; i++) {
        if ((status = run_cursor_new(r->at[i], &c->sources[c->count].run))) break;
        run_hold(r->at[i]);
        c->count++;
    }
    pthread_mutex_unlock(&r->lock);
    return status;
}

void sum_close(sum_cursor *c) {
    for (uint32_t i = 0; i < c->count; i++) {
        run_release((vel_run *)(uintptr_t)c->sources[i].run->run);
        free(c->sources[i].run);
    }
    c->count = c->trees = c->left = 0;
}

void sum_add_tree(sum_cursor *c, const vel_btree *t, btree_cursor *at, int sign) {
    vel_assert(c->trees < SUM_TREES_MAX);
    at->tree = t;
    c->sources[c->count + c->trees++] = (sum_source){.tree = at, .sign = sign};
}

VEL_INLINE int source_order(const sum_source *s, const uint8_t *key, uint32_t size) {
    return run_keys_order(s->key, s->size, key, size, run_keys_share(s->key, s->size, key, size));
}

/* Read the next key of a source that is not in the order, and put it there unless it has ended. */
VEL_INLINE vel_status source_next(sum_cursor *c, sum_source *s, vel_error *error) {
    if (vel_likely(s->run != NULL)) {
        vel_status status = run_next(s->run, error);
        if (status) return status == VEL_END ? VEL_OK : status;
        s->key = s->run->nodes->key;
        s->size = s->run->nodes->size;
        s->sign = s->run->nodes->went ? -1 : 1;
    } else {
        if (!btree_next(s->tree)) return VEL_OK;
        s->key = s->tree->key;
        s->size = s->tree->size;
    }
    uint32_t at = c->left++;
    for (; at && source_order(c->order[at - 1], s->key, s->size) < 0; at--)
        c->order[at] = c->order[at - 1];
    c->order[at] = s;
    return VEL_OK;
}

static int64_t source_before(const sum_source *s, const uint8_t *key, uint32_t size) {
    if (s->run) return s->run->before;
    return s->sign * (int64_t)btree_count_range(s->tree->tree, key, 0, key, size);
}

vel_status sum_seek(sum_cursor *c, const uint8_t *key, uint32_t size, int64_t *before,
                    vel_error *error) {
    vel_status status = VEL_OK;
    if (before) *before = 0;
    if (size) memcpy(c->key, key, size);
    c->left = 0;
    for (uint32_t i = 0; i < c->count + c->trees && !status; i++) {
        sum_source *s = &c->sources[i];
        if (s->run) status = run_seek(s->run, c->key, size, false, error);
        else btree_seek(s->tree->tree, s->tree, c->key, size, false);
        if (!status && before) *before += source_before(s, c->key, size);
        if (!status) status = source_next(c, s, error);
    }
    return status;
}

vel_status sum_skip(sum_cursor *c, const uint8_t *key, uint32_t size, vel_error *error) {
    vel_status status = VEL_OK;
    memcpy(c->key, key, size);
    while (!status && c->left && source_order(c->order[c->left - 1], c->key, size) < 0) {
        sum_source *s = c->order[--c->left];
        if (s->run) status = run_skip(s->run, c->key, size, error);
        else btree_seek(s->tree->tree, s->tree, c->key, size, false);
        if (!status) status = source_next(c, s, error);
    }
    return status;
}

vel_status sum_next(sum_cursor *c, vel_error *error) {
    do {
        if (!c->left) return VEL_END;
        sum_source *s = c->order[c->left - 1];
        run_key_copy(c->key, s->key, s->size);
        c->size = s->size;
        c->sum = 0;
        do {
            s = c->order[--c->left];
            c->sum += s->sign;
            vel_status status = source_next(c, s, error);
            if (status) return status;
        } while (c->left && c->order[c->left - 1] != s &&
                 !source_order(c->order[c->left - 1], c->key, c->size));
    } while (!c->sum);
    return VEL_OK;
}

/* --- trees ----------------------------------------------------------------------------------- */

static vel_status unsound(vel_error *error) {
    return vel_fail(error, VEL_E_CORRUPT, 0, NULL, 0, "runs contradict one another");
}

typedef struct {
    uint32_t size;
    uint8_t key[RUN_KEY_ROOM];
} bound;

static bound bound_of(uint32_t space, const uint8_t *key, uint32_t size) {
    bound b = {.size = JOURNAL_SPACE_SIZE + size};
    store_u32(b.key, __builtin_bswap32(space));
    if (size) memcpy(b.key + JOURNAL_SPACE_SIZE, key, size);
    return b;
}

static int order_of(const bound *b, const uint8_t *key, uint32_t size) {
    return bytes_order(b->key, b->size, key, size);
}

/* The greatest bound of the leaves, one of each run, that a key belongs to. */
static vel_status find_low(sum_cursor *c, const bound *key, bool below, bound *low,
                           vel_error *error) {
    vel_status status = VEL_OK;
    for (uint32_t i = 0; i < c->count && !status; i++) {
        run_cursor *x = c->sources[i].run;
        status = run_seek(x, key->key, key->size, below, error);
        if (status || order_of(low, x->low, x->low_size) >= 0) continue;
        memcpy(low->key, x->low, x->low_size);
        low->size = x->low_size;
    }
    return status;
}

/* Read keys up to `end`, but not many more than are wanted. *ended: those were all. */
static vel_status read_keys(sum_cursor *c, const bound *end, const bound *key, uint64_t count,
                            sum_part *out, bool *ended, vel_error *error) {
    vel_status status;
    while (!(status = sum_next(c, error)) && order_of(end, c->key, c->size) > 0) {
        uint32_t size = c->size - JOURNAL_SPACE_SIZE;
        if (c->sum != 1) return unsound(error);
        if (out->part.count >= count && order_of(key, c->key, c->size) < 0) return VEL_OK;
        if ((status = buffer_reserve(&out->keys, 4 + size))) return status;
        store_u32(out->keys.data + out->keys.size, size);
        memcpy(out->keys.data + out->keys.size + 4, c->key + JOURNAL_SPACE_SIZE, size);
        out->keys.size += 4 + size;
        out->part.count++;
    }
    *ended = true;
    return status == VEL_END ? VEL_OK : status;
}

vel_status sum_read_part(sum_cursor *c, uint32_t space, const btree_gap *gap, const uint8_t *key,
                         uint32_t size, bool below, uint64_t count, sum_part *out,
                         vel_error *error) {
    bound low = bound_of(space, gap->low, gap->low_size), first = low;
    bound high = gap->ends ? bound_of(space + 1, NULL, 0)
                           : bound_of(space, gap->high, gap->high_size);
    bound at = below && !size ? high : bound_of(space, key, size);
    bool whole = !below || order_of(&at, high.key, high.size) >= 0, ended = false;
    int64_t gap_at, part_at;
    memset(&out->part, 0, sizeof out->part);
    out->keys = (vel_buffer){0};
    vel_status status = sum_seek(c, first.key, first.size, &gap_at, error);
    if (!status) status = find_low(c, &at, below, &low, error);
    if (!status) status = sum_seek(c, low.key, low.size, &part_at, error);
    if (!status)
        status = read_keys(c, whole ? &high : &at, &at, below ? UINT64_MAX : count, out, &ended,
                           error);
    if (status) return status;
    uint64_t before = (uint64_t)(part_at - gap_at), all = before + out->part.count;
    if (part_at < gap_at || all > gap->count || (ended && whole && all != gap->count))
        return unsound(error);
    const uint8_t *end = ended ? at.key : c->key;
    out->part.high_size = (ended ? at.size : c->size) - JOURNAL_SPACE_SIZE;
    memcpy(out->high, end + JOURNAL_SPACE_SIZE, out->part.high_size);
    out->part.low_size = low.size - JOURNAL_SPACE_SIZE;
    memcpy(out->low, low.key + JOURNAL_SPACE_SIZE, out->part.low_size);
    out->part.low = out->low;
    out->part.high = out->high;
    out->part.before = before;
    out->part.keys = out->keys.data;
    return VEL_OK;
}
