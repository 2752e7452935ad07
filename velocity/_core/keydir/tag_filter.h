/* tag_filter.h: tells without reading the runs that no document has a tag. An insert asks that.
 *
 * It is a Bloom filter with all bits of a tag in one word. It is never stored. Each lookup that
 * finds nothing reads the next slice of the map into it, so only the callers that will gain pay for
 * it. It is begun anew after as many inserts as the collection had documents. All filters together
 * take a part of the cache's budget. With too many documents for that, more lookups read the runs.
 *
 * Threads: commit_lock.
 */
#ifndef VEL_TAG_FILTER_H
#define VEL_TAG_FILTER_H

#include "db/engine.h"

/* A write looks for its document twice: ahead of commit_lock, and under it. */
#define FILTER_MISSES 1024u

typedef struct tag_filter {
    uint64_t known;           /* it has all tags below this one */
    uint64_t tags, tags_max;  /* that it has or will get; with more it may be begun anew */
    uint64_t count;           /* of words */
    uint32_t misses[FILTER_MISSES];  /* 1 + a tag that was looked for in vain */
    uint64_t words[];
} tag_filter;

VEL_INLINE uint64_t *tag_filter_word(tag_filter *f, uint64_t tag) {
    return &f->words[tag * f->count >> TABLE_TAG_BITS];
}
VEL_INLINE void tag_filter_prefetch(tag_filter *f, uint64_t tag) {
    if (f) __builtin_prefetch(tag_filter_word(f, tag));
}
void tag_filter_add(tag_filter *f, uint64_t tag);
/* Whether surely no document has the tag. f may be NULL. */
bool tag_filter_excludes(tag_filter *f, uint64_t tag);
/* Note that the map has no document with this tag. VEL_OK, or as keydir_next. Requires:
 * keyspaces.read. */
vel_status tag_filter_miss(vel_engine *e, vel_collection *c, uint64_t tag, vel_error *error);
void tag_filter_free(vel_engine *e, vel_collection *c);

#endif
