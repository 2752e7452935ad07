/* pattern_compile.c: parses a pattern and builds its automaton. See pattern.h.
 *
 * The parser declines all syntax that it does not list, such as properties, POSIX classes, fuzzy
 * matching, conditionals and recursion. It also declines an ambiguous group that repeats without
 * bound, as in (a|aa)*. Backtracking may take exponential time there, and the time limit of the
 * Python search should reject such a pattern in every kind of query.
 */
#include "eval/pattern.h"

#define SOURCE_MAX 2048u   /* bytes of a pattern */
#define ATOMS_MAX 2048u    /* atoms parsed, including each copy in a counted repetition */
#define DEPTH_MAX 24u      /* nested groups */
#define UNBOUNDED UINT32_MAX
#define END (-1)

typedef struct {
    uint64_t ascii[2];
    enum { WIDE_NONE, WIDE_ALL, WIDE_UNKNOWN, WIDE_ONE } wide;  /* the non-ASCII members */
    uint32_t character;    /* of WIDE_ONE */
} char_set;

typedef struct {
    char_set set;
    pattern_assertion assertion;  /* ASSERT_KINDS: none */
    uint64_t follow;
} position;

typedef struct {
    const uint8_t *at, *end;
    uint32_t flags, depth, atoms, count;
    bool loose;            /* treat counted repetitions as * or +, to save positions */
    bool exact, declined;
    position positions[PATTERN_POSITIONS];
} parser;

/* A part of the pattern. */
typedef struct {
    uint64_t first, last;  /* the positions at which its matches begin and end */
    bool nullable;         /* it matches without passing any position */
    bool branches;         /* it contains an alternative or a repetition */
    bool literal;          /* it matches only `required` */
    pattern_literal required;
} fragment;

static const fragment EMPTY = {.nullable = true};

static fragment decline(parser *p) {
    p->declined = true;
    p->at = p->end;
    return EMPTY;
}

/* --- the source ------------------------------------------------------------------------------- */

static int peek(const parser *p) { return p->at < p->end ? *p->at : END; }
static bool is_among(int c, const char *characters) { return c > 0 && strchr(characters, c); }
static bool is_digit(int c) { return c >= '0' && c <= '9'; }
static bool is_space(int c) { return c == ' ' || (c >= '\t' && c <= '\r'); }

static bool take(parser *p, const char *text) {
    size_t size = strlen(text);
    if ((size_t)(p->end - p->at) < size || memcmp(p->at, text, size)) return false;
    p->at += size;
    return true;
}

/* Skip the whitespace and comments of a verbose pattern. */
static void skip_ignored(parser *p) {
    while (p->flags & PATTERN_VERBOSE) {
        int c = peek(p);
        if (c >= 0x80 || (c >= 0x1C && c <= 0x1F)) decline(p);  /* may be whitespace in Unicode */
        if (c == '#') while (p->at < p->end && *p->at != '\n') p->at++;
        else if (is_space(c)) p->at++;
        else return;
    }
}

static uint32_t read_flags(parser *p) {
    for (uint32_t flags = 0;;) {
        if (take(p, "i")) flags |= PATTERN_IGNORECASE;
        else if (take(p, "m")) flags |= PATTERN_MULTILINE;
        else if (take(p, "s")) flags |= PATTERN_DOTALL;
        else if (take(p, "x")) flags |= PATTERN_VERBOSE;
        else return flags;
    }
}

static bool read_number(parser *p, uint32_t *out) {
    if (!is_digit(peek(p))) return false;
    for (*out = 0; is_digit(peek(p)) && *out < 100000000; p->at++) *out = *out * 10 + *p->at - '0';
    return true;
}

/* Read a plain or escaped character. Non-ASCII ones are as from pattern_read_wide. */
static uint32_t read_character(parser *p) {
    static const char letters[] = "afnrtv", controls[] = "\a\f\n\r\t\v";
    bool escaped = take(p, "\\");
    int c = peek(p);
    if (c >= 0x80 && !escaped) return pattern_read_wide(&p->at, p->end);
    if (escaped && is_among(c, letters))
        return (uint8_t)controls[strchr(letters, *p->at++) - letters];
    if (c != END && c < 0x80 && (!escaped || c == '_' || !pattern_is_word((uint32_t)c)))
        return *p->at++;
    decline(p);
    return 0;
}

/* --- sets ------------------------------------------------------------------------------------- */

static bool set_has(const char_set *s, uint32_t c) { return s->ascii[c / 64] >> c % 64 & 1; }
static void set_add(char_set *s, uint32_t c) { s->ascii[c / 64] |= (uint64_t)1 << c % 64; }

