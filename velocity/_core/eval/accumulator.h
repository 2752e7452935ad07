/* accumulator.h: the accumulators of $group, and the sums behind $sum and $avg.
 *
 * Ints and decimals are added exactly. Floats are added in two doubles (Knuth's TwoSum), so that
 * the order of the values has almost no effect. totals.py has the same algorithm.
 * A sum of decimals is declined if it includes a float or overflows.
 *
 * Thread-safe: no state.
 */
#ifndef VEL_ACCUMULATOR_H
#define VEL_ACCUMULATOR_H

#include <math.h>

#include "eval/cell.h"

typedef enum {
    GROUP_COUNT, GROUP_SUM, GROUP_AVERAGE, GROUP_MIN, GROUP_MAX, GROUP_FIRST, GROUP_LAST,
    GROUP_PUSH, GROUP_ADD_TO_SET, GROUP_OPS
} group_op;

/* A zeroed total is empty. */
typedef struct {
    __int128 ints;          /* sum of the ints */
    union {
        struct {
            double high, error;  /* sum of the finite floats */
            double special;      /* sum of the infinities and NaNs */
        };
        long_decimal decimals;   /* their sum, unless there are floats */
    };
    uint64_t count;         /* of all numbers */
    bool has_floats, has_decimals;
} vel_total;

VEL_INLINE void total_add_finite(vel_total *t, double v) {
    double sum = t->high + v, shadow = sum - t->high;
    t->error += (t->high - (sum - shadow)) + (v - shadow);
    t->high = sum;
}

static __attribute__((noinline, unused)) void total_add_decimal(vel_total *t, const uint8_t *p) {
    if (!t->has_floats) long_decimal_add(&t->decimals, decimal_read(p));
    t->has_decimals = true;
    t->count++;
}

/* Add a number. Other values are ignored. */
VEL_INLINE void total_add(vel_total *t, vel_cell c) {
    if (c.type == CELL_INT) {
        t->ints += c.as.integer;
        t->count++;
    } else if (c.type == CELL_FLOAT) {
        t->count++;
        t->has_floats = true;
        if (vel_likely(isfinite(c.as.real))) total_add_finite(t, c.as.real);
        else t->special += c.as.real;
    } else if (vel_unlikely(cell_is_decimal(c))) {
        total_add_decimal(t, c.as.encoded);
    }
}

static inline double total_as_float(vel_total t) {
    if (t.special != 0.0) return t.special;  /* also when it is NaN */
    double ints = (double)t.ints;
    total_add_finite(&t, ints);
    total_add_finite(&t, (double)(t.ints - (__int128)ints));
    return isfinite(t.high) ? t.high + t.error : t.high;
}

/* The result of GROUP_SUM or GROUP_AVERAGE. `buffer` is for cell_decimal, if t->has_decimals. */
static inline vel_cell total_result(const vel_total *t, group_op op, uint8_t *buffer) {
    if (vel_unlikely(t->has_decimals)) {
        long_decimal sum = t->decimals;
        vel_decimal divisor = {op == GROUP_AVERAGE ? t->count : 1, 0}, d;
        if (t->has_floats) return cell_declined();
        long_decimal_add(&sum, (vel_decimal){t->ints, 0});
        return long_decimal_divide(sum, divisor, &d) ? cell_decimal(d, buffer) : cell_declined();
    }
    if (op == GROUP_AVERAGE)
        return t->count ? cell_float(total_as_float(*t) / (double)t->count) : cell_null();
    bool is_int = !t->has_floats && (int64_t)t->ints == t->ints;
    return is_int ? cell_make(CELL_INT, (int64_t)t->ints) : cell_float(total_as_float(*t));
}

/* Whether a value replaces the best so far of GROUP_MIN or GROUP_MAX, which is missing at first. */
VEL_INLINE bool extreme_is_better(const vel_names *names, group_op op, vel_cell c, vel_cell best) {
    if (cell_is_nullish(c)) return false;
    return best.type == CELL_MISSING || cell_order(names, c, best) == (op == GROUP_MIN ? -1 : 1);
}

#endif
