/* conditions.h: evaluates an operation's preconditions on its document.
 *
 * Thread-safe: no state.
 */
#ifndef VEL_CONDITIONS_H
#define VEL_CONDITIONS_H

#include "value/unknown_tags.h"
#include "value/value.h"
#include "write/apply.h"

/* What the preconditions are compared with. Zeroed: a document that is absent or has expired. */
typedef struct {
    bool present;
    int64_t stamp;        /* its commit timestamp before the batch; 0: it was absent then */
    uint64_t version;
    const uint8_t *body;
    uint32_t body_size;
} document_state;

VEL_INLINE document_state record_state(const vel_record *r) {
    return (document_state){true, r->modified, r->version, r->body, r->body_size};
}

/* The first precondition that fails. WRITE_IF_EXPIRY, which also concerns expired records, is left
 * to the caller. */
VEL_INLINE vel_unmet conditions_unmet(const vel_write *w, document_state d) {
    if ((w->flags & WRITE_IF_STAMP) && d.stamp != w->expected_stamp) return UNMET_SAME;
    if (w->require == REQUIRE_ABSENT && d.present) return UNMET_PRESENT;
    if (w->require == REQUIRE_PRESENT && !d.present) return UNMET_ABSENT;
    if ((w->flags & (WRITE_IF_VERSION | WRITE_IF_MATCHES)) && !d.present) return UNMET_ABSENT;
    if ((w->flags & WRITE_IF_VERSION) && d.version != w->expected_version) return UNMET_SAME;
    if ((w->flags & WRITE_IF_MATCHES) &&
        !body_matches(d.body, d.body_size, w->expected, w->expected_size))
        return UNMET_SAME;
    return UNMET_NONE;
}

/* Whether `unmet` may only be the result of a value that this version cannot read. */
VEL_INLINE bool conditions_met_unknown_tag(const vel_write *w, document_state d, vel_unmet unmet) {
    return unmet == UNMET_SAME && (w->flags & WRITE_IF_MATCHES) && d.present &&
           unknown_tag_was_in(d.body, d.body_size);
}

#endif