static void set_negate(char_set *s) {
    s->ascii[0] = ~s->ascii[0];
    s->ascii[1] = ~s->ascii[1];
    s->wide = s->wide == WIDE_NONE ? WIDE_ALL : WIDE_UNKNOWN;
}

/* If \d, \s, \w or a complement is next, read it into the set. */
static bool read_class(parser *p, char_set *s) {
    if (p->end - p->at < 2 || *p->at != '\\' || !is_among(p->at[1], "dswDSW")) return false;
    int letter = p->at[1] | 32;
    bool negated = p->at[1] != letter;
    p->at += 2;
    for (int c = 0; c < 128; c++) {
        bool member = letter == 'd'   ? is_digit(c)
                      : letter == 's' ? is_space(c)
                                      : pattern_is_word((uint32_t)c);
        if (member != negated) set_add(s, (uint32_t)c);
    }
    s->wide = WIDE_UNKNOWN;
    return true;
}

/* Add the other cases of a set's members. Of the ASCII letters, only i, k and s have non-ASCII
 * cases. `wide`: the set lists a non-ASCII character, which may be one of those. */
static void set_fold(parser *p, char_set *s, bool wide, bool negated) {
    if (!(p->flags & PATTERN_IGNORECASE)) return;
    if (wide) p->exact = false;
    if (wide) s->wide = WIDE_UNKNOWN;
    for (uint32_t c = 'a'; c <= 'z'; c++) {
        bool special = is_among((int)c, "iks");
        if (!set_has(s, c) && !set_has(s, c - 32) && !(special && wide && !negated)) continue;
        set_add(s, c);
        set_add(s, c - 32);
        if (special) s->wide = WIDE_UNKNOWN;
    }
}

/* Read a set, after its opening bracket. */
static char_set read_set(parser *p) {
    char_set s = {0};
    bool negated = take(p, "^"), wide = false;
    do {
        bool class = read_class(p, &s);
        if (!class && peek(p) == '[') decline(p);
        uint32_t low = class ? 0 : read_character(p), high = low;
        if (p->end - p->at >= 2 && p->at[0] == '-' && p->at[1] != ']') {
            p->at++;
            if (class || peek(p) == '[') decline(p);
            high = read_character(p);
        }
        for (uint32_t c = low; !class && c <= high && c < 0x80; c++) set_add(&s, c);
        wide |= high >= 0x80;
    } while (!p->declined && !take(p, "]"));
    if (wide) s.wide = WIDE_UNKNOWN;
    set_fold(p, &s, wide, negated);
    if (negated) set_negate(&s);
    return s;
}

/* --- fragments -------------------------------------------------------------------------------- */

static fragment add_position(parser *p, char_set set, pattern_assertion assertion) {
    if (p->count == PATTERN_POSITIONS) return decline(p);
    uint64_t bit = (uint64_t)1 << p->count;
    p->positions[p->count++] = (position){.set = set, .assertion = assertion};
    return (fragment){.first = bit, .last = bit};
}
static fragment add_set(parser *p, char_set set) { return add_position(p, set, ASSERT_KINDS); }
static fragment add_assertion(parser *p, pattern_assertion assertion) {
    return add_position(p, (char_set){0}, assertion);
}

static void link_positions(parser *p, uint64_t from, uint64_t to) {
    for (; from; from &= from - 1) p->positions[__builtin_ctzll(from)].follow |= to;
}

static void keep_longer(pattern_literal *kept, const pattern_literal *other) {
    if (other->size > kept->size) *kept = *other;
}

static void concatenate(parser *p, fragment *a, const fragment *b) {
    link_positions(p, a->last, b->first);
    if (a->nullable) a->first |= b->first;
    a->last = b->last | (b->nullable ? a->last : 0);
    a->nullable &= b->nullable;
    a->branches |= b->branches;
    a->literal = false;
    keep_longer(&a->required, &b->required);
}

/* Whether the next character selects at most one of these positions. */
static bool is_decisive(const parser *p, uint64_t next) {
    for (uint64_t low = 0, high = 0; next; next &= next - 1) {
        const position *one = &p->positions[__builtin_ctzll(next)];
        if (one->assertion != ASSERT_KINDS) return false;
        if ((low & one->set.ascii[0]) || (high & one->set.ascii[1])) return false;
        low |= one->set.ascii[0];
        high |= one->set.ascii[1];
    }
    return true;
}

/* Whether the repetition of a fragment, which has the positions from `from` on, may match a string
 * in several ways. */
static bool repeats_ambiguously(const parser *p, const fragment *f, uint32_t from) {
    if (!f->branches) return false;
    for (uint32_t i = from; i < p->count; i++) {
        uint64_t inner = p->positions[i].follow, again = f->last >> i & 1 ? f->first : 0;
        if (inner & again || !is_decisive(p, inner | again)) return true;
    }
    return f->nullable;
}

