/* run_read.c: seeks and iterates within a run. See run.h. */
#include "base/bloom.h"
#include "base/xxh3.h"
#include "log/fileio.h"
#include "runs/fixed_keys.h"
#include "runs/run.h"

static vel_status corrupt(const run_cursor *c, uint32_t page, const char *why, vel_error *error) {
    return vel_fail(error, VEL_E_CORRUPT, 0, c->run->path, (uint64_t)page * RUN_PAGE_SIZE,
                    "corrupt index page: %s", why);
}

vel_status run_cursor_new(vel_run *r, run_cursor **out) {
    run_cursor *c = malloc(sizeof *c + r->info.height * sizeof *c->nodes);
    if (!c) return VEL_E_NOMEM;
    c->run = r;
    c->cache = NULL;
    c->readahead = NULL;
    for (uint32_t i = 0; i < r->info.height; i++) c->nodes[i].number = 0;
    *out = c;
    return VEL_OK;
}

/* Read up to *count pages starting at page `number`. *count receives the number read. */
static vel_status pages_fetch(const run_cursor *c, uint32_t number, uint8_t *to, uint32_t *count,
                              vel_error *error) {
    size_t got = 0;
    vel_status status = file_read(c->run->fd, c->run->path, (uint64_t)number * RUN_PAGE_SIZE, to,
                                  (size_t)*count * RUN_PAGE_SIZE, &got, error);
    *count = status ? 0 : (uint32_t)(got / RUN_PAGE_SIZE);
    return status || *count ? status : corrupt(c, number, "the file is truncated", error);
}

static vel_status leaf_readahead(const run_cursor *c, uint32_t number, uint8_t *to,
                                 vel_error *error) {
    run_readahead *a = c->readahead;
    if (number - a->first >= a->count) {
        a->first = number;
        a->count = RUN_READAHEAD_PAGES;
        vel_status status = pages_fetch(c, number, (uint8_t *)a->bytes, &a->count, error);
        if (status) return status;
    }
    memcpy(to, a->bytes[number - a->first], RUN_PAGE_SIZE);
    return VEL_OK;
}

static vel_status page_read(const run_cursor *c, uint32_t level, uint32_t number, uint8_t *to,
                            vel_error *error) {
    const vel_run *r = c->run;
    vel_status status = c->readahead && !level ? leaf_readahead(c, number, to, error)
                                           : pages_fetch(c, number, to, &(uint32_t){1}, error);
    if (status) return status;
    if (load_u32(to) != (uint32_t)xxh3_64(to + 4, RUN_PAGE_SIZE - 4, r->info.salt + number))
        return corrupt(c, number, "checksum mismatch", error);
    bool is_node = load_u32(to + 8) && load_u32(to + 12) <= RUN_PAGE_SIZE;
    if (load_u32(to + 4) != level || (level != RUN_FILTER_LEVEL && !is_node))
        return corrupt(c, number, "invalid header", error);
    return VEL_OK;
}

/* page_read through the page cache. *out is valid until the next call. */
static vel_status page_cached(const run_cursor *c, uint32_t level, uint32_t number,
                              const uint8_t **out, vel_error *error) {
    run_page_cache *cached = c->cache;
    uint64_t seed = c->run->info.salt + number;
    uint16_t *slot = &cached->hints[seed % RUN_PAGE_HINTS];
    vel_status status = VEL_OK;
    if (cached->names[*slot].seed != seed || cached->names[*slot].level != level) {
        *slot = cached->oldest;
        cached->oldest = (uint16_t)((*slot + 1u) % RUN_CACHED_PAGES);
        status = page_read(c, level, number, cached->bytes[*slot], error);
        cached->names[*slot] = (run_page_name){seed, status ? 0 : level};
    }
    *out = cached->bytes[*slot];
    return status;
}

