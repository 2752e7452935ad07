/* unknown_tags.h: turns an unknown value tag into an error.
 *
 * To filters, keys and columns, a value that value_skip rejects is missing, and so are the fields
 * after it. That must not become a result. But validating each body that is read, or passing a
 * status through those readers, would slow down every scan. So value_skip counts the unknown tags
 * that a thread meets, and the callers of the readers check the count once for each step.
 *
 * Thread-safe.
 */
#ifndef VEL_UNKNOWN_TAGS_H
#define VEL_UNKNOWN_TAGS_H

#include "base/base.h"

extern __thread uint64_t unknown_tags_met;

/* Fill *error. Returns VEL_E_CORRUPT. */
vel_status unknown_tag_error(vel_error *error);

/* Whether a body that this thread has just read has an unknown tag. It costs almost nothing unless
 * the thread has ever met one. */
bool unknown_tag_was_in(const uint8_t *body, size_t size);

/* The status of `step`, or VEL_E_CORRUPT if it succeeded but met an unknown tag. */
#define REJECT_UNKNOWN_TAGS(step, error)                                                           \
    ({                                                                                             \
        uint64_t before_ = unknown_tags_met;                                                       \
        vel_status status_ = (step);                                                               \
        vel_unlikely(unknown_tags_met != before_) && status_ >= 0 ? unknown_tag_error(error)       \
                                                                  : status_;                       \
    })

#endif
