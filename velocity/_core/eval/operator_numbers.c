/* operator_numbers.c: see operators.h. */
#include <math.h>

#include "eval/operators.h"
#include "value/decimal_text.h"

#define DOUBLE_EXACT ((int64_t)1 << 53)  /* ints up to this are doubles */
#define SHIFT_MAX ((TIME_MAX_US - TIME_MIN_US) / 1000)  /* milliseconds */

/* --- arithmetic ------------------------------------------------------------------------------- */

VEL_INLINE bool is_exact(int64_t n) { return n >= -DOUBLE_EXACT && n <= DOUBLE_EXACT; }

VEL_INLINE vel_cell of_ints(step_op op, int64_t a, int64_t b) {
    int64_t result;
    if (op == STEP_DIVIDE)
        return b && is_exact(a) && is_exact(b) ? cell_float((double)a / (double)b)
                                               : cell_declined();
    bool overflow = op == STEP_ADD        ? ckd_add(&result, a, b)
                    : op == STEP_SUBTRACT ? ckd_sub(&result, a, b)
                                          : ckd_mul(&result, a, b);
    return cell_make(overflow ? CELL_DECLINED : CELL_INT, result);
}

VEL_INLINE vel_cell of_numbers(step_op op, vel_cell left, vel_cell right) {
    if (left.type == CELL_INT && right.type == CELL_INT)
        return of_ints(op, left.as.integer, right.as.integer);
    double a = left.type == CELL_INT ? (double)left.as.integer : left.as.real;
    double b = right.type == CELL_INT ? (double)right.as.integer : right.as.real;
    if (op == STEP_ADD) return cell_float(0.0 + a + b);  /* a sum starts at 0, so is never -0.0 */
    if (op == STEP_SUBTRACT) return cell_float(a - b);
    if (op == STEP_MULTIPLY) return cell_float(a * b);
    return b != 0 ? cell_float(a / b) : cell_declined();
}

/* Like cell_instant, but a date or a naive time counts as if it were in UTC. */
VEL_INLINE bool read_time(vel_cell c, int64_t *utc) {
    if (!cell_is_naive(c)) return cell_instant(c, utc);
    return time_valid(*utc = naive_read(c.as.encoded), 0);
}

static vel_cell naive_time(vel_evaluator *x, int64_t us) {
    uint8_t *p = arena_take(x, value_sizes[TAG_NAIVE_TIME]);
    if (!p) return cell_declined();
    naive_write(p, TAG_NAIVE_TIME, us);
    return cell_read(p);
}

/* Add milliseconds to a time, which keeps its zone. */
static vel_cell shifted(vel_evaluator *x, vel_cell time, vel_cell amount, int64_t sign) {
    int64_t utc, ms;
    if (!read_time(time, &utc) || !cell_integer(amount, &ms) || ms < -SHIFT_MAX || ms > SHIFT_MAX)
        return cell_declined();
    bool naive = cell_is_naive(time);
    int64_t east = time.type == CELL_TIME || naive ? 0 : load_i64(time.as.encoded + 9);
    if (!time_valid(utc, east) || !time_valid(utc + sign * ms * 1000, east)) return cell_declined();
    utc += sign * ms * 1000;
    if (!east) return naive ? naive_time(x, utc) : cell_make(CELL_TIME, utc);
    uint8_t *p = arena_take(x, value_sizes[TAG_TIME_TZ]);
    if (!p) return cell_declined();
    *p = TAG_TIME_TZ;
    store_i64(p + 1, utc);
    store_i64(p + 9, east);
    return cell_read(p);
}

VEL_INLINE bool read_decimal(vel_cell c, vel_decimal *out) {
    if (c.type == CELL_FLOAT) return decimal_from_float(c.as.real, out);
    *out = cell_is_decimal(c) ? decimal_read(c.as.encoded) : (vel_decimal){c.as.integer, 0};
    return (c.type == CELL_INT || cell_is_decimal(c)) && decimal_valid(*out);
}

/* A chain of additions is rounded only once, and its initial 0 must not affect the scale. */
static bool add_decimals(vel_decimal a, vel_decimal b, bool chained, vel_decimal *out) {
    if (chained) return b.exponent <= 0 && decimal_add(a, b, out);
    if (decimal_add(a, b, out) && decimal_valid(*out)) return true;
    long_decimal sum = long_decimal_of(a);
    long_decimal_add(&sum, b);
    return long_decimal_round(sum, out);
}

