/* evaluator.h: runs a program (program.h) on a batch of documents, one step for all rows at a time.
 *
 * Each step has a register with a cell for each row. Both branches of a condition are evaluated, so
 * a step never fails. Where Python would raise an error, and in rare cases such as an overflow, the
 * result is CELL_DECLINED, which spreads to the steps that depend on it. If it reaches a stage, the
 * batch is declined, and the caller leaves the document to Python.
 *
 * Cells point into the documents, the program, the joins, and an arena that each batch reuses.
 *
 * Threads: one at a time.
 */
#ifndef VEL_EVALUATOR_H
#define VEL_EVALUATOR_H

#include "eval/filter.h"
#include "eval/join.h"
#include "eval/program.h"

#define EVALUATOR_SPARE 2u  /* registers after those of the steps, for moving rows */

/* The caller provides the memory, and frees `scratch`. */
typedef struct {
    vel_program *program;
    const vel_filter *const *filters;  /* of STEP_MATCH */
    const vel_join *joins;             /* of STEP_LOOKUP */
    uint8_t *types;                    /* [steps + EVALUATOR_SPARE][capacity] */
    cell_value *values;                /* likewise */
    uint32_t capacity, rows;
    uint8_t *arena;
    size_t arena_size, arena_used;
    bool arena_full, rows_full;        /* the batch needs more of either */
    vel_buffer scratch[2];
} vel_evaluator;

VEL_INLINE vel_vector evaluator_register(const vel_evaluator *x, uint32_t step) {
    size_t at = (size_t)step * x->capacity;
    return (vel_vector){x->types + at, x->values + at};
}
VEL_INLINE vel_vector evaluator_argument(const vel_evaluator *x, const program_step *s,
                                         uint32_t i) {
    return evaluator_register(x, step_argument(s, i));
}

/* Start a batch whose sources the caller fills. Requires: 1 <= rows <= capacity. */
VEL_INLINE void evaluator_begin(vel_evaluator *x, size_t rows) {
    x->rows = (uint32_t)rows;
    x->arena_used = 0;
    x->arena_full = x->rows_full = false;
}
/* Start a batch of records, which must remain valid while its cells are used. */
void evaluator_load(vel_evaluator *x, const uint8_t *const *records, size_t count);
/* Run the steps. The arguments of STEP_OUTPUT then have x->rows rows, possibly none. Returns
 * VEL_OK, VEL_MISMATCH if the batch is declined or does not fit, or VEL_E_STOPPED (limits.h). */
vel_status evaluator_run(vel_evaluator *x);

/* Whether the first output of a program is true for one body, or FILTER_MAYBE if it is declined.
 * Allocates nothing. Requires: the program has an output, and no filters or joins. */
filter_result evaluator_test(vel_program *p, const uint8_t *body, size_t size);

#endif
