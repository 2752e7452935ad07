/* query_reply.h: writes the payload of the FRAME_RESULT of a query, with the values that
 * py/wire/values.py decodes.
 *
 * The functions append to *out, and return VEL_OK or VEL_E_NOMEM. After an error, *out has a part
 * of the payload. Thread-safe: no state.
 */
#ifndef VEL_QUERY_REPLY_H
#define VEL_QUERY_REPLY_H

#include "value/names.h"

/* Consecutive records, each 8-aligned. */
typedef struct {
    const vel_names *names;
    const uint8_t *first;
    uint64_t count;
} record_list;

vel_status query_reply_count(vel_buffer *out, uint64_t count);
/* The result is the first document, or null if there is none. */
vel_status query_reply_document(vel_buffer *out, record_list found);
/* The result is a QueryResult. `total` is ignored with `more`. */
vel_status query_reply_documents(vel_buffer *out, record_list found, bool more, uint64_t total);

#endif
