/* name_define.c: see name_define.h. */
#include "value/name_define.h"

#include "value/value.h"

#define HEAD_SIZE 8u
#define PLACEHOLDER_SIZE 4u
#define RUN_SIZE 3u
#define RUN_MARK 0xFF           /* occurs in no UTF-8 */
#define PLACEHOLDERS_MAX 1024u  /* in a manifest. Up to here, earlier releases can read it */

/* The placeholder of a number, or the seal, as a little-endian integer. */
static uint32_t placeholder_of(uint32_t number) {
    return '$' | (number >> 12) << 8 | (number >> 6 & 63) << 16 | (number & 63) << 24;
}

/* --- writing ---------------------------------------------------------------------------------- */

typedef struct {
    const vel_names *names;
    names_form form;
    vel_buffer *out;
    size_t at;  /* of the define in *out */
} writer;

static vel_status begin(writer *w, uint32_t first) {
    w->at = w->out->size;
    if (buffer_reserve(w->out, HEAD_SIZE)) return VEL_E_NOMEM;
    store_u32(w->out->data + w->at, first);
    store_u32(w->out->data + w->at + 4, 0);
    w->out->size += HEAD_SIZE;
    return VEL_OK;
}

static vel_status add_entry(const writer *w, const uint8_t *bytes, uint32_t size) {
    vel_buffer *out = w->out;
    if (buffer_reserve(out, 1 + size)) return VEL_E_NOMEM;
    out->data[out->size] = (uint8_t)size;
    memcpy(out->data + out->size + 1, bytes, size);
    out->size += 1 + size;
    store_u32(out->data + w->at + 4, load_u32(out->data + w->at + 4) + 1);
    return VEL_OK;
}

static vel_status add_name(const writer *w, uint32_t number) {
    const vel_name *name = names_entry(w->names, number);
    return add_entry(w, name->bytes, name->size);
}

static vel_status add_placeholder(const writer *w, uint32_t number) {
    uint8_t bytes[PLACEHOLDER_SIZE];
    store_u32(bytes, placeholder_of(number));
    return add_entry(w, bytes, sizeof bytes);
}

static bool shows_name(const writer *w, uint32_t number) {
    if (!names_has(w->names, number)) return false;
    if (w->form == NAMES_FOR_CLIENT) return !names_entry(w->names, number)->late;
    return w->form == NAMES_IN_MEMORY || !use_is_gap(name_use_of(w->names, number));
}

static bool shows_seal(const writer *w) {
    return w->form == NAMES_FOR_CLIENT || !use_is_gap(name_use_of(w->names, NAME_SEAL));
}

/* The first number in [from, end) that is not written as a gap, or `end`. */
static uint32_t gaps_end(const writer *w, uint32_t from, uint32_t end) {
    for (uint32_t number = from; number < end && number <= w->names->count; number++)
        if (shows_name(w, number)) return number;
    return end > NAMES_MAX && shows_seal(w) ? NAMES_MAX : end;
}

static bool writes_runs(const writer *w, uint32_t count) {
    if (w->form != NAMES_FOR_MANIFEST) return false;
    return count + atomic_get_relaxed(&w->names->erased) > w->names->added + PLACEHOLDERS_MAX;
}

static vel_status add_gaps(const writer *w, uint32_t from, uint32_t end, bool as_run) {
    vel_status status = VEL_OK;
    if (as_run && from < end) {
        uint8_t run[RUN_SIZE] = {RUN_MARK};
        store_u16(run + 1, (uint16_t)(end - from));
        return add_entry(w, run, sizeof run);
    }
    for (uint32_t number = from; number < end && !status; number++)
        status = add_placeholder(w, number);
    return status;
}

/* Requires: the dictionary's lock, because gaps can be filled. */
static vel_status add_range(const writer *w, uint32_t first, uint32_t count) {
    bool with_runs = writes_runs(w, count);
    vel_status status = VEL_OK;
    for (uint32_t number = first, end = first + count; number < end && !status; number++) {
        uint32_t gaps = number;
        number = gaps_end(w, gaps, end);
        status = add_gaps(w, gaps, number, with_runs);
        if (status || number == end) break;
        bool is_seal = number == NAMES_MAX && !shows_name(w, number);
        status = is_seal ? add_placeholder(w, NAME_SEAL) : add_name(w, number);
    }
    return status;
}

vel_status names_write_as(const vel_names *n, names_form form, uint32_t first, uint32_t count,
                          vel_buffer *out) {
    pthread_mutex_t *lock = (pthread_mutex_t *)(uintptr_t)&n->lock;
    writer w = {n, form, out, 0};
    leaf_lock(lock);
    vel_status status = begin(&w, first);
    if (!status) status = add_range(&w, first, count);
    pthread_mutex_unlock(lock);
    if (status) out->size = w.at;
    return status;
}

vel_status names_write_one(const vel_names *n, uint32_t number, vel_buffer *out) {
    writer w = {n, NAMES_IN_MEMORY, out, 0};
    vel_status status = begin(&w, number == NAME_SEAL ? NAMES_MAX : number);
    if (status) return status;
    return number == NAME_SEAL ? add_placeholder(&w, NAME_SEAL) : add_name(&w, number);
}

/* --- reading ---------------------------------------------------------------------------------- */

