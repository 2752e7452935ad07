/* size_limit.c: see size_limit.h. These sizes decide the results of log entries, so changing one
 * requires a new version of the cluster's protocol. */
#include "write/size_limit.h"

#include "value/record.h"
#include "value/value_parts.h"

#define NAME_HEAD 3u               /* bytes of a name's number, or of the 0 and size before it */
#define LONG_NAME_MIN (1u << 14)   /* bytes of a name whose head may be longer */
#define LONG_NAME_EXCESS 2u        /* by at most this */
#define GROWTH_MAX 256u            /* exceeds the ratio of any portable size to the stored one */
#define OP_OVERHEAD 64u            /* bytes of an operation besides its id and its body */
#define BATCH_SIZE_MAX 1000000000u /* bytes; the rest of a segment is for the field names */

static_assert(OP_HEADER_SIZE + RECORD_HEADER_MAX + 7 <= OP_OVERHEAD, "it must be an upper bound");

static __thread bool is_used_for_entries;

void size_limit_use_for_entries(bool on) { is_used_for_entries = on; }
bool size_limit_is_used_for_entries(void) { return is_used_for_entries; }

typedef struct {
    const vel_names *names;
    size_t long_names;  /* found so far */
} measure;

static size_t with_head(size_t contents) { return contents + (contents < 128 ? 3 : 10); }

static size_t size_of_value(measure *m, const uint8_t *p, const uint8_t *end);

static size_t size_of_fields(measure *m, const uint8_t *body, size_t size) {
    vel_fields it;
    vel_field f;
    size_t sum = 0;
    if (fields_begin(&it, body, size)) return sum;
    while (!fields_next(&it, &f)) {
        if (f.number) (void)names_bytes(m->names, f.number, &f.name_size);
        m->long_names += f.name_size >= LONG_NAME_MIN;
        sum += NAME_HEAD + f.name_size + size_of_value(m, f.value, f.next);
    }
    return with_head(sum);
}

static size_t size_of_value(measure *m, const uint8_t *p, const uint8_t *end) {
    value_parts v = parts_read(p);
    uint32_t count;
    size_t sum = 0;
    if (v.kind == KIND_OBJECT) return size_of_fields(m, v.data, v.size);
    if (v.kind != KIND_LIST) return (size_t)(end - p);
    p = varint_read(v.data, end, &count);
    for (const uint8_t *next; p && (next = value_skip(p, end)); p = next)
        sum += size_of_value(m, p, next);
    return with_head(sum);
}

size_t size_for_limits(const vel_engine *e, const vel_collection *c, const uint8_t *body,
                       size_t size) {
    measure m = {c->names, 0};
    return e->options.deterministic && size ? size_of_fields(&m, body, size) : size;
}

/* Only the log repeats a batch on other nodes, and a few documents cannot exceed its limit. */
static bool is_batch_limited(const vel_engine *e, size_t count) {
    size_t largest = OP_OVERHEAD + ID_SIZE_MAX + BODY_SIZE_MAX;
    return e->options.deterministic && count > BATCH_SIZE_MAX / largest;
}

vel_status size_limit_check(const vel_engine *e, const vel_collection *c, const vel_record *record,
                            size_t count, uint64_t *total, vel_error *error) {
    bool sums = is_batch_limited(e, count);
    if (!sums && record->body_size < BODY_SIZE_MAX / GROWTH_MAX) return VEL_OK;
    measure m = {c->names, 0};
    size_t size = record->body_size ? size_of_fields(&m, record->body, record->body_size) : 0;
    size += LONG_NAME_EXCESS * m.long_names;
    if (size > BODY_SIZE_MAX)
        return vel_fail(error, VEL_E_TOO_LARGE, 0, NULL, 0,
                        "a replicated document must be at most 16 MiB with its field names, got "
                        "%zu bytes. Split it into smaller documents", size);
    *total += OP_OVERHEAD + record->id_size + size;
    if (!sums || *total <= BATCH_SIZE_MAX) return VEL_OK;
    return vel_fail(error, VEL_E_TOO_LARGE, 0, NULL, 0,
                    "the documents of a replicated write must be at most 1 GB with their field "
                    "names. Split it into smaller writes");
}