/* --- the grammar ------------------------------------------------------------------------------ */

static fragment parse_alternatives(parser *p);

static fragment parse_character(parser *p) {
    uint32_t c = read_character(p);
    char_set s = {.wide = c < 0x80 ? WIDE_NONE : WIDE_ONE, .character = c};
    if (c < 0x80) set_add(&s, c);
    set_fold(p, &s, c >= 0x80, false);
    fragment f = add_set(p, s);
    if (p->flags & PATTERN_IGNORECASE && (c >= 0x80 || (c | 32) - 'a' < 26)) return f;
    f.literal = true;
    for (int shift = 24; shift >= 0; shift -= 8)
        if (c >> shift || !shift) f.required.bytes[f.required.size++] = (uint8_t)(c >> shift);
    return f;
}

/* A backreference, after its number. It is approximated by any string. */
static fragment parse_reference(parser *p) {
    if (is_digit(peek(p)) || p->flags & PATTERN_VERBOSE) return decline(p);
    fragment f = add_set(p, (char_set){{UINT64_MAX, UINT64_MAX}, WIDE_ALL, 0});
    link_positions(p, f.last, f.first);
    f.nullable = true;
    p->exact = false;
    return f;
}

/* A group, after its opening parenthesis. A lookaround is approximated by the empty string. */
static fragment parse_group(parser *p) {
    uint32_t flags = p->flags, count = p->count;
    bool positive = take(p, "?=") || take(p, "?<=");
    bool lookaround = positive || take(p, "?!") || take(p, "?<!");
    if (lookaround || take(p, "?>")) {
        p->exact = false;
    } else if (take(p, "?P<") || take(p, "?<")) {
        while (p->at < p->end && pattern_is_word(*p->at)) p->at++;
        if (!take(p, ">")) return decline(p);
    } else if (take(p, "?")) {
        p->flags |= read_flags(p);
        if (take(p, "-")) p->flags &= ~read_flags(p);
        if (!take(p, ":")) return decline(p);
    }
    if (++p->depth > DEPTH_MAX) return decline(p);
    fragment f = parse_alternatives(p);
    if (!take(p, ")")) return decline(p);
    p->depth--;
    p->flags = flags;
    if (!lookaround) return f;
    p->count = count;
    return (fragment){.nullable = true, .required = positive ? f.required : EMPTY.required};
}

static fragment parse_atom(parser *p) {
    bool lines = p->flags & PATTERN_MULTILINE;
    char_set s = {0};
    if (++p->atoms > ATOMS_MAX || is_among(peek(p), "*+?{")) return decline(p);
    if (take(p, "(")) return parse_group(p);
    if (take(p, "[")) return add_set(p, read_set(p));
    if (take(p, "^")) return add_assertion(p, lines ? ASSERT_LINE_START : ASSERT_START);
    if (take(p, "$")) return add_assertion(p, lines ? ASSERT_LINE_END : ASSERT_LAST_LINE_END);
    if (take(p, "\\A")) return add_assertion(p, ASSERT_START);
    if (take(p, "\\Z")) return add_assertion(p, ASSERT_END);
    if (take(p, "\\b")) return add_assertion(p, ASSERT_BOUNDARY);
    if (take(p, "\\B")) return add_assertion(p, ASSERT_NO_BOUNDARY);
    if (read_class(p, &s)) return add_set(p, s);
    if (take(p, ".")) {
        if (!(p->flags & PATTERN_DOTALL)) set_add(&s, '\n');
        set_negate(&s);
        return add_set(p, s);
    }
    if (p->end - p->at < 2 || *p->at != '\\' || !is_among(p->at[1], "123456789"))
        return parse_character(p);
    p->at += 2;
    return parse_reference(p);
}

/* Read a quantifier, if one is next. Whether it is lazy does not affect which strings match. */
static bool read_quantifier(parser *p, uint32_t *least, uint32_t *most) {
    if (!is_among(peek(p), "*+?{")) return false;
    int c = *p->at++;
    *least = c == '+';
    *most = c == '?' ? 1 : UNBOUNDED;
    if (c == '{') {
        bool counted = read_number(p, least);
        if (take(p, ",")) counted |= read_number(p, most);
        else *most = *least;
        if (!counted || !take(p, "}") || *least > *most) decline(p);
    }
    if (take(p, "+")) p->exact = false;  /* possessive */
    else take(p, "?");
    if (p->loose && *most > 1 && (*least > 1 || *most != UNBOUNDED)) {
        *least = *least > 0;
        *most = UNBOUNDED;
        p->exact = false;
    }
    return true;
}

