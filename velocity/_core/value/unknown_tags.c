/* unknown_tags.c: see unknown_tags.h. */
#include "value/unknown_tags.h"

__thread uint64_t unknown_tags_met;

vel_status unknown_tag_error(vel_error *error) {
    return vel_fail(error, VEL_E_CORRUPT, 0, NULL, 0,
                    "a document is corrupt or was written by a newer version: it has an unknown "
                    "type tag. Run verify to locate it");
}
