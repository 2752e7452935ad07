/* group.h: groups documents by a key and computes counts, sums, averages and extremes of each
 * group. It works on encoded bodies, without Python.
 *
 * This is MongoDB's $group for the common cases. The key is a constant null, the value at one path,
 * or an object of the values at several paths. An accumulator takes the value at a path or a
 * constant number. If a path crosses a list, only general expressions give the right result:
 * group_add returns VEL_MISMATCH, and the caller evaluates expressions.
 *
 * Documents with equal keys are in the same group. An int and a float can be equal, and times are
 * equal if they are the same instant. The _id of a group is the key of its first document. Ints are
 * added exactly, in 128 bits. Floats are added in two doubles (Knuth's TwoSum), so that the order
 * of the documents has almost no effect.
 *
 * Threads: one at a time.
 */
#ifndef VEL_GROUP_H
#define VEL_GROUP_H

#include "value/names.h"
#include "value/path.h"
#include "value/value.h"

#define GROUP_PATHS_MAX 64u
#define GROUP_FIELDS_MAX 64u
#define GROUP_DIRECT_MAX 256u   /* name numbers below this are found in one pass */
#define GROUP_MISSING 0x20      /* a missing part of a compound key; no value has this tag */

typedef enum { GROUP_COUNT, GROUP_SUM, GROUP_AVERAGE, GROUP_MIN, GROUP_MAX } group_op;

typedef struct { const uint8_t *at, *end; } group_value;   /* at NULL: it is missing */

typedef struct {
    group_op op;
    uint32_t path;              /* index + 1 in paths; 0: the constant */
    uint8_t constant[9];        /* an encoded number */
    uint8_t constant_size;      /* bytes */
} group_field;

/* The accumulator of one field of one group: SUM and AVERAGE use `total`, MIN and MAX `best`, and
 * COUNT `count`. */
typedef union {
    struct {
        __int128 ints;          /* sum of the ints */
        double high, error;     /* sum of the finite floats */
        double special;         /* sum of the infinities and NaNs */
        uint64_t count, floats; /* how many numbers, and how many of them are floats */
    } total;
    struct { size_t at; uint32_t size, reserved; } best;  /* in `bytes`; size 0: none yet */
    uint64_t count;
} group_state;

typedef struct {
    uint64_t hash;
    size_t key, id;             /* offsets in `bytes` of the normalized and the original key */
    uint32_t key_size, id_size;
} group_entry;

typedef struct {
    const vel_names *names;     /* the collection's; borrowed */
    vel_path *paths;            /* [path_count], owned */
    group_field *fields;        /* [field_count], owned */
    uint32_t path_count, field_count;
    uint32_t key_count;         /* the first key_count paths belong to the key */
    bool compound;              /* the key is an object of these paths; else there is at most one */
    uint32_t names_seen;        /* the name count when the paths were resolved */
    uint32_t direct_count;      /* paths in `direct` */
    uint8_t direct[GROUP_DIRECT_MAX];  /* indexed by name number: path index + 1 */
    group_value found[GROUP_PATHS_MAX];  /* of the current document */
    vel_buffer key;             /* of the current document */
    vel_buffer bytes;           /* keys, ids, best values */
    group_entry *groups;        /* [group_count], owned, in the order of their first documents */
    group_state *states;        /* [group_count][field_count], owned */
    uint32_t *slots;            /* index + 1 in groups, 0: empty; owned */
    uint32_t group_count, group_capacity, slot_mask;
} vel_group;

/* Initialize *g. The arrays of paths and fields are zeroed; the caller fills them. Returns VEL_OK
 * or VEL_E_NOMEM. Call group_close in both cases. */
vel_status group_open(vel_group *g, const vel_names *names, uint32_t path_count,
                      uint32_t key_count, bool compound, uint32_t field_count);
void group_close(vel_group *g);

/* Add a document. Returns VEL_OK, VEL_MISMATCH (a path crosses a list), VEL_E_NOMEM,
 * VEL_E_TOO_LARGE (too many groups, or keys over 4 GiB) or VEL_E_CORRUPT. */
vel_status group_add(vel_group *g, const uint8_t *body, size_t size);

/* group_add in two steps, for a document whose values are in g->found. group_find finds or creates
 * its group, and group_accumulate adds the document. Both return as group_add does, but never
 * VEL_MISMATCH. */
vel_status group_find(vel_group *g, uint32_t *group);
vel_status group_accumulate(vel_group *g, uint32_t group);

VEL_INLINE group_state *group_states(const vel_group *g, uint32_t group) {
    return g->states + (size_t)group * g->field_count;
}

typedef enum { RESULT_NULL, RESULT_INT, RESULT_FLOAT, RESULT_VALUE } group_result_kind;
typedef struct {
    group_result_kind kind;
    int64_t integer;
    double real;
    group_value value;          /* into g->bytes */
} group_result;
/* The result of a field of a group. */
void group_result_read(const vel_group *g, uint32_t group, uint32_t field, group_result *out);

#endif
