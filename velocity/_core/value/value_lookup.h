/* value_lookup.h: finds many fields of one body by name.
 *
 * Most bodies have few fields. These are scanned, and each field is read once. Larger bodies get a
 * temporary hash table, so that the time to compare or merge documents with thousands of fields
 * stays linear. If the table cannot be allocated they are scanned as well, which is slow but
 * correct. Not thread-safe: a lookup belongs to one call.
 */
#ifndef VEL_VALUE_LOOKUP_H
#define VEL_VALUE_LOOKUP_H

#include "value/value.h"

#define LOOKUP_SCAN_MAX 16u  /* up to this many fields are scanned, not hashed */

typedef struct {
    const uint8_t *body, *end;
    uint32_t count;     /* fields */
    uint32_t few_count; /* how many of `few` have been read */
    vel_field few[LOOKUP_SCAN_MAX];  /* only when they are scanned */
    vel_fields rest;    /* those not yet read */
    uint32_t mask;      /* slots - 1 */
    uint32_t *slots;    /* field position + 1, 0 empty; NULL: scan */
    uint32_t *offsets;  /* of each field from body, bytes; one allocation with slots */
    uint64_t seed;
} vel_lookup;

/* Returns VEL_OK or VEL_E_CORRUPT. Call lookup_close in both cases; the body must remain valid
 * until then. */
vel_status lookup_open(vel_lookup *l, const uint8_t *body, size_t size);
void lookup_close(vel_lookup *l);

/* lookup_find for a body with more than LOOKUP_SCAN_MAX fields. */
int64_t lookup_find_many(vel_lookup *l, const vel_field *like, vel_field *out);
/* Find the first field with the name of `like`. Returns its position and fills *out, or returns -1.
 */
VEL_INLINE int64_t lookup_find(vel_lookup *l, const vel_field *like, vel_field *out) {
    if (vel_unlikely(l->count > LOOKUP_SCAN_MAX)) return lookup_find_many(l, like, out);
    for (uint32_t i = 0; i < l->count; i++) {
        if (i == l->few_count) {
            if (fields_next(&l->rest, &l->few[i]) != VEL_OK) return -1;
            l->few_count++;
        }
        if (!field_same_name(&l->few[i], like)) continue;
        *out = l->few[i];
        return i;
    }
    return -1;
}

#endif