/* In a chain, a float on the left may be a partial result, which should have been a decimal. */
static __attribute__((noinline)) vel_cell of_decimals(vel_evaluator *x, const program_step *s,
                                                      vel_cell left, vel_cell right) {
    vel_decimal a, b;
    bool chained = s->numbers[0];
    if ((chained && left.type == CELL_FLOAT) || !read_decimal(left, &a) || !read_decimal(right, &b))
        return cell_declined();
    if (s->op == STEP_SUBTRACT) b.coefficient = -b.coefficient;
    bool computed = s->op == STEP_MULTIPLY ? decimal_multiply(a, b, &a)
                    : s->op == STEP_DIVIDE ? long_decimal_divide(long_decimal_of(a), b, &a)
                                           : add_decimals(a, b, chained, &a);
    return computed ? cell_decimal(a, arena_take(x, DECIMAL_SIZE_MAX)) : cell_declined();
}

static vel_cell of_others(vel_evaluator *x, const program_step *s, vel_cell a, vel_cell b) {
    step_op op = s->op;
    int64_t from, to, span;
    if (a.type == CELL_DECLINED || b.type == CELL_DECLINED) return cell_declined();
    if (cell_is_nullish(a) || cell_is_nullish(b)) return cell_null();
    if (cell_is_decimal(a) || cell_is_decimal(b)) return of_decimals(x, s, a, b);
    if (op == STEP_ADD) return cell_is_number(a) ? shifted(x, b, a, 1) : shifted(x, a, b, 1);
    if (op != STEP_SUBTRACT) return cell_declined();
    if (!read_time(b, &from)) return shifted(x, a, b, -1);
    if (!read_time(a, &to) || cell_is_naive(a) != cell_is_naive(b) ||
        ckd_sub(&span, to, from))
        return cell_declined();
    return cell_make(CELL_INT, span / 1000 - (span % 1000 < 0));
}

/* The types are constants in each copy of this loop, so it does not test them. */
VEL_INLINE void all_numbers(step_op op, uint8_t a_type, uint8_t b_type, vel_vector a, vel_vector b,
                            vel_vector out, size_t rows) {
    for (size_t i = 0; i < rows; i++)
        vector_set(out, i, of_numbers(op, (vel_cell){a_type, a.values[i]},
                                      (vel_cell){b_type, b.values[i]}));
}

VEL_INLINE void arithmetic(vel_evaluator *x, const program_step *s, step_op op, vel_vector out) {
    vel_vector a = evaluator_argument(x, s, 0), b = evaluator_argument(x, s, 1);
    size_t rows = x->rows;
    uint8_t a_type = vector_type(a, rows), b_type = vector_type(b, rows);
    if (a_type == CELL_INT && b_type == CELL_INT)
        all_numbers(op, CELL_INT, CELL_INT, a, b, out, rows);
    else if (a_type == CELL_INT && b_type == CELL_FLOAT)
        all_numbers(op, CELL_INT, CELL_FLOAT, a, b, out, rows);
    else if (a_type == CELL_FLOAT && b_type == CELL_INT)
        all_numbers(op, CELL_FLOAT, CELL_INT, a, b, out, rows);
    else if (a_type == CELL_FLOAT && b_type == CELL_FLOAT)
        all_numbers(op, CELL_FLOAT, CELL_FLOAT, a, b, out, rows);
    else
        for (size_t i = 0; i < rows; i++) {
            vel_cell left = vector_get(a, i), right = vector_get(b, i);
            vector_set(out, i, cell_is_number(left) && cell_is_number(right)
                                   ? of_numbers(op, left, right) : of_others(x, s, left, right));
        }
}

void operator_arithmetic(vel_evaluator *x, const program_step *s, vel_vector out) {
    if (s->op == STEP_ADD) arithmetic(x, s, STEP_ADD, out);
    else if (s->op == STEP_SUBTRACT) arithmetic(x, s, STEP_SUBTRACT, out);
    else if (s->op == STEP_MULTIPLY) arithmetic(x, s, STEP_MULTIPLY, out);
    else arithmetic(x, s, STEP_DIVIDE, out);
}

