/* tag_filter.c: see tag_filter.h. */
#include "keydir/tag_filter.h"

#include "base/bloom.h"
#include "keydir/keydir.h"

#define SHARE 8u         /* all filters together use the cache's budget divided by this */
#define WORD_TAGS 3u     /* tags per word in a new filter, memory permitting; doubles over time */
#define SLICE_TAGS 512u  /* tags that take about as long to read as one lookup */

void tag_filter_add(tag_filter *f, uint64_t tag) {
    *tag_filter_word(f, tag) |= bloom_bits(tag);
    if (f->misses[tag % FILTER_MISSES] == tag + 1) f->misses[tag % FILTER_MISSES] = 0;
    f->tags++;
}

bool tag_filter_excludes(tag_filter *f, uint64_t tag) {
    if (!f) return false;
    return (tag < f->known && bloom_excludes(*tag_filter_word(f, tag), tag)) ||
           f->misses[tag % FILTER_MISSES] == tag + 1;
}

static uint64_t bytes_for(uint64_t words) { return sizeof(tag_filter) + words * sizeof(uint64_t); }

void tag_filter_free(vel_engine *e, vel_collection *c) {
    engine_requires_lock(e);
    if (c->filter) slab_uncharge(&e->slab, bytes_for(c->filter->count));
    free(c->filter);
    c->filter = NULL;
}

/* A collection's share of the filter words, given `all` documents in total. */
static uint64_t share_of(const vel_engine *e, const vel_collection *c, uint64_t all) {
    uint64_t words = e->cache.budget / SHARE / sizeof(uint64_t);
    return 1 + (uint64_t)((double)words * (double)c->documents / (double)all);
}

/* Replace a collection's filter with an empty one, or with none if out of memory. Frees other
 * collections' filters that far exceed their share. */
static void rebuild(vel_engine *e, vel_collection *c) {
    uint64_t all = 1, words = 1 + c->documents / WORD_TAGS;
    for (uint32_t i = 0; i < e->alive_count; i++) all += e->alive[i]->documents;
    if (words > share_of(e, c, all)) words = share_of(e, c, all);
    tag_filter *f = c->filter;
    if (f && f->count >= words - words / 4 && f->tags - f->tags / 4 <= c->documents) {
        f->tags_max = 2 * f->tags;  /* a new filter would be little better */
        return;
    }
    for (uint32_t i = 0; i < e->alive_count; i++) {
        vel_collection *other = e->alive[i];
        if (other->filter && other->filter->count / 2 > share_of(e, other, all))
            tag_filter_free(e, other);
    }
    tag_filter_free(e, c);
    if (!(c->filter = calloc(1, bytes_for(words)))) return;
    (void)slab_charge(&e->slab, (int64_t)bytes_for(words));  /* cannot fail: no slab budget */
    c->filter->count = words;
    c->filter->tags = c->documents;
    c->filter->tags_max = 2 * c->documents;
}

vel_status tag_filter_miss(vel_engine *e, vel_collection *c, uint64_t tag, vel_error *error) {
    engine_requires_lock(e);
    if (!c->filter || c->filter->tags > c->filter->tags_max) rebuild(e, c);
    tag_filter *f = c->filter;
    if (!f) return VEL_OK;
    f->misses[tag % FILTER_MISSES] = (uint32_t)tag + 1;
    if (f->known == TABLE_TAGS) return VEL_OK;
    keydir_cursor m = {.e = e, .c = c, .error = error};
    vel_status status = keydir_skip(&m, f->known);
    for (uint32_t n = 0; !status && n < SLICE_TAGS && m.tag < TABLE_TAGS; n++) {
        *tag_filter_word(f, m.tag) |= bloom_bits(m.tag);
        status = keydir_next(&m);
    }
    if (!status) f->known = m.tag;
    return status;
}
