/* unknown_tags.c: see unknown_tags.h. */
#include "value/unknown_tags.h"

#include "value/value.h"

__thread uint64_t unknown_tags_met;

bool unknown_tag_was_in(const uint8_t *body, size_t size) {
    uint64_t before = unknown_tags_met;
    size_t where;
    const char *why;
    return before && body_validate(body, size, UINT32_MAX, &where, &why) &&
           unknown_tags_met != before;
}

vel_status unknown_tag_error(vel_error *error) {
    return vel_fail(error, VEL_E_CORRUPT, 0, NULL, 0,
                    "a document is corrupt or was written by a newer version: it has an unknown "
                    "type tag. Run verify to locate it");
}
