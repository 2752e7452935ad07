/* row_ids.h: collects the ids of rows that arrive in any order, and sorts the rows by them.
 *
 * The ids are entries of a buffer. Each has the number of its row (u32), and then the id as a
 * string of radix.h.
 *
 * Thread-safe: the functions only touch their arguments.
 */
#ifndef VEL_ROW_IDS_H
#define VEL_ROW_IDS_H

#include "base/radix.h"
#include "value/record.h"

#define ROW_IDS_SORT_BYTES (2 * sizeof(radix_item))  /* of scratch space for each row */

/* Append the id of a record. Returns VEL_OK or VEL_E_NOMEM. */
vel_status row_ids_add(vel_buffer *ids, size_t row, const uint8_t *record);
/* Write the rows of the `count` entries that start at an offset to `rows`, in id order. Returns
 * VEL_OK or VEL_E_NOMEM. */
vel_status row_ids_sort(const vel_buffer *ids, size_t offset, size_t count, uint32_t *rows);

/* Compare the ids of the entries at two offsets, as memcmp does. */
VEL_INLINE int row_ids_compare(const vel_buffer *ids, size_t a, size_t b) {
    const uint8_t *x = ids->data + a, *y = ids->data + b;
    return bytes_order(x + 8, load_u32(x + 4), y + 8, load_u32(y + 4));
}

#endif
