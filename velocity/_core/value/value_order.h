/* value_order.h: compares encoded values. The total order is:
 *
 *   null < numbers < strings < objects < arrays < bytes < bools < times < dates and naive times
 *
 * All numbers are compared exactly, and NaN comes before all other numbers. Strings and bytes
 * are compared by their bytes; for strings this is the order of characters. Arrays are compared
 * element by element, and a shorter one comes first. Objects are compared field by field, first the
 * name, then the value; the fields are taken in the order of their names' bytes, and an object with
 * fewer fields comes first. Times are compared by instant, and a date is its naive midnight.
 * Values are equal here exactly when value_equal is true.
 *
 * Thread-safe: it only reads the memory it is given.
 */
#ifndef VEL_VALUE_ORDER_H
#define VEL_VALUE_ORDER_H

#include "value/names.h"
#include "value/value_parts.h"

/* The types, in sort order. Comparison operators match only values of the same class. */
typedef enum { CLASS_NULL, CLASS_NUMBER, CLASS_STRING, CLASS_OBJECT, CLASS_LIST, CLASS_BYTES,
               CLASS_BOOL, CLASS_TIME, CLASS_NAIVE } value_class;

VEL_INLINE value_class value_class_of(value_kind kind) {
    static const uint8_t classes[] = {
        [KIND_NULL] = CLASS_NULL, [KIND_BOOL] = CLASS_BOOL, [KIND_INT] = CLASS_NUMBER,
        [KIND_FLOAT] = CLASS_NUMBER, [KIND_TIME] = CLASS_TIME, [KIND_BYTES] = CLASS_BYTES,
        [KIND_STRING] = CLASS_STRING, [KIND_LIST] = CLASS_LIST, [KIND_OBJECT] = CLASS_OBJECT,
        [KIND_DECIMAL] = CLASS_NUMBER, [KIND_DATE] = CLASS_NAIVE, [KIND_NAIVE_TIME] = CLASS_NAIVE,
    };
    return (value_class)classes[kind];
}

/* Returns less than 0, 0 or more than 0. Both values come from bodies with these names. Malformed
 * values are safe to compare, but their order is unspecified. */
int value_order(const vel_names *names, const uint8_t *a, const uint8_t *a_end, const uint8_t *b,
                const uint8_t *b_end);

#endif
