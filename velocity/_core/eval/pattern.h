/* pattern.h: tests UTF-8 strings against a regular expression, without Python.
 *
 * The `regex` package defines what a pattern means. This module covers its common syntax with a
 * position automaton (Glushkov's construction): each character, set or assertion of the pattern is
 * one position, and the positions that a search has reached are the bits of one word. A search
 * reads each character once.
 *
 * Where the automaton cannot be exact, it accepts more strings than the pattern, and reports its
 * matches as PATTERN_MAYBE. That applies to lookarounds, backreferences, atomic groups, long
 * counted repetitions, and the classes and cases of non-ASCII characters. PATTERN_NO is always
 * certain.
 *
 * Thread-safe: a compiled pattern is immutable.
 */
#ifndef VEL_PATTERN_H
#define VEL_PATTERN_H

#include "base/base.h"

/* The values of Python's `re` flags. */
enum { PATTERN_IGNORECASE = 2, PATTERN_MULTILINE = 8, PATTERN_DOTALL = 16, PATTERN_VERBOSE = 64 };

typedef enum { PATTERN_NO, PATTERN_YES, PATTERN_MAYBE } pattern_result;

#define PATTERN_POSITIONS 63u
#define PATTERN_ACCEPT ((uint64_t)1 << PATTERN_POSITIONS)  /* follows the last positions */
#define PATTERN_LITERAL_MAX 23u

typedef enum {
    ASSERT_START, ASSERT_LINE_START, ASSERT_END, ASSERT_LAST_LINE_END, ASSERT_LINE_END,
    ASSERT_BOUNDARY, ASSERT_NO_BOUNDARY, ASSERT_KINDS
} pattern_assertion;

typedef struct { uint8_t size, bytes[PATTERN_LITERAL_MAX]; } pattern_literal;

/* Each uint64_t is a set of positions. */
typedef struct {
    uint64_t first;                       /* where a match may begin */
    uint64_t shifts, loops, jumps;        /* followed by the next one, by itself, by any other */
    uint64_t assertions;                  /* the union of `asserts` */
    uint64_t asserts[ASSERT_KINDS];
    uint64_t wide_all, wide_unknown;      /* match all non-ASCII characters; may match some */
    uint64_t wide_one;                    /* match the non-ASCII character in `characters` */
    bool exact;                           /* otherwise every match is PATTERN_MAYBE */
    pattern_literal required;             /* every matching string contains it */
    uint64_t ascii[128];                  /* the positions that match each ASCII character */
    uint64_t follow[PATTERN_POSITIONS];
    uint32_t characters[PATTERN_POSITIONS];  /* as returned by pattern_read_wide */
} vel_pattern;

/* Compile a pattern that the `regex` package accepts. The caller releases *out with free(). Returns
 * VEL_OK, VEL_E_NOMEM, or VEL_NOT_FOUND if the pattern is not covered. Safe on any bytes. */
vel_status pattern_compile(const uint8_t *text, size_t size, uint32_t flags, vel_pattern **out);

/* Whether the string contains a match. Safe on any bytes. */
pattern_result pattern_search(const vel_pattern *p, const uint8_t *text, size_t size);

/* Whether pattern_search never returns PATTERN_MAYBE. */
VEL_INLINE bool pattern_is_certain(const vel_pattern *p) {
    return p->exact && !p->wide_unknown && !p->asserts[ASSERT_BOUNDARY] &&
           !p->asserts[ASSERT_NO_BOUNDARY];
}

VEL_INLINE bool pattern_is_word(uint32_t c) {
    return (c | 32) - 'a' < 26 || c - '0' < 10 || c == '_';
}

/* Read the non-ASCII character at *at. Returns its UTF-8 bytes as one number. */
VEL_INLINE uint32_t pattern_read_wide(const uint8_t **at, const uint8_t *end) {
    uint32_t bytes = *(*at)++;
    for (int i = 0; i < 3 && *at < end && (**at & 0xC0) == 0x80; i++) bytes = bytes << 8 | *(*at)++;
    return bytes;
}

#endif