static vel_status node_read(run_cursor *c, uint32_t level, uint32_t number, vel_error *error) {
    const uint8_t *cached;
    if (!level || !c->cache) return page_read(c, level, number, c->nodes[level].bytes, error);
    vel_status status = page_cached(c, level, number, &cached, error);
    if (!status) memcpy(c->nodes[level].bytes, cached, RUN_PAGE_SIZE);
    return status;
}

vel_status run_may_have(run_cursor *c, uint64_t head, vel_error *error) {
    const run_info *info = &c->run->info;
    const uint8_t *page;
    uint32_t first = info->root + 1;
    if (!c->cache || first == info->pages) return VEL_OK;
    uint64_t word = run_filter_word(head, info->pages - first);
    vel_status status =
        page_cached(c, RUN_FILTER_LEVEL, first + (uint32_t)(word / RUN_FILTER_WORDS), &page, error);
    if (status) return status;
    bool excluded = bloom_excludes(load_u64(page + 8 + word % RUN_FILTER_WORDS * 8), head);
    return excluded ? VEL_NOT_FOUND : VEL_OK;
}

/* Position a node at the first entry of a page, reading the page unless it is already loaded. */
static vel_status node_open(run_cursor *c, uint32_t level, uint32_t number, vel_error *error) {
    run_node *n = &c->nodes[level];
    if (number != n->number) {
        vel_status status = node_read(c, level, number, error);
        n->number = status ? 0 : number;
        if (status) return status;
    }
    n->at = RUN_PAGE_HEAD;
    n->left = load_u32(n->bytes + 8);
    n->size = 0;
    n->pending = false;
    return VEL_OK;
}

VEL_INLINE uint32_t varint_read(const uint8_t *bytes, uint32_t *at) {
    uint32_t low = bytes[(*at)++];
    return vel_likely(low < 128) ? low : (low & 127) | (uint32_t)bytes[(*at)++] << 7;
}

/* The decoded layout of an entry in a page. */
typedef struct { uint32_t shared, rest, at, end; bool deleted; } entry;

/* Decode the entry at `at`. `before` is the previous key's length. Returns false if corrupt. */
VEL_INLINE bool entry_read(const run_node *n, bool inner, uint32_t at, uint32_t before, entry *x) {
    x->shared = varint_read(n->bytes, &at);
    uint32_t rest = varint_read(n->bytes, &at);
    x->deleted = rest & 1;
    x->rest = rest / 2;
    x->at = at;
    x->end = at + x->rest + (inner ? 12 : 0);
    return vel_likely(x->shared <= before && x->shared + x->rest <= RUN_KEY_MAX &&
                      x->end <= load_u32(n->bytes + 12));
}

/* Make an entry the current one. Does not copy its key. */
VEL_INLINE vel_status node_set_entry(run_cursor *c, run_node *n, const entry *x, vel_error *error) {
    n->deleted = x->deleted;
    n->size = x->shared + x->rest;
    n->at = x->end;
    if (n == c->nodes) return VEL_OK;
    n->child = load_u32(n->bytes + x->end - 12);
    n->sum = load_i64(n->bytes + x->end - 8);
    bool valid = n->child && n->child < c->run->info.pages;
    return valid ? VEL_OK : corrupt(c, n->number, "an entry has no child", error);
}

/* Returns VEL_OK, VEL_END after the last entry, or VEL_E_CORRUPT. */
VEL_INLINE vel_status node_next(run_cursor *c, run_node *n, vel_error *error) {
    entry x;
    if (n->pending) {
        n->pending = false;
        return VEL_OK;
    }
    if (!n->left) return VEL_END;
    if (!entry_read(n, n != c->nodes, n->at, n->size, &x))
        return corrupt(c, n->number, "an entry is too long", error);
    run_key_copy(n->key + x.shared, n->bytes + x.at, x.rest);
    n->shared = x.shared;
    n->left--;
    return node_set_entry(c, n, &x, error);
}

/* In a newly opened page, move to just before the last restart point whose key is less than
 * `key`. */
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

