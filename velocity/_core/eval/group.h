/* group.h: the hash table and the accumulators of $group, which are fed vectors of cells.
 *
 * Rows with equal keys are in the same group. An int and a float can be equal, and times are equal
 * if they are the same instant. A group keeps the key of its first row. The key is null, one value,
 * or the fields of an object. Only in an object does a missing value differ from null.
 *
 * Threads: one at a time.
 */
#ifndef VEL_GROUP_H
#define VEL_GROUP_H

#include "eval/accumulator.h"
#include "eval/key_table.h"

#define GROUP_INPUTS_MAX 256u  /* parts of the key and fields together */

/* The accumulator of one field of one group. Offsets refer to vel_group.bytes. */
typedef union {
    vel_total total;
    uint64_t count;
    struct { vel_cell value; size_t at, reserved; } kept;   /* CELL_ENCODED: the value is at `at` */
    struct { size_t first, last; uint64_t count; } items;   /* each: next offset, value */
} group_state;

typedef struct { int64_t bits; uint32_t group; uint8_t type; } group_memo;  /* group + 1 */

typedef struct {
    const vel_names *names;     /* borrowed */
    uint32_t key_count, field_count;
    bool compound;              /* the key is an object; else it has at most one part */
    uint8_t ops[GROUP_INPUTS_MAX];  /* the group_op of each field */
    key_table keys;             /* numbers the groups, in the order of their first rows */
    key_table sets;             /* the members of all sets, each with its group and field */
    size_t *ids;                /* [capacity] offsets of the groups' keys; owned */
    group_state *states;        /* [capacity][field_count], owned */
    uint32_t capacity;
    group_memo *memos;          /* a direct-mapped cache from cells to groups, or NULL; owned */
    vel_buffer bytes, scratch;
    uint8_t decimal[DECIMAL_SIZE_MAX];  /* of group_result */
} vel_group;

/* Returns VEL_OK or VEL_E_INVALID. Call group_clear in both cases. */
vel_status group_open(vel_group *g, const vel_names *names, uint32_t key_count, bool compound,
                      const uint8_t *ops, size_t field_count);
/* Remove all groups and free their memory. */
void group_clear(vel_group *g);

/* Add rows. `inputs` has a vector for each part of the key, and then for each field that is not
 * GROUP_COUNT. `stable`: until group_clear, the same address always has the same value. Requires:
 * no cell is declined. Returns VEL_OK, VEL_E_NOMEM, VEL_E_STOPPED, VEL_E_TOO_LARGE, or
 * VEL_E_CORRUPT for a malformed or too deep value. After a failure the groups are invalid. */
vel_status group_add(vel_group *g, const vel_vector *inputs, size_t rows, bool stable);
/* The number of vectors that group_add takes. */
uint32_t group_input_count(const vel_group *g);

/* Set parts[key_count] to the key of a group. The cells are valid until the next group_add. */
void group_key(const vel_group *g, uint32_t group, vel_cell *parts);
/* The result of a field, which is valid until the next call. Returns VEL_OK, VEL_E_NOMEM,
 * VEL_E_TOO_LARGE, or VEL_MISMATCH if it is declined. */
vel_status group_result(vel_group *g, uint32_t group, uint32_t field, vel_cell *out);

#endif
