/* value_merge.c: body_merge, which updates a document without decoding it. See value.h. */
#include "value/value_lookup.h"

typedef struct {
    vel_lookup changes;
    uint8_t *used;                    /* a bit per change, set if it replaced a field of base */
    uint8_t used_few[LOOKUP_SCAN_MAX / 8];
    uint32_t replaced;                /* bits set in `used` */
    vel_field predicted;              /* the next change, since both bodies usually have the same
                                       * field order; number 0: none */
    uint32_t position;                /* index of `predicted` in changes */
    vel_fields rest;                  /* the changes after `predicted` */
    uint64_t numbers;                 /* a bit for each name number in changes, modulo 64 */
    vel_buffer *out;                  /* has capacity for both inputs, which bounds the result */
} merge;

VEL_INLINE void emit(merge *m, const uint8_t *from, const uint8_t *to) {
    if (from == to) return;
    bytes_copy(m->out->data + m->out->size, from, (size_t)(to - from));
    m->out->size += (size_t)(to - from);
}

VEL_INLINE void predict_next(merge *m) {
    if (fields_next(&m->rest, &m->predicted) != VEL_OK) m->predicted.number = 0;
}

static vel_status read_numbers(merge *m, const uint8_t *changes, size_t size) {
    m->numbers = m->position = 0;
    if (fields_begin(&m->rest, changes, size) != VEL_OK) return VEL_E_CORRUPT;
    const uint8_t *p = m->rest.at, *value;
    for (uint32_t left = m->rest.left, number; left; left--) {
        if (!(p = field_skim(p, m->rest.end, &number, &value))) return VEL_E_CORRUPT;
        m->numbers |= (uint64_t)1 << (number & 63);
    }
    predict_next(m);
    return p == changes + size ? VEL_OK : VEL_E_CORRUPT;
}

/* Find the change for the field of base at p. Returns its position, or -1. */
VEL_INLINE int64_t find_change(merge *m, uint32_t number, const uint8_t *p, const uint8_t *end,
                               vel_field *change) {
    if (vel_likely(number && number == m->predicted.number)) {
        *change = m->predicted;
        predict_next(m);
        return m->position++;
    }
    vel_field f;
    field_read(p, end, &f);
    return lookup_find(&m->changes, &f, change);
}

/* Emit the fields of base in order, replacing those that have a change. Consecutive retained fields
 * are copied at once, as are consecutive changes. Fields after the last replaced one are not
 * parsed. */
static vel_status merge_base(merge *m, const uint8_t *base, size_t size) {
    vel_fields it;
    vel_field change;
    if (fields_begin(&it, base, size) != VEL_OK) return VEL_E_CORRUPT;
    const uint8_t *retained = it.at, *p = it.at, *next, *value;
    const uint8_t *span = NULL, *span_end = NULL;  /* pending changes, emitted before `retained` */
    for (; it.left && m->replaced < m->changes.count; it.left--, p = next) {
        uint32_t number;
        next = field_skim(p, it.end, &number, &value);
        if (!next) return VEL_E_CORRUPT;
        if (!(m->numbers >> (number & 63) & 1)) continue;
        int64_t position = find_change(m, number, p, it.end, &change);
        if (position < 0) continue;
        uint8_t bit = (uint8_t)(1 << (position & 7));
        if (m->used[position >> 3] & bit) return VEL_E_CORRUPT;  /* base has a name twice */
        m->used[position >> 3] |= bit;
        m->replaced++;
        const uint8_t *from = change.value - (value - p);  /* one name has one encoding */
        if (from != span_end || retained != p) {
            emit(m, span, span_end);
            emit(m, retained, p);
            span = from;
        }
        span_end = change.next;
        retained = next;
    }
    if (!it.left && p != it.end) return VEL_E_CORRUPT;
    emit(m, span, span_end);
    emit(m, retained, it.end);
    return VEL_OK;
}

static vel_status merge_new(merge *m, const uint8_t *changes, size_t size) {
    vel_fields it;
    vel_field f;
    if (fields_begin(&it, changes, size) != VEL_OK) return VEL_E_CORRUPT;
    for (uint32_t i = 0;; i++) {
        const uint8_t *at = it.at;
        vel_status status = fields_next(&it, &f);
        if (status != VEL_OK) return status == VEL_END ? VEL_OK : status;
        if (!(m->used[i >> 3] & 1 << (i & 7))) emit(m, at, f.next);
    }
}

/* The field count is known only at the end; the guessed size of its varint is nearly always
 * right. */
static vel_status merge_write(merge *m, const uint8_t *base, size_t base_size,
                              const uint8_t *changes, size_t changes_size, uint32_t count) {
    uint8_t varint[5];
    size_t start = m->out->size;
    size_t guess = (size_t)(varint_write(varint, count) - varint);
    m->out->size += guess;
    vel_status status = read_numbers(m, changes, changes_size);
    if (status == VEL_OK) status = merge_base(m, base, base_size);
    if (status == VEL_OK && m->replaced < m->changes.count)
        status = merge_new(m, changes, changes_size);
    if (status != VEL_OK) return status;
    size_t real = (size_t)(varint_write(varint, count - m->replaced) - varint);
    uint8_t *head = m->out->data + start;
    if (real != guess) {
        memmove(head + real, head + guess, m->out->size - start - guess);
        m->out->size -= guess - real;
    }
    memcpy(head, varint, real);
    return m->out->size - start > BODY_SIZE_MAX ? VEL_E_TOO_LARGE : VEL_OK;
}

vel_status body_merge(const uint8_t *base, size_t base_size, const uint8_t *changes,
                      size_t changes_size, vel_buffer *out) {
    merge m;
    vel_fields it;
    size_t start = out->size;
    vel_status status = VEL_E_CORRUPT;
    m.out = out;
    m.replaced = 0;
    memset(m.used_few, 0, sizeof m.used_few);
    m.used = m.used_few;
    vel_status opened = lookup_open(&m.changes, changes, changes_size);
    if (opened == VEL_OK && fields_begin(&it, base, base_size) == VEL_OK) {
        status = buffer_reserve(out, base_size + changes_size + sizeof(uint64_t));
        if (status == VEL_OK && m.changes.count > LOOKUP_SCAN_MAX) {
            m.used = calloc(m.changes.count / 8 + 1, 1);
            if (!m.used) status = VEL_E_NOMEM;
        }
        if (status == VEL_OK) {
            status = merge_write(&m, base, base_size, changes, changes_size,
                                 it.left + m.changes.count);
        }
        if (status != VEL_OK) out->size = start;
    }
    if (m.used != m.used_few) free(m.used);
    lookup_close(&m.changes);
    return status;
}
