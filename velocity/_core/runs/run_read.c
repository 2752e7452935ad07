/* run_read.c: see run.h. Finding keys in a run, and going on from there. */
#include "base/xxh3.h"
#include "log/fileio.h"
#include "runs/run.h"

static vel_status damaged(const run_cursor *c, const run_node *n, const char *why,
                          vel_error *error) {
    return vel_fail(error, VEL_E_CORRUPT, 0, c->run->path, (uint64_t)n->number * RUN_PAGE_SIZE,
                    "a page is damaged: %s", why);
}

vel_status run_cursor_new(const vel_run *r, run_cursor **out) {
    run_cursor *c = malloc(sizeof *c + r->info.height * sizeof *c->nodes);
    if (!c) return VEL_E_NOMEM;
    c->run = r;
    c->kept = NULL;
    for (uint32_t i = 0; i < r->info.height; i++) c->nodes[i].number = 0;
    *out = c;
    return VEL_OK;
}

static vel_status page_read(run_cursor *c, uint32_t level, vel_error *error) {
    run_node *n = &c->nodes[level];
    const vel_run *r = c->run;
    uint64_t seed = r->info.salt + n->number, place = seed % RUN_PAGES_KEPT;
    run_pages *kept = level ? c->kept : NULL;
    if (kept && kept->seeds[place] == seed && load_u32(kept->bytes[place] + 4) == level) {
        memcpy(n->bytes, kept->bytes[place], RUN_PAGE_SIZE);
        return VEL_OK;
    }
    size_t got;
    vel_status status = file_read(r->fd, r->path, (uint64_t)n->number * RUN_PAGE_SIZE, n->bytes,
                                  RUN_PAGE_SIZE, &got, error);
    if (status) return status;
    if (got < RUN_PAGE_SIZE) return damaged(c, n, "the file ends inside it", error);
    if (load_u32(n->bytes) != (uint32_t)xxh3_64(n->bytes + 4, RUN_PAGE_SIZE - 4, seed))
        return damaged(c, n, "its checksum is wrong", error);
    if (load_u32(n->bytes + 4) != level || !load_u32(n->bytes + 8) ||
        load_u32(n->bytes + 12) > RUN_PAGE_SIZE)
        return damaged(c, n, "its header is wrong", error);
    if (kept) {
        kept->seeds[place] = seed;
        memcpy(kept->bytes[place], n->bytes, RUN_PAGE_SIZE);
    }
    return VEL_OK;
}

/* Go to the first entry of a page, which is read unless it is the one at hand. */
static vel_status node_open(run_cursor *c, uint32_t level, uint32_t number, vel_error *error) {
    run_node *n = &c->nodes[level];
    if (number != n->number) {
        n->number = number;
        vel_status status = page_read(c, level, error);
        if (status) {
            n->number = 0;
            return status;
        }
    }
    n->at = RUN_PAGE_HEAD;
    n->left = load_u32(n->bytes + 8);
    n->size = 0;
    n->again = false;
    return VEL_OK;
}

VEL_INLINE uint32_t varint_read(const uint8_t *bytes, uint32_t *at) {
    uint32_t low = bytes[(*at)++];
    return vel_likely(low < 128) ? low : (low & 127) | (uint32_t)bytes[(*at)++] << 7;
}

/* An entry as it lies in a page. */
typedef struct { uint32_t shared, rest, at, end; bool went; } entry;

/* Read the entry at a place. `before`: the size of the key before. False: it is damaged. */
VEL_INLINE bool entry_read(const run_node *n, bool inner, uint32_t at, uint32_t before, entry *x) {
    x->shared = varint_read(n->bytes, &at);
    uint32_t rest = varint_read(n->bytes, &at);
    x->went = rest & 1;
    x->rest = rest / 2;
    x->at = at;
    x->end = at + x->rest + (inner ? 12 : 0);
    return vel_likely(x->shared <= before && x->shared + x->rest <= RUN_KEY_MAX &&
                      x->end <= load_u32(n->bytes + 12));
}

/* Make an entry the one at hand, but for the bytes of its key. */
VEL_INLINE vel_status node_take(run_cursor *c, run_node *n, const entry *x, vel_error *error) {
    n->went = x->went;
    n->size = x->shared + x->rest;
    n->at = x->end;
    if (n == c->nodes) return VEL_OK;
    n->child = load_u32(n->bytes + x->end - 12);
    n->sum = load_i64(n->bytes + x->end - 8);
    bool there = n->child && n->child < c->run->info.pages;
    return there ? VEL_OK : damaged(c, n, "an entry has no child", error);
}

/* VEL_OK, VEL_END behind the last, VEL_E_CORRUPT. */
VEL_INLINE vel_status node_next(run_cursor *c, run_node *n, vel_error *error) {
    entry x;
    if (n->again) {
        n->again = false;
        return VEL_OK;
    }
    if (!n->left) return VEL_END;
    if (!entry_read(n, n != c->nodes, n->at, n->size, &x))
        return damaged(c, n, "an entry is too long", error);
    run_key_copy(n->key + x.shared, n->bytes + x.at, x.rest);
    n->left--;
    return node_take(c, n, &x, error);
}

