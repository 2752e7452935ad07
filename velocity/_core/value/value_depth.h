/* value_depth.h: checks how deeply a value nests, before it is put into another one.
 *
 * Thread-safe: no state.
 */
#ifndef VEL_VALUE_DEPTH_H
#define VEL_VALUE_DEPTH_H

#include "value/value_parts.h"

/* Whether a value nests at most `levels` lists and objects. The answer for a malformed value is
 * unspecified. Requires: value_skip has accepted it. */
static inline bool value_nests_within(const uint8_t *value, size_t levels) {
    if (*value < TAG_LIST8 || *value > TAG_OBJECT32) return true;
    value_parts v = parts_read(value);
    if (v.size / 2 < levels) return true;  /* each further level takes more than two bytes */
    const uint8_t *end = v.data + v.size;
    uint32_t unused;
    if (!levels) return false;
    for (const uint8_t *p = varint_read(v.data, end, &unused); p && p < end;) {
        const uint8_t *inner = p;
        p = v.kind == KIND_OBJECT ? field_skim(p, end, &unused, &inner) : value_skip(p, end);
        if (p && !value_nests_within(inner, levels - 1)) return false;
    }
    return true;
}

#endif
