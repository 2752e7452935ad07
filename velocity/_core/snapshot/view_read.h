/* view_read.h: reads the documents of a view by id, by hash or by tag. See snapshot.h.
 *
 * Threads: any.
 */
#ifndef VEL_VIEW_READ_H
#define VEL_VIEW_READ_H

#include "base/radix.h"
#include "snapshot/snapshot.h"

/* engine_read_many in a view, which may be NULL. Also returns the errors of view_enter. */
vel_status view_read_many(vel_engine *e, vel_collection *c, vel_view *v, vel_key *keys,
                          size_t count, call_mode mode, read_admission admission, size_t bytes,
                          vel_buffer *arena, read_counts *counts, vel_error *error);

/* Replace the *count live records with a hash, at offset *at of the arena, with the unexpired ones
 * of the view. Returns as version_record does. Requires: entered. */
vel_status view_correct_hash(vel_view *v, uint64_t hash, call_mode mode, vel_buffer *arena,
                             size_t *at, uint32_t *count, vel_error *error);

#define TAG_FILTER_WORDS 128u

/* The corrections for the live documents of a range of tags. */
typedef struct {
    vel_view *entered;  /* NULL: there are none */
    int64_t stamp;      /* the view lacks the live records with a higher timestamp */
    vel_buffer items;   /* radix_item, by tag: the address of a version, and whether it is taken */
    size_t count, next;
    uint64_t filter[TAG_FILTER_WORDS];  /* a bit for the low bits of each tag, unless count is 0 */
} view_tags;

/* Find the versions with tags in [from, to), after the live documents have been listed. The view
 * may be NULL. Returns VEL_OK or VEL_E_*. Call view_tags_close in any case. Without the GIL. */
vel_status view_tags_open(view_tags *t, vel_view *v, uint64_t from, uint64_t to, vel_error *error);
void view_tags_close(view_tags *t);
/* False if no version has the tag. */
VEL_INLINE bool view_tags_may_have(const view_tags *t, uint64_t tag) {
    return t->count && t->filter[tag / 64 % TAG_FILTER_WORDS] >> tag % 64 & 1;
}
/* Take the version that replaces a live record, or return NULL. */
const vel_version *view_tags_take(view_tags *t, uint64_t tag, const uint8_t *record);
/* Take one of the remaining versions, or return NULL. */
const vel_version *view_tags_take_next(view_tags *t);

#endif