/* Advance to the last entry less than `key` or, with `equal`, not greater than it. The current
 * entry must satisfy that condition. Adds the sums of the skipped entries to c->before. Most
 * entries need no comparison: one that shares a longer prefix with its predecessor than `key` does
 * is also less. */
VEL_INLINE vel_status node_pass(run_cursor *c, run_node *n, bool inner, const uint8_t *key,
                                uint32_t size, bool equal, vel_error *error) {
    uint32_t matched = run_keys_share(n->key, n->size, key, size), left = n->left;
    entry x, last = {.shared = n->size, .end = n->at, .deleted = n->deleted};
    uint64_t before = 0;
    for (; left; left--, last = x) {
        if (!entry_read(n, inner, last.end, last.shared + last.rest, &x))
            return corrupt(c, n->number, "an entry is too long", error);
        const uint8_t *rest = n->bytes + x.at;
        if (x.shared <= matched) {
            uint32_t more = run_keys_share(rest, x.rest, key + x.shared, size - x.shared);
            if (run_keys_order(rest, x.rest, key + x.shared, size - x.shared, more) >= equal) break;
            matched = x.shared + more;
        }
        run_key_copy(n->key + x.shared, rest, x.rest);
        before += inner ? load_u64(n->bytes + last.end - 8) : 1 - 2 * (uint64_t)last.deleted;
    }
    c->before = (int64_t)((uint64_t)c->before + before);
    n->left = left;
    return node_set_entry(c, n, &last, error);
}

/* Find the child where `key` belongs, starting at the current entry. Sums the signs to its left and
 * records its lower bound. */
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

/* Descend from page `number`, which is one level below `level`, to the key's position in a leaf. */
static vel_status descend(run_cursor *c, uint32_t level, uint32_t number, const uint8_t *key,
                          uint32_t size, bool below, vel_error *error) {
    vel_status status = VEL_OK;
    while (level-- > 0 && !status) {
        run_node *n = &c->nodes[level];
        status = node_open(c, level, number, error);
        if (!status) node_jump(c, n, key, size);
        if (!status && level) status = node_next(c, n, error);  /* pages are never empty */
        if (!status && level) status = route(c, n, key, size, below, &number, error);
    }
    run_node *leaf = c->nodes;
    if (!status) status = node_next(c, leaf, error);
    if (status) return status == VEL_END ? VEL_OK : status;
    if ((leaf->pending = bytes_order(leaf->key, leaf->size, key, size) >= 0)) return VEL_OK;
    status = node_pass(c, leaf, false, key, size, false, error);
    c->before += leaf->deleted ? -1 : 1;
    return status;
}

vel_status run_seek(run_cursor *c, const uint8_t *key, uint32_t size, bool below,
                    vel_error *error) {
    c->before = 0;
    c->low_size = 0;
    return descend(c, c->run->info.height, c->run->info.root, key, size, below, error);
}

vel_status run_skip(run_cursor *c, const uint8_t *key, uint32_t size, vel_error *error) {
    uint32_t number;
    for (uint32_t level = c->run->info.height; --level > 0;) {
        run_node *n = &c->nodes[level];
        vel_status status = node_next(c, n, error);
        if (status == VEL_END) continue;
        if (status) return status;
        n->pending = bytes_order(n->key, n->size, key, size) > 0;
        if (n->pending) continue;
        status = route(c, n, key, size, false, &number, error);
        return status ? status : descend(c, level, number, key, size, false, error);
    }
    return descend(c, 0, 0, key, size, false, error);
}

static VEL_ONE_COPY vel_status next_leaf(run_cursor *c, vel_error *error) {
    vel_status status = VEL_END;
    uint32_t level = 1;
    while (level < c->run->info.height &&
           (status = node_next(c, &c->nodes[level], error)) == VEL_END)
        level++;
    for (; !status && level; level--) {
        status = node_open(c, level - 1, c->nodes[level].child, error);
        /* Pages are never empty. */
        if (!status) status = node_next(c, &c->nodes[level - 1], error);
    }
    return status;
}

