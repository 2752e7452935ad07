/* operator_dates.c: see operators.h. Days are counted from 0001-01-01, which is a Monday. */
#include "eval/operators.h"

#define HOUR_US ((int64_t)3600 * 1000000)
#define MONTH_2000 (2000 * 12)      /* the origin of the bins of months */
#define MARGIN_US (8 * DAY_US)      /* times this near the ends of the calendar are declined */

typedef struct { int64_t year, month, day, day_of_year; } calendar_date;  /* the last from 0 */

VEL_INLINE bool is_inside(int64_t us) {
    return us >= TIME_MIN_US + MARGIN_US && us <= TIME_MAX_US - MARGIN_US;
}

VEL_INLINE int64_t floor_mod(int64_t n, int64_t divisor) {
    int64_t rest = n % divisor;
    return rest < 0 ? rest + divisor : rest;
}

static int64_t days_before_year(int64_t year) {
    year--;
    return year * 365 + year / 4 - year / 100 + year / 400;
}

/* The days of a year before a month, which is counted from 0. */
static int64_t days_before_month(int64_t year, int64_t month) {
    static const int16_t days[] = {0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334, 365};
    bool leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
    return days[month] + (leap && month > 1);
}

static calendar_date date_of(int64_t days) {
    calendar_date d = {.year = days * 400 / 146097 + 1};  /* too small by at most one */
    d.year += days >= days_before_year(d.year + 1);
    d.day_of_year = days - days_before_year(d.year);
    int64_t month = d.day_of_year / 32;                   /* likewise */
    month += d.day_of_year >= days_before_month(d.year, month + 1);
    d.month = month + 1;
    d.day = d.day_of_year - days_before_month(d.year, month) + 1;
    return d;
}

static int64_t part_of(date_part part, int64_t local) {
    int64_t days = (local - TIME_MIN_US) / DAY_US, clock = (local - TIME_MIN_US) % DAY_US;
    int64_t since_monday = days % 7, since_sunday = (days + 1) % 7;
    int64_t thursday = days - since_monday + 3;  /* decides the year of an ISO week */
    switch (part) {
    case DATE_YEAR: return date_of(days).year;
    case DATE_MONTH: return date_of(days).month;
    case DATE_DAY_OF_MONTH: return date_of(days).day;
    case DATE_DAY_OF_WEEK: return since_sunday + 1;
    case DATE_DAY_OF_YEAR: return date_of(days).day_of_year + 1;
    case DATE_WEEK: return (date_of(days).day_of_year + 7 - since_sunday) / 7;
    case DATE_ISO_WEEK_YEAR: return date_of(thursday).year;
    case DATE_ISO_WEEK: return date_of(thursday).day_of_year / 7 + 1;
    case DATE_ISO_DAY_OF_WEEK: return since_monday + 1;
    case DATE_HOUR: return clock / HOUR_US;
    case DATE_MINUTE: return clock / 60000000 % 60;
    case DATE_SECOND: return clock / 1000000 % 60;
    default: return clock / 1000 % 1000;
    }
}

static int64_t truncated_to_months(int64_t utc, int64_t size, int64_t east) {
    calendar_date d = date_of((utc + east - TIME_MIN_US) / DAY_US);
    int64_t months = d.year * 12 + d.month - 1;
    months -= floor_mod(months - MONTH_2000, size);
    if (months < 12) return TIME_MIN_US;
    int64_t days = days_before_year(months / 12) + days_before_month(months / 12, months % 12);
    return TIME_MIN_US + days * DAY_US - east;
}

VEL_INLINE vel_cell of_time(step_op op, int64_t first, int64_t second, int64_t utc) {
    if (op == STEP_DATE_PART) return cell_make(CELL_INT, part_of((date_part)first, utc + second));
    if (op == STEP_TRUNCATE_MONTHS) utc = truncated_to_months(utc, first, second);
    else if (first == DAY_US) utc -= floor_mod(utc - second, DAY_US);  /* needs no division */
    else utc -= floor_mod(utc - second, first);
    return cell_make(is_inside(utc) ? CELL_TIME : CELL_DECLINED, utc);
}

static __attribute__((noinline)) vel_cell of_naive(vel_evaluator *x, const program_step *s,
                                                   const uint8_t *value) {
    int64_t us = naive_read(value);
    if (!s->size || !is_inside(us)) return cell_declined();
    vel_cell c = of_time(s->op, s->numbers[0], s->numbers[1], us);
    if (c.type != CELL_TIME) return c;
    uint8_t tag = *s->data ? *value : TAG_NAIVE_TIME, *p = arena_take(x, value_sizes[tag]);
    if (!p) return cell_declined();
    naive_write(p, tag, c.as.integer);
    return cell_read(p);
}

void operator_date(vel_evaluator *x, const program_step *s, vel_vector out) {
    vel_vector a = evaluator_argument(x, s, 0);
    step_op op = s->op;
    int64_t first = s->numbers[0], second = s->numbers[1], utc;
    for (size_t i = 0, rows = x->rows; i < rows; i++) {
        vel_cell c = vector_get(a, i);
        if (cell_instant(c, &utc) && is_inside(utc)) c = of_time(op, first, second, utc);
        else if (cell_is_naive(c)) c = of_naive(x, s, c.as.encoded);
        else c = cell_is_nullish(c) ? cell_null() : cell_declined();
        vector_set(out, i, c);
    }
}
