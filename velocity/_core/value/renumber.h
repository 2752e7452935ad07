/* renumber.h: gives records a name dictionary of their own, for another process.
 *
 * A collection's dictionary has the names of all its documents, so it can be far larger than the
 * records of a reply. Thread-safe, like value.h and names.h.
 */
#ifndef VEL_RENUMBER_H
#define VEL_RENUMBER_H

#include "value/names.h"

/* Whether renumbering `size` bytes of records is cheaper than sending all of `names` with them. */
bool renumbering_pays(const vel_names *names, size_t size);
/* Append copies of the 8-aligned records in [first, first + size) to *out, and return a dictionary
 * of only their names, which the caller frees. Returns NULL if out of memory or if a copy is too
 * large. */
vel_names *records_renumber(const vel_names *names, const uint8_t *first, size_t size,
                            vel_buffer *out);
/* Append a copy of a record whose late names are inline. Returns false like the above. */
bool record_inline_late(const uint8_t *record, const vel_names *names, vel_buffer *out);

#endif
