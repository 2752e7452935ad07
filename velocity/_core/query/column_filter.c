/* column_filter.c: see column_filter.h. */
#include "query/column_filter.h"

#include "value/unknown_tags.h"

VEL_INLINE void keep_range(const int64_t *restrict values, size_t count, int64_t low, int64_t high,
                           uint8_t flip, uint8_t *restrict matches) {
    for (size_t i = 0; i < count; i++)
        matches[i] &= (uint8_t)((uint8_t)(values[i] >= low) & (uint8_t)(values[i] <= high)) ^ flip;
}

#ifdef __x86_64__
/* The same loop compiled for AVX2, which compares four values at a time. */
__attribute__((target("avx2"), noinline))
static void keep_range_avx2(const int64_t *restrict values, size_t count, int64_t low, int64_t high,
                            uint8_t flip, uint8_t *restrict matches) {
    keep_range(values, count, low, high, flip, matches);
}
#endif

void column_keep_range(const int64_t *values, size_t count, int64_t low, int64_t high, uint8_t flip,
                       uint8_t *matches) {
#ifdef __x86_64__
    if (__builtin_cpu_supports("avx2")) {
        keep_range_avx2(values, count, low, high, flip, matches);
        return;
    }
#endif
    keep_range(values, count, low, high, flip, matches);
}

size_t column_count_matches(const uint8_t *matches, size_t count) {
    size_t all = 0, at = 0;
    while (count - at >= 8) {
        uint64_t sums = 0;  /* eight one-byte sums */
        size_t end = count - at < 8 * 255 ? count - at : 8 * 255;
        for (end = at + end / 8 * 8; at < end; at += 8) sums += load_u64(matches + at);
        uint64_t pairs = (sums & 0x00FF00FF00FF00FFu) + (sums >> 8 & 0x00FF00FF00FF00FFu);
        all += pairs * 0x0001000100010001u >> 48;
    }
    for (; at < count; at++) all += matches[at];
    return all;
}

uint8_t column_one_type(const uint8_t *types, size_t count) {
    uint8_t differ = 0;
    for (size_t i = 0; i < count; i++) differ |= types[i] ^ types[0];
    return differ || !count ? 0 : types[0];
}

bool column_filter_request(column_filter *x, vel_filter *f, column_request *r) {
    *x = (column_filter){.filter = f};
    if (!f) return true;
    filter_resolve(f);
    if (f->needs_python || f->nodes[0].first) return false;
    for (uint32_t i = 0; i < f->fused_count; i++)
        if (!column_request_add(r, atomic_get_relaxed(&f->fused[i].number), &x->positions[i]))
            return false;
    return true;
}

/* Evaluate condition i on one row. */
static bool test_row(const column_filter *x, uint32_t i, const cached_column *column, size_t row) {
    uint8_t buffer[9];
    const uint8_t *end = NULL, *value = cached_value(column, row, buffer, &end);
    return filter_try_fused(x->filter, i, value, end) == FILTER_YES;
}

vel_status column_filter_open(column_filter *x, const column_request *r) {
    uint64_t unknown = unknown_tags_met;
    for (uint32_t i = 0; x->filter && i < x->filter->fused_count; i++) {
        const column_codes *codes = &r->columns[x->positions[i]]->codes;
        uint32_t matching = 0;
        x->only[i] = -1;
        if (!(x->answers[i] = malloc(codes->count + 1u))) return VEL_E_NOMEM;
        for (uint32_t code = 0; code < codes->count; code++) {
            const uint8_t *end, *value = codes_value(codes, code, &end);
            x->answers[i][code] = filter_try_fused(x->filter, i, value, end) == FILTER_YES;
            if (x->answers[i][code]) x->only[i] = ++matching == 1 ? (int64_t)code : -1;
        }
    }
    return unknown == unknown_tags_met ? VEL_OK : VEL_NOT_FOUND;  /* a scan reports the error */
}

void column_filter_close(column_filter *x) {
    for (uint32_t i = 0; i < FILTER_FUSED_MAX; i++) free(x->answers[i]);
}

/* Clear the matches that fail condition i. */
static void test_rows(const column_filter *x, uint32_t i, const cached_column *column, size_t from,
                      size_t count, uint8_t *matches) {
    const filter_node *n = &x->filter->nodes[x->filter->fused[i].node];
    const uint8_t *types = column->types + from, *answers = x->answers[i];
    const int64_t *values = column->values + from, low = n->range.low, high = n->range.high;
    bool shortcut = n->shortcut == SHORTCUT_RANGE, negated = n->negated;
    uint8_t type = column_one_type(types, count);
    if (type == COLUMN_INT && shortcut) {
        column_keep_range(values, count, low, high, negated, matches);
        return;
    }
    if (type == COLUMN_OTHER && x->only[i] >= 0) {
        column_keep_range(values, count, x->only[i], x->only[i], 0, matches);
        return;
    }
    for (size_t at = 0; at < count; at++) {
        if (types[at] == COLUMN_INT && shortcut)
            matches[at] &= ((values[at] >= low) & (values[at] <= high)) != negated;
        else if (types[at] == COLUMN_OTHER)
            matches[at] &= answers[values[at]];
        else if (matches[at])
            matches[at] = test_row(x, i, column, from + at);
    }
}

size_t column_filter_next(const column_filter *x, const column_request *r, size_t from,
                          uint8_t *matches) {
    size_t count = r->rows - from < COLUMN_BLOCK ? r->rows - from : COLUMN_BLOCK;
    memset(matches, 1, count);
    for (uint32_t i = 0; x->filter && i < x->filter->fused_count; i++)
        test_rows(x, i, r->columns[x->positions[i]], from, count, matches);
    return count;
}
