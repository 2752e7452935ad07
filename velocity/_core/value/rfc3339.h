/* rfc3339.h: parses RFC 3339 times, such as 2026-01-31T23:59:59.25+01:00.
 *
 * Thread-safe: no state.
 */
#ifndef VEL_RFC3339_H
#define VEL_RFC3339_H

#include "base/base.h"

/* Parse an entire string as a time, giving microseconds since 1970 UTC and the offset east of UTC
 * in microseconds. Accepts lowercase `t` and `z`, and a space in place of the T. Digits beyond
 * microseconds are truncated. -00:00 is UTC. Returns false for anything else, including a missing
 * zone, a leap second, a nonexistent day and a year outside 1..9999. */
bool rfc3339_read(const uint8_t *text, size_t size, int64_t *utc_us, int64_t *east_us);
/* Parse a date, or a time without a zone, giving microseconds since 1970. Returns false if digits
 * would be truncated. */
bool rfc3339_read_naive(const uint8_t *text, size_t size, int64_t *us);

#endif