typedef struct {
    enum { ENTRY_NAME, ENTRY_PLACEHOLDER, ENTRY_RUN, ENTRY_SEAL } kind;
    uint32_t first, last;  /* its numbers */
    const uint8_t *bytes;
    uint32_t size;
} entry;

typedef struct {
    const uint8_t *at, *end;
    uint32_t number, left;  /* of the next entry; entries not yet read */
} reader;

static vel_status reader_begin(reader *r, const uint8_t *define, size_t size) {
    if (size < HEAD_SIZE) return VEL_E_CORRUPT;
    *r = (reader){define + HEAD_SIZE, define + size, load_u32(define), load_u32(define + 4)};
    return r->number && r->number <= NAMES_MAX ? VEL_OK : VEL_E_CORRUPT;
}

bool entry_is_placeholder(uint32_t number, const uint8_t *bytes, size_t size) {
    if (size != PLACEHOLDER_SIZE) return false;
    return load_u32(bytes) == placeholder_of(number) ||
           (number == NAMES_MAX && load_u32(bytes) == placeholder_of(NAME_SEAL));
}

/* Returns VEL_OK, VEL_END or VEL_E_CORRUPT. */
static vel_status reader_next(reader *r, entry *x) {
    /* In an operation the define is padded to a multiple of 8. */
    if (!r->left) return r->end - r->at < 8 ? VEL_END : VEL_E_CORRUPT;
    if (r->at == r->end || r->end - r->at - 1 < *r->at) return VEL_E_CORRUPT;
    *x = (entry){ENTRY_NAME, r->number, r->number, r->at + 1, *r->at};
    if (entry_is_placeholder(x->first, x->bytes, x->size)) {
        x->kind = load_u32(x->bytes) == placeholder_of(NAME_SEAL) ? ENTRY_SEAL : ENTRY_PLACEHOLDER;
    } else if (x->size == RUN_SIZE && *x->bytes == RUN_MARK) {
        x->kind = ENTRY_RUN;
        x->last = x->first + load_u16(x->bytes + 1) - 1;
    }
    r->at += 1 + x->size;
    r->number = x->last + 1;
    r->left--;
    return x->first <= x->last && x->last <= NAMES_MAX ? VEL_OK : VEL_E_CORRUPT;
}

/* A dictionary whose last number has a name is sealed too. */
static bool seals(const entry *x) {
    return x->last == NAMES_MAX && (x->kind == ENTRY_NAME || x->kind == ENTRY_SEAL);
}

static vel_status read_name(vel_names *n, define_origin origin, const entry *x) {
    if (names_has(n, x->first)) {
        const vel_name *known = names_entry(n, x->first);
        bool same = known->size == x->size && memcmp(known->bytes, x->bytes, x->size) == 0;
        return same ? VEL_OK : VEL_E_CORRUPT;
    }
    if (!utf8_valid(x->bytes, x->size) || names_find(n, x->bytes, x->size)) return VEL_E_CORRUPT;
    bool is_erased = origin == DEFINE_IMPORTED && x->first <= n->extent;
    vel_status status = names_assign(n, x->first, x->bytes, x->size);
    if (!status && is_erased) name_change_use(n, x->first, NAME_KEPT, NAME_ERASED);
    return status;
}

static vel_status read_gaps(vel_names *n, define_origin origin, const entry *x) {
    uint32_t last = x->last < n->count ? x->last : n->count;
    for (uint32_t number = x->first; origin == DEFINE_CURRENT && number <= last; number++)
        if (names_has(n, number) && !names_entry(n, number)->late) return VEL_E_CORRUPT;
    if (x->last == NAMES_MAX && !n->sealed && !seals(x))
        name_change_use(n, NAME_SEAL, NAME_KEPT, NAME_ERASED);
    names_skip_to(n, x->last);
    return VEL_OK;
}

/* Requires: the dictionary's lock. */
static vel_status read_entry(vel_names *n, define_origin origin, const entry *x) {
    if (x->first > n->extent + 1) return VEL_E_CORRUPT;
    vel_status status = (x->kind == ENTRY_NAME ? read_name : read_gaps)(n, origin, x);
    if (!status && seals(x) && origin != DEFINE_IMPORTED)
        name_change_use(n, NAME_SEAL, NAME_ERASED, NAME_KEPT);
    return status;
}

vel_status names_read_from(vel_names *n, define_origin origin, const uint8_t *define, size_t size) {
    reader r;
    entry x;
    vel_status status = reader_begin(&r, define, size);
    leaf_lock(&n->lock);
    while (!status && !(status = reader_next(&r, &x))) status = read_entry(n, origin, &x);
    pthread_mutex_unlock(&n->lock);
    return status == VEL_END ? VEL_OK : status;
}

void define_visit_names(const uint8_t *define, size_t size, name_visitor visit, void *context) {
    reader r;
    entry x;
    if (reader_begin(&r, define, size)) return;
    while (!reader_next(&r, &x)) {
        if (x.kind == ENTRY_NAME) visit(context, x.first);
        if (seals(&x)) visit(context, NAME_SEAL);
    }
}

bool define_has_runs(const uint8_t *define, size_t size) {
    reader r;
    entry x;
    if (reader_begin(&r, define, size)) return false;
    while (!reader_next(&r, &x))
        if (x.kind == ENTRY_RUN) return true;
    return false;
}