/* In a page that was just opened, go before the last restart that is less than a key. */
static void node_jump(run_cursor *c, run_node *n, const uint8_t *key, uint32_t size) {
    const uint8_t *last = NULL;
    entry x;
    for (uint32_t i = 0; i < RUN_RESTARTS && load_u32(n->bytes + 12) <= RUN_RESTARTS_AT; i++) {
        const uint8_t *restart = n->bytes + RUN_RESTARTS_AT + i * RUN_RESTART_SIZE;
        uint32_t at = load_u16(restart);
        if (!at || at >= RUN_RESTARTS_AT || load_u16(restart + 2) >= n->left ||
            !entry_read(n, n != c->nodes, at, 0, &x))
            break;
        uint32_t shared = run_keys_share(n->bytes + x.at, x.rest, key, size);
        if (run_keys_order(n->bytes + x.at, x.rest, key, size, shared) >= 0) break;
        last = restart;
    }
    if (!last) return;
    n->at = load_u16(last);
    n->left -= load_u16(last + 2);
    c->before = (int64_t)((uint64_t)c->before + load_u64(last + 4));
}

/* Go on to the last entry that is less than a key, or with `equal` not greater; the entry at hand
 * is such a one. c->before gets the sums of the entries that are left behind. Most entries need no
 * comparison: one that shares more with the entry before than the key does is less, too. */
VEL_INLINE vel_status node_pass(run_cursor *c, run_node *n, bool inner, const uint8_t *key,
                                uint32_t size, bool equal, vel_error *error) {
    uint32_t matched = run_keys_share(n->key, n->size, key, size), left = n->left;
    entry x, last = {.shared = n->size, .end = n->at, .went = n->went};
    uint64_t before = 0;
    for (; left; left--, last = x) {
        if (!entry_read(n, inner, last.end, last.shared + last.rest, &x))
            return damaged(c, n, "an entry is too long", error);
        const uint8_t *rest = n->bytes + x.at;
        if (x.shared <= matched) {
            uint32_t more = run_keys_share(rest, x.rest, key + x.shared, size - x.shared);
            if (run_keys_order(rest, x.rest, key + x.shared, size - x.shared, more) >= equal) break;
            matched = x.shared + more;
        }
        run_key_copy(n->key + x.shared, rest, x.rest);
        before += inner ? load_u64(n->bytes + last.end - 8) : 1 - 2 * (uint64_t)last.went;
    }
    c->before = (int64_t)((uint64_t)c->before + before);
    n->left = left;
    return node_take(c, n, &last, error);
}

/* The child that a key belongs to: that of the entry at hand, or a later one. Adds up what is left
 * of it, and notes the bound. */
static vel_status route(run_cursor *c, run_node *n, const uint8_t *key, uint32_t size, bool below,
                        uint32_t *child, vel_error *error) {
    vel_status status = node_pass(c, n, true, key, size, !below, error);
    *child = n->child;
    if (n->size) {
        run_key_copy(c->low, n->key, n->size);
        c->low_size = n->size;
    }
    return status;
}

/* Go down from a page, which is below `level`, and to the key in its leaf. */
static vel_status go_down(run_cursor *c, uint32_t level, uint32_t number, const uint8_t *key,
                          uint32_t size, bool below, vel_error *error) {
    vel_status status = VEL_OK;
    while (level-- > 0 && !status) {
        run_node *n = &c->nodes[level];
        status = node_open(c, level, number, error);
        if (!status) node_jump(c, n, key, size);
        if (!status && level) status = node_next(c, n, error);  /* a page has an entry */
        if (!status && level) status = route(c, n, key, size, below, &number, error);
    }
    run_node *leaf = c->nodes;
    if (!status) status = node_next(c, leaf, error);
    if (status) return status == VEL_END ? VEL_OK : status;
    if ((leaf->again = bytes_order(leaf->key, leaf->size, key, size) >= 0)) return VEL_OK;
    status = node_pass(c, leaf, false, key, size, false, error);
    c->before += leaf->went ? -1 : 1;
    return status;
}

vel_status run_seek(run_cursor *c, const uint8_t *key, uint32_t size, bool below,
                    vel_error *error) {
    c->before = 0;
    c->low_size = 0;
    return go_down(c, c->run->info.height, c->run->info.root, key, size, below, error);
}

vel_status run_skip(run_cursor *c, const uint8_t *key, uint32_t size, vel_error *error) {
    uint32_t number;
    for (uint32_t level = c->run->info.height; --level > 0;) {
        run_node *n = &c->nodes[level];
        vel_status status = node_next(c, n, error);
        if (status == VEL_END) continue;
        if (status) return status;
        n->again = bytes_order(n->key, n->size, key, size) > 0;
        if (n->again) continue;
        status = route(c, n, key, size, false, &number, error);
        return status ? status : go_down(c, level, number, key, size, false, error);
    }
    return go_down(c, 0, 0, key, size, false, error);
}

vel_status run_next(run_cursor *c, vel_error *error) {
    vel_status status;
    while ((status = node_next(c, c->nodes, error)) == VEL_END) {
        uint32_t level = 1;
        while (level < c->run->info.height &&
               (status = node_next(c, &c->nodes[level], error)) == VEL_END)
            level++;
        if (level == c->run->info.height) return VEL_END;
        for (; !status && level; level--) {
            status = node_open(c, level - 1, c->nodes[level].child, error);
            if (!status && level > 1) status = node_next(c, &c->nodes[level - 1], error);
        }
        if (status) return status;
    }
    return status;
}