/* An atom and its quantifier. Each copy of a counted repetition is parsed again. */
static fragment parse_repetition(parser *p) {
    const uint8_t *source = p->at;
    uint32_t least, most, from = p->count;
    fragment copy = parse_atom(p), all = EMPTY;
    skip_ignored(p);
    if (!read_quantifier(p, &least, &most)) return copy;
    if (most == UNBOUNDED && repeats_ambiguously(p, &copy, from)) return decline(p);
    const uint8_t *after = p->at;
    uint32_t copies = most != UNBOUNDED ? most : least ? least : 1;
    for (uint32_t i = 0; i < copies && !p->declined; i++) {
        if (i) {
            p->at = source;
            copy = parse_atom(p);
        }
        if (i + 1 == copies && most == UNBOUNDED) link_positions(p, copy.last, copy.first);
        if (i >= least) {
            copy.nullable = true;
            copy.required.size = 0;
        }
        concatenate(p, &all, &copy);
    }
    if (!p->declined) p->at = after;
    all.branches |= least != most;
    return all;
}

static fragment parse_sequence(parser *p) {
    fragment all = EMPTY;
    pattern_literal run = {0};
    for (skip_ignored(p); p->at < p->end && !is_among(*p->at, "|)"); skip_ignored(p)) {
        fragment f = parse_repetition(p);
        if (!f.literal || run.size + f.required.size > (int)PATTERN_LITERAL_MAX) run.size = 0;
        if (f.literal) {
            memcpy(run.bytes + run.size, f.required.bytes, f.required.size);
            run.size += f.required.size;
        }
        concatenate(p, &all, &f);
        keep_longer(&all.required, &run);
    }
    return all;
}

static fragment parse_alternatives(parser *p) {
    fragment all = parse_sequence(p);
    while (take(p, "|")) {
        fragment f = parse_sequence(p);
        all = (fragment){.first = all.first | f.first, .last = all.last | f.last,
                         .nullable = all.nullable || f.nullable, .branches = true};
    }
    return all;
}

/* Flags may be set for the entire pattern only at its start. */
static fragment parse_pattern(parser *p) {
    const uint8_t *source = p->at;
    uint32_t flags = take(p, "(?") ? read_flags(p) : 0;
    if (flags && take(p, ")")) p->flags |= flags;
    else p->at = source;
    fragment all = parse_alternatives(p);
    return p->at == p->end ? all : decline(p);
}

/* --- the automaton ---------------------------------------------------------------------------- */

static void store_position(vel_pattern *out, uint32_t i, const position *from) {
    uint64_t bit = (uint64_t)1 << i;
    out->follow[i] = from->follow;
    if (from->follow & bit) out->loops |= bit;
    if (from->follow & bit << 1) out->shifts |= bit;
    if (from->follow & ~(bit | bit << 1)) out->jumps |= bit;
    if (from->assertion != ASSERT_KINDS) {
        out->asserts[from->assertion] |= bit;
        out->assertions |= bit;
    }
    for (uint32_t half = 0; half < 2; half++)
        for (uint64_t bits = from->set.ascii[half]; bits; bits &= bits - 1)
            out->ascii[64 * half + (uint32_t)__builtin_ctzll(bits)] |= bit;
    if (from->set.wide == WIDE_ALL) out->wide_all |= bit;
    if (from->set.wide == WIDE_UNKNOWN) out->wide_unknown |= bit;
    if (from->set.wide == WIDE_ONE) out->wide_one |= bit;
    out->characters[i] = from->set.character;
}

vel_status pattern_compile(const uint8_t *text, size_t size, uint32_t flags, vel_pattern **out) {
    for (int loose = 0; loose < 2 && size <= SOURCE_MAX; loose++) {
        parser p = {.at = text, .end = text + size, .flags = flags, .loose = loose, .exact = true};
        fragment all = parse_pattern(&p);
        if (p.declined) continue;
        vel_pattern *made = *out = calloc(1, sizeof *made);
        if (!made) return VEL_E_NOMEM;
        link_positions(&p, all.last, PATTERN_ACCEPT);
        for (uint32_t i = 0; i < p.count; i++) store_position(made, i, &p.positions[i]);
        made->first = all.first | (all.nullable ? PATTERN_ACCEPT : 0);
        made->exact = p.exact;
        made->required = all.required;
        /* An anchored search usually fails at once, and need not read the entire string. */
        if (p.exact && !(made->first & ~made->asserts[ASSERT_START])) made->required.size = 0;
        return VEL_OK;
    }
    return VEL_NOT_FOUND;
}
