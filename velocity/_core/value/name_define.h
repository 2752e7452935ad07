/* name_define.h: writes and reads *defines*, the encoding of a range of a name dictionary.
 *
 *   define := u32 first number, u32 count of entries, entry*
 *   entry  := u8 size, bytes
 *
 * An entry is a name or a *placeholder*: `$`, which begins no name that can have a number, and
 * three bytes that are unique to its number. A release that does not know placeholders reads them
 * as names that no record uses, and a sealed dictionary as a full one. That is correct for it.
 * The placeholder of NAMES_MAX has a second form, the seal.
 *
 * Only in a manifest, an entry can also be a *run* of gaps: the byte FF and their count (u16).
 *
 * Thread-safe, like names.h.
 */
#ifndef VEL_NAME_DEFINE_H
#define VEL_NAME_DEFINE_H

#include "value/name_use.h"

typedef enum {
    NAMES_IN_MEMORY,    /* all names */
    NAMES_FOR_CLIENT,   /* without the late ones, because its copy cannot change */
    NAMES_FOR_FILE,     /* without the erased ones */
    NAMES_FOR_MANIFEST  /* likewise, and with runs if there are many gaps */
} names_form;

/* Append a define of the numbers first..first+count-1 to *out. Requires: they are within
 * names_extent. Returns VEL_OK or VEL_E_NOMEM. */
vel_status names_write_as(const vel_names *n, names_form form, uint32_t first, uint32_t count,
                          vel_buffer *out);
VEL_INLINE vel_status names_write(const vel_names *n, uint32_t first, uint32_t count,
                                  vel_buffer *out) {
    return names_write_as(n, NAMES_IN_MEMORY, first, count, out);
}
/* Append a define of one name, or of NAME_SEAL. Returns VEL_OK or VEL_E_NOMEM. */
vel_status names_write_one(const vel_names *n, uint32_t number, vel_buffer *out);

typedef enum {
    /* It is current, so a gap conflicts with a name of the dictionary, unless that is late. */
    DEFINE_CURRENT,
    /* It is from the log, and may be older than the dictionary. */
    DEFINE_LOGGED,
    /* Likewise, but the collection's own files lack it: the gaps that it fills count as erased. */
    DEFINE_IMPORTED
} define_origin;

/* Apply a define. Existing names must have the same bytes. New names must have the next numbers or
 * fill gaps, be UTF-8, and differ from all others. Up to 7 bytes of padding may follow, which
 * segment.c has checked. Returns VEL_OK, VEL_E_NOMEM, or VEL_E_CORRUPT; in the last case the names
 * before the invalid one remain applied. */
vel_status names_read_from(vel_names *n, define_origin origin, const uint8_t *define, size_t size);
VEL_INLINE vel_status names_read(vel_names *n, const uint8_t *define, size_t size) {
    return names_read_from(n, DEFINE_CURRENT, define, size);
}

/* Whether the bytes of an entry for this number are its placeholder, or the seal. */
bool entry_is_placeholder(uint32_t number, const uint8_t *bytes, size_t size);
/* Visit the number of each name in a define, and NAME_SEAL if it seals the dictionary. */
void define_visit_names(const uint8_t *define, size_t size, name_visitor visit, void *context);
bool define_has_runs(const uint8_t *define, size_t size);

#endif