vel_status run_next(run_cursor *c, vel_error *error) {
    vel_status status = node_next(c, c->nodes, error);
    return vel_unlikely(status == VEL_END) ? next_leaf(c, error) : status;
}

vel_status run_next_fixed(run_cursor *c, fixed_key *keys, size_t *count, vel_error *error) {
    /* The bytes from FIXED_KEY_SIZE - n on are a mask for the first n bytes of a key. */
    static const uint64_t masks[4] = {UINT64_MAX, UINT64_MAX, 0, 0};
    run_node *leaf = c->nodes;
    vel_status status = run_next(c, error);
    if (status) return status;
    if (leaf->size != FIXED_KEY_SIZE) return corrupt(c, leaf->number, "invalid key", error);
    size_t last = leaf->left < *count ? leaf->left : *count - 1;
    size_t at = leaf->at, used = load_u32(leaf->bytes + 12);
    uint64_t first = load_u64(leaf->key), second = load_u64(leaf->key + 8);
    bool deleted = leaf->deleted;
    for (size_t i = 0;; i++) {
        uint64_t pointer = __builtin_bswap64(second);
        if (first == UINT64_MAX || pointer >> FIXED_POINTER_BITS)
            return corrupt(c, leaf->number, "invalid key", error);
        keys[i] = fixed_key_make(__builtin_bswap64(first), pointer, !deleted);
        if (i == last) break;
        size_t shared = leaf->bytes[at], rest = leaf->bytes[at + 1] / 2;
        deleted = leaf->bytes[at + 1] & 1;
        at += 2 + rest;
        if (shared + rest != FIXED_KEY_SIZE || at > used)
            return corrupt(c, leaf->number, "invalid key", error);
        const uint8_t *mask = (const uint8_t *)masks + rest;
        const uint8_t *key = leaf->bytes + at - FIXED_KEY_SIZE;
        first = (first & load_u64(mask)) | (load_u64(key) & ~load_u64(mask));
        second = (second & load_u64(mask + 8)) | (load_u64(key + 8) & ~load_u64(mask + 8));
    }
    store_u64(leaf->key, first);
    store_u64(leaf->key + 8, second);
    leaf->deleted = deleted;
    leaf->at = (uint32_t)at;
    leaf->left -= (uint32_t)last;
    *count = last + 1;
    return VEL_OK;
}

bool run_begins_leaf(const run_cursor *c) {
    const run_node *leaf = c->nodes;
    uint32_t used = load_u32(leaf->bytes + 12);
    return leaf->left + 1 == load_u32(leaf->bytes + 8) && used >= RUN_PAGE_SIZE / 4 * 3 &&
           used <= RUN_RESTARTS_AT;
}

vel_status run_pass_leaf(run_cursor *c, const uint8_t *key, uint32_t size, vel_error *error) {
    run_node *leaf = c->nodes;
    c->before = 0;
    vel_status status = descend(c, 1, leaf->number, key, size, false, error);
    if (status || (!leaf->left && !leaf->pending)) return status;
    status = node_open(c, 0, leaf->number, error);
    if (!status) status = node_next(c, leaf, error);
    return status ? status : VEL_MISMATCH;
}

vel_status run_verify(vel_run *r, vel_error *error) {
    run_cursor *c;
    vel_status status = run_cursor_new(r, &c);
    if (status) return status;
    c->cache = calloc(1, sizeof *c->cache);
    status = c->cache ? run_seek(c, (uint8_t[RUN_SLACK]){0}, 0, false, error) : VEL_E_NOMEM;
    while (!status && !(status = run_next(c, error)))
        status = run_may_have(c, run_key_head(c->nodes->key), error);
    if (status == VEL_NOT_FOUND)
        status = corrupt(c, c->nodes->number, "a key is missing from the Bloom filter", error);
    free(c->cache);
    free(c);
    return status == VEL_END ? VEL_OK : status;
}
