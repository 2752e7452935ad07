/* tag_filter.h: proves that no document has a tag without reading the runs. Inserts use it.
 *
 * It is a Bloom filter that keeps all bits of a tag in one word. It is never stored. Each failed
 * lookup adds the next slice of the keydir to it, so only workloads that benefit pay for it. It is
 * rebuilt after as many inserts as the collection had documents. All filters together use a share
 * of the cache's budget; if there are too many documents for that, more lookups read the runs.
 *
 * Threads: commit_lock.
 */
#ifndef VEL_TAG_FILTER_H
#define VEL_TAG_FILTER_H

#include "db/engine.h"

/* Recent misses are cached, because a write looks up its document twice: before taking commit_lock
 * and while holding it. */
#define FILTER_MISSES 1024u

typedef struct tag_filter {
    uint64_t known;           /* the filter covers all tags below this one */
    uint64_t tags, tags_max;  /* tags added or still to add; above tags_max it may be rebuilt */
    uint64_t count;           /* number of words */
    uint32_t misses[FILTER_MISSES];  /* 1 + a tag that was not found */
    uint64_t words[];
} tag_filter;

VEL_INLINE uint64_t *tag_filter_word(tag_filter *f, uint64_t tag) {
    return &f->words[tag * f->count >> TABLE_TAG_BITS];
}
VEL_INLINE void tag_filter_prefetch(tag_filter *f, uint64_t tag) {
    if (f) __builtin_prefetch(tag_filter_word(f, tag));
}
void tag_filter_add(tag_filter *f, uint64_t tag);
/* Whether the filter proves that no document has the tag. f may be NULL. */
bool tag_filter_excludes(tag_filter *f, uint64_t tag);
/* Record that the keydir has no document with this tag. Returns VEL_OK or an error of keydir_next.
 * Requires: keyspaces.read. */
vel_status tag_filter_miss(vel_engine *e, vel_collection *c, uint64_t tag, vel_error *error);
void tag_filter_free(vel_engine *e, vel_collection *c);

#endif
