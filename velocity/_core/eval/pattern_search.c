/* pattern_search.c: runs the automaton of a pattern. See pattern.h. */
#include "eval/pattern.h"

#define EACH_BYTE 0x0101010101010101u

/* Compares the literal's first and last bytes at eight offsets at once. On short strings, that is
 * faster than the preparation of memmem. */
static bool contains(const uint8_t *text, size_t size, const pattern_literal *literal) {
    size_t at = 0, last = literal->size - 1u;
    uint64_t firsts = literal->bytes[0] * EACH_BYTE, lasts = literal->bytes[last] * EACH_BYTE;
    if (size < last + 8) {
        for (; at + last < size; at++)
            if (text[at] == literal->bytes[0] && !memcmp(text + at, literal->bytes, last + 1))
                return true;
        return false;
    }
    for (size_t final = size - last - 8;; at = at + 8 < final ? at + 8 : final) {
        uint64_t differ = (load_u64(text + at) ^ firsts) | (load_u64(text + at + last) ^ lasts);
        uint64_t same = (differ - EACH_BYTE) & ~differ & EACH_BYTE << 7;
        for (; same; same &= same - 1) {
            const uint8_t *candidate = text + at + __builtin_ctzll(same) / 8;
            size_t i = 0;
            while (i <= last && candidate[i] == literal->bytes[i]) i++;
            if (i > last) return true;
        }
        if (at == final) return false;
    }
}

/* The word assertions that hold at `at`. Next to a non-ASCII character either may hold. */
VEL_INLINE uint64_t word_assertions(const vel_pattern *p, const uint8_t *text, const uint8_t *at,
                                    const uint8_t *end, bool *sure) {
    uint8_t before = at > text ? at[-1] : 0, after = at < end ? *at : 0;
    if ((before | after) >= 0x80) {
        *sure = false;
        return p->asserts[ASSERT_BOUNDARY] | p->asserts[ASSERT_NO_BOUNDARY];
    }
    bool boundary = pattern_is_word(before) != pattern_is_word(after);
    return p->asserts[boundary ? ASSERT_BOUNDARY : ASSERT_NO_BOUNDARY];
}

/* Add to `next` the positions that follow those of its assertions that hold at `at`. */
VEL_INLINE uint64_t pass_assertions(const vel_pattern *p, uint64_t next, const uint8_t *text,
                                    const uint8_t *at, const uint8_t *end, bool *sure) {
    uint64_t holding = 0;
    if (at == text) holding |= p->asserts[ASSERT_START];
    if (at == text || at[-1] == '\n') holding |= p->asserts[ASSERT_LINE_START];
    if (at == end) holding |= p->asserts[ASSERT_END];
    if (at == end || *at == '\n') {
        holding |= p->asserts[ASSERT_LINE_END];
        if (end - at <= 1) holding |= p->asserts[ASSERT_LAST_LINE_END];
    }
    if (p->asserts[ASSERT_BOUNDARY] | p->asserts[ASSERT_NO_BOUNDARY])
        holding |= word_assertions(p, text, at, end, sure);
    for (uint64_t open; (open = next & holding); holding ^= open & -open)
        next |= p->follow[__builtin_ctzll(open)];
    return next;
}

/* The positions in `next` that match a non-ASCII character. */
VEL_INLINE uint64_t match_wide(const vel_pattern *p, uint64_t next, uint32_t character,
                               bool *sure) {
    uint64_t matched = next & (p->wide_all | p->wide_unknown);
    if (next & p->wide_unknown) *sure = false;
    for (uint64_t bits = next & p->wide_one; bits; bits &= bits - 1)
        if (p->characters[__builtin_ctzll(bits)] == character) matched |= bits & -bits;
    return matched;
}

pattern_result pattern_search(const vel_pattern *p, const uint8_t *text, size_t size) {
    const uint8_t *at = text, *end = text + size;
    const uint64_t first = p->first, shifts = p->shifts, loops = p->loops, jumps = p->jumps;
    const uint64_t stops = p->assertions | PATTERN_ACCEPT;
    bool sure = p->exact, anchored = !(first & ~p->asserts[ASSERT_START]);
    if (p->required.size && !contains(text, size, &p->required)) return PATTERN_NO;
    for (uint64_t matched = 0;;) {
        uint64_t next = first | (matched & shifts) << 1 | (matched & loops);
        for (uint64_t bits = matched & jumps; bits; bits &= bits - 1)
            next |= p->follow[__builtin_ctzll(bits)];
        if (next & stops) {
            if (anchored && !matched && at > text) return PATTERN_NO;
            next = pass_assertions(p, next, text, at, end, &sure);
            if (next & PATTERN_ACCEPT) return sure ? PATTERN_YES : PATTERN_MAYBE;
        }
        if (at == end) return PATTERN_NO;
        if (vel_likely(*at < 0x80)) matched = next & p->ascii[*at++];
        else matched = match_wide(p, next, pattern_read_wide(&at, end), &sure);
    }
}
