/* accumulator.h: the accumulators of $group, and the sums behind $sum and $avg.
 *
 * Ints and decimals are added exactly, in 128 bits. Floats are added in two doubles (Knuth's
 * TwoSum), so that the order of the values has almost no effect. totals.py has the same algorithm.
 * A sum of decimals is declined if it includes a float or must be rounded.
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
        struct { double high, error; };  /* sum of the finite floats */
        __int128 coefficient;            /* of the sum of the decimals */
    };
    double special;         /* sum of the infinities and NaNs */
    uint64_t count, floats; /* how many numbers, and how many of them are floats */
    int exponent;           /* of the sum of the decimals */
    bool has_decimals, overflowed;
} vel_total;

VEL_INLINE void total_add_finite(vel_total *t, double v) {
    double sum = t->high + v, shadow = sum - t->high;
    t->error += (t->high - (sum - shadow)) + (v - shadow);
    t->high = sum;
}

static __attribute__((noinline, unused)) void total_add_decimal(vel_total *t, const uint8_t *p) {
    vel_decimal sum = {t->coefficient, t->exponent};
    t->overflowed |= !decimal_add(sum, decimal_read(p), &sum);
    t->coefficient = sum.coefficient;
    t->exponent = sum.exponent;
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
        t->floats++;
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
        vel_decimal sum = {t->coefficient, t->exponent};
        if (t->floats || t->overflowed || !decimal_add(sum, (vel_decimal){t->ints, 0}, &sum))
            return cell_declined();
        return cell_decimal(op == GROUP_AVERAGE ? decimal_mean(sum, t->count) : sum, buffer);
    }
    if (op == GROUP_AVERAGE)
        return t->count ? cell_float(total_as_float(*t) / (double)t->count) : cell_null();
    bool is_int = !t->floats && (int64_t)t->ints == t->ints;
    return is_int ? cell_make(CELL_INT, (int64_t)t->ints) : cell_float(total_as_float(*t));
}

/* Whether a value replaces the best so far of GROUP_MIN or GROUP_MAX, which is missing at first. */
VEL_INLINE bool extreme_is_better(const vel_names *names, group_op op, vel_cell c, vel_cell best) {
    if (cell_is_nullish(c)) return false;
    return best.type == CELL_MISSING || cell_order(names, c, best) == (op == GROUP_MIN ? -1 : 1);
}

#endif