static __attribute__((noinline)) vel_cell round_other(vel_evaluator *x, step_op op, vel_cell c) {
    vel_decimal d;
    int64_t whole;
    if (!read_decimal(c, &d) || !decimal_truncate(d, &whole)) return cell_declined();
    vel_decimal result = {whole, 0};
    int direction = op == STEP_FLOOR ? -1 : 1;
    if (decimal_order(d, result) == direction) result.coefficient += direction;
    return cell_decimal(result, arena_take(x, DECIMAL_SIZE_MAX));
}

void operator_round(vel_evaluator *x, const program_step *s, vel_vector out) {
    vel_vector a = evaluator_argument(x, s, 0);
    for (size_t i = 0, rows = x->rows; i < rows; i++) {
        vel_cell c = vector_get(a, i);
        if (c.type == CELL_FLOAT)  /* adding 0.0 turns -0.0 into 0.0 */
            c.as.real = (s->op == STEP_FLOOR ? floor(c.as.real) : ceil(c.as.real)) + 0.0;
        else if (c.type != CELL_INT)
            c = cell_is_nullish(c) ? cell_null() : round_other(x, s->op, c);
        vector_set(out, i, c);
    }
}

/* --- comparisons ------------------------------------------------------------------------------ */

/* As in all_numbers, the types are constants. */
VEL_INLINE void compare_all(const vel_names *names, uint8_t a_type, uint8_t b_type, vel_vector a,
                            vel_vector b, unsigned accepted, vel_vector out, size_t rows) {
    memset(out.types, CELL_BOOL, rows);
    for (size_t i = 0; i < rows; i++) {
        int order = cell_order(names, (vel_cell){a_type, a.values[i]},
                               (vel_cell){b_type, b.values[i]});
        out.values[i].integer = accepted >> (order + 1) & 1;
    }
}

/* Whether a step is a constant number that a double other than NaN represents. *out gets it. */
static bool is_real_constant(const program_step *s, double *out) {
    if (s->op != STEP_CONSTANT || !s->size) return false;
    vel_cell c = cell_read(s->data);
    *out = c.type == CELL_INT ? (double)c.as.integer : c.as.real;
    return c.type == CELL_INT ? is_exact(c.as.integer) : c.type == CELL_FLOAT && !isnan(*out);
}

/* NaN is neither greater nor equal, so it counts as less, which is its order. */
static void compare_with_real(vel_vector a, double limit, unsigned accepted, vel_vector out,
                              size_t rows) {
    memset(out.types, CELL_BOOL, rows);
    for (size_t i = 0; i < rows; i++) {
        double real = a.values[i].real;
        out.values[i].integer = accepted >> ((real > limit) + (real >= limit)) & 1;
    }
}

static int short_strings_order(const uint8_t *a, const uint8_t *b) {
    size_t size = (*a < *b ? *a : *b) - (size_t)TAG_SHORT;
    for (size_t i = 1; i <= size; i++)
        if (a[i] != b[i]) return a[i] < b[i] ? -1 : 1;
    return (*a > *b) - (*a < *b);
}

void operator_compare(vel_evaluator *x, const program_step *s, vel_vector out) {
    const vel_names *names = x->program->names;
    vel_vector a = evaluator_argument(x, s, 0), b = evaluator_argument(x, s, 1);
    size_t rows = x->rows;
    unsigned accepted = (unsigned)s->numbers[0];
    uint8_t a_type = vector_type(a, rows), b_type = vector_type(b, rows);
    double limit;
    if (a_type == CELL_FLOAT && is_real_constant(&x->program->steps[step_argument(s, 1)], &limit))
        compare_with_real(a, limit, accepted, out, rows);
    else if (a_type == b_type && (a_type == CELL_INT || a_type == CELL_TIME))
        compare_all(names, CELL_INT, CELL_INT, a, b, accepted, out, rows);
    else if (a_type == CELL_FLOAT && b_type == CELL_FLOAT)
        compare_all(names, CELL_FLOAT, CELL_FLOAT, a, b, accepted, out, rows);
    else
        for (size_t i = 0; i < rows; i++) {
            vel_cell left = vector_get(a, i), right = vector_get(b, i);
            if (left.type == CELL_DECLINED || right.type == CELL_DECLINED) {
                vector_set(out, i, cell_declined());
                continue;
            }
            int order = cell_is_short_string(left) && cell_is_short_string(right)
                            ? short_strings_order(left.as.encoded, right.as.encoded)
                            : cell_order(names, left, right);
            vector_set(out, i, cell_make(CELL_BOOL, accepted >> (order + 1) & 1));
        }
}
