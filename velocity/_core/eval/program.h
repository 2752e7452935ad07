/* program.h: the programs of the expression evaluator. language/native compiles them from
 * expressions and stages, and evaluator.h runs them.
 *
 * A program is a list of steps without jumps. Step i writes register i, and reads only the
 * registers of earlier steps. Its code exists only in memory:
 *
 *   program := step*                                 (the last one, and no other, is STEP_OUTPUT)
 *   step    := u8 op, u16 count, u32 size, i64 numbers[3], u16 arguments[count], data[size]
 *
 * Threads: an open program is immutable except for the numbers of its names, which
 * program_resolve sets atomically. Any number of threads may use it.
 */
#ifndef VEL_PROGRAM_H
#define VEL_PROGRAM_H

#include "eval/cell.h"

#define PROGRAM_STEPS_MAX 1024u
#define PROGRAM_SIZE_MAX (16u << 20)  /* bytes of code */
#define PROGRAM_DIRECT 256u           /* name numbers below this are loaded in one pass */
#define PROGRAM_NONE UINT16_MAX       /* no step */

/* a, b and c are the arguments, and n0 to n2 the numbers. */
typedef enum {
    /* Sources, which are filled before the first step runs. */
    STEP_LOAD,         /* the document's value at the path in `data`; n0 as for STEP_FIELD */
    STEP_ID,           /* the document's id */
    STEP_SOURCE,       /* the document's position in the batch */
    /* Operators. */
    STEP_CONSTANT,     /* the value in `data`, with inline names; missing without data */
    STEP_DECLINE,
    STEP_FIELD,        /* the value of a at the path in `data`. At a list on the way it maps over
                        * the objects, or declines if n0 is set */
    /* n0 is set if the operator that such a step belongs to does not have exactly two operands */
    STEP_ADD, STEP_SUBTRACT, STEP_MULTIPLY, STEP_DIVIDE,
    STEP_FLOOR, STEP_CEIL,
    STEP_COMPARE,      /* n0 has a bit for each accepted order of a and b: less, equal, greater */
    STEP_CHOOSE,       /* b if a is true, else c */
    STEP_IF_NULL,
    STEP_SIZE, STEP_IN, STEP_ELEMENT,
    STEP_LIST,
    STEP_OBJECT,       /* `data` has an inline name for each argument, as in a body */
    STEP_REDUCE,       /* the group_op n0 (sum, average, minimum or maximum) of the list a */
    /* These three accept dates and naive times if `data` has a byte: whether a date stays one */
    STEP_DATE_PART,    /* the date_part n0, at n1 microseconds east of UTC */
    STEP_TRUNCATE,     /* round a time down to n1 plus a multiple of n0 microseconds */
    STEP_TRUNCATE_MONTHS,  /* likewise to n0 months since the year 2000, n1 as for date parts */
    STEP_MATCH,        /* whether the document {v: a} matches filter n0 */
    STEP_LOOKUP,       /* the list of the documents of join n0 that match a */
    /* Stages. They decline the batch if an argument of any row is declined. */
    STEP_REQUIRE,
    STEP_KEEP,         /* drop the rows in which a is not true */
    STEP_UNWIND,       /* a row for each element of a; n0: also for null and an empty list */
    STEP_POSITION,     /* follows each STEP_UNWIND: the element's index, or null */
    STEP_OUTPUT,
    /* The operators of dotted paths in $project and $set. */
    STEP_SELECT,       /* the part of a that the tree in `data` selects; n0 is a select_mode */
    STEP_PUT,          /* a with b at the path in `data`, as $set makes it */
    STEP_OPS
} step_op;

/* A tree is an object with inline names. Its leaves, which are not objects, name whole values. */
typedef enum {
    SELECT_LEAVES, SELECT_OTHERS,
    SELECT_LEAVES_OF_OBJECTS   /* declines at a list on the way */
} select_mode;

typedef enum {
    DATE_YEAR, DATE_MONTH, DATE_DAY_OF_MONTH, DATE_DAY_OF_WEEK, DATE_DAY_OF_YEAR, DATE_WEEK,
    DATE_ISO_WEEK_YEAR, DATE_ISO_WEEK, DATE_ISO_DAY_OF_WEEK, DATE_HOUR, DATE_MINUTE, DATE_SECOND,
    DATE_MILLISECOND
} date_part;

typedef struct {
    uint8_t op;                 /* step_op */
    uint16_t count;             /* of the arguments */
    uint16_t last_use;          /* the last step that reads its register; 0: none */
    uint16_t sibling;           /* STEP_LOAD: the next whose path begins with the same name */
    uint32_t size;              /* bytes of data */
    int64_t numbers[3];
    const uint8_t *arguments, *data;  /* into the code */
    vel_path path;              /* STEP_LOAD, STEP_FIELD, STEP_PUT */
} program_step;

typedef struct vel_program {
    const vel_names *names;     /* of the documents; borrowed */
    vel_buffer code;
    program_step *steps;        /* [count], owned */
    uint32_t count, load_count;
    uint32_t names_seen;        /* the name count when the paths were resolved; atomic */
    uint16_t direct[PROGRAM_DIRECT];  /* by name number: its first STEP_LOAD + 1; atomic */
} vel_program;

/* Validate and copy a program, which may refer to that many filters and joins. Safe on any bytes.
 * Returns VEL_OK, VEL_E_NOMEM or VEL_E_INVALID. Call program_close in each case. */
vel_status program_open(vel_program *p, const vel_names *names, const uint8_t *code, size_t size,
                        uint32_t filter_count, uint32_t join_count);
void program_close(vel_program *p);  /* a zeroed program may be closed, too */

/* program_resolve looks up the names in the paths if the dictionary has grown. Call it after
 * finding documents and before loading them. program_resolve_new is its slow path. */
void program_resolve_new(vel_program *p);
VEL_INLINE void program_resolve(vel_program *p) {
    if (vel_unlikely(atomic_get_acquire(&p->names_seen) != names_added(p->names)))
        program_resolve_new(p);
}

VEL_INLINE bool step_is_stage(const program_step *s) {
    return s->op >= STEP_REQUIRE && s->op <= STEP_OUTPUT;
}
VEL_INLINE uint16_t step_argument(const program_step *s, uint32_t i) {
    return load_u16(s->arguments + 2 * (size_t)i);
}
VEL_INLINE const program_step *program_output(const vel_program *p) {
    return &p->steps[p->count - 1];
}

#endif
