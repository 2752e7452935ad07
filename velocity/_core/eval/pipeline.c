/* pipeline.c: see pipeline.h. */
#include "eval/pipeline.h"

#include "base/limits.h"
#include "value/unknown_tags.h"

/* Not a power of two, so that the rows of different registers use different cache sets. */
#define ROWS_MIN (PIPELINE_BATCH + 8)
#define ARENA_MIN ((size_t)32 << 10)
#define GROWTH 4u

/* Replace the registers. Returns VEL_OK, VEL_E_NOMEM, or VEL_MISMATCH above the limit. */
static vel_status allocate_rows(vel_evaluator *x, size_t capacity) {
    size_t cells = (x->program->count + EVALUATOR_SPARE) * capacity;
    if (cells * (sizeof *x->values + 1) > PIPELINE_MEMORY_MAX) return VEL_MISMATCH;
    cell_value *values = malloc(cells * (sizeof *x->values + 1));
    if (!values) return VEL_E_NOMEM;
    free(x->values);
    x->values = values;
    x->types = (uint8_t *)(values + cells);
    x->capacity = (uint32_t)capacity;
    return VEL_OK;
}

/* Replace the arena. Returns as allocate_rows does. */
static vel_status allocate_arena(vel_evaluator *x, size_t size) {
    if (size > PIPELINE_MEMORY_MAX) return VEL_MISMATCH;
    uint8_t *arena = malloc(size);
    if (!arena) return VEL_E_NOMEM;
    free(x->arena);
    x->arena = arena;
    x->arena_size = size;
    return VEL_OK;
}

vel_status pipeline_open(vel_pipeline *p, const vel_names *names, const uint8_t *code, size_t size,
                         const vel_filter *const *filters, uint32_t filter_count,
                         const vel_join *joins, uint32_t join_count) {
    *p = (vel_pipeline){.evaluator = {.program = &p->program, .filters = filters, .joins = joins},
                        .window = PIPELINE_BATCH};
    vel_status status = program_open(&p->program, names, code, size, filter_count, join_count);
    for (uint32_t i = 0; !status && i < p->program.count; i++)
        p->expands |=
            p->program.steps[i].op == STEP_UNWIND || p->program.steps[i].op == STEP_LOOKUP;
    if (!status) status = allocate_rows(&p->evaluator, ROWS_MIN);
    return status ? status : allocate_arena(&p->evaluator, ARENA_MIN);
}

vel_status pipeline_group(vel_pipeline *p, uint32_t key_count, bool compound, const uint8_t *ops,
                          size_t field_count) {
    p->grouped = !group_open(&p->group, p->program.names, key_count, compound, ops, field_count) &&
                 group_input_count(&p->group) == program_output(&p->program)->count;
    return p->grouped ? VEL_OK : VEL_E_INVALID;
}

void pipeline_close(vel_pipeline *p) {
    program_close(&p->program);
    group_clear(&p->group);
    free(p->evaluator.values);
    free(p->evaluator.arena);
    buffer_free(&p->evaluator.scratch[0]);
    buffer_free(&p->evaluator.scratch[1]);
    p->evaluator = (vel_evaluator){0};
}

static vel_status group_output(vel_pipeline *p, bool stable) {
    vel_vector inputs[GROUP_INPUTS_MAX];
    const vel_evaluator *x = &p->evaluator;
    const program_step *output = program_output(&p->program);
    for (uint32_t i = 0; i < output->count; i++) inputs[i] = evaluator_argument(x, output, i);
    return group_add(&p->group, inputs, x->rows, stable && !x->arena_used);
}

/* Prepare the retry of a batch. Returns VEL_MISMATCH if its only document is declined. */
static vel_status make_room(vel_pipeline *p, size_t count) {
    vel_evaluator *x = &p->evaluator;
    if (count > 1) {
        p->window = (uint32_t)count / 2;
        return VEL_OK;
    }
    p->window = 1;
    if (x->arena_full) return allocate_arena(x, x->arena_size * GROWTH);
    return x->rows_full ? allocate_rows(x, (size_t)x->capacity * GROWTH) : VEL_MISMATCH;
}

vel_status pipeline_next(vel_pipeline *p, const pipeline_source *source, size_t count,
                         size_t *taken) {
    vel_evaluator *x = &p->evaluator;
    for (;;) {
        *taken = count < p->window ? count : p->window;
        vel_status status = limits_check();
        if (status) return status;
        source->load(source->context, x, *taken);
        status = evaluator_run(x);
        if (!status) break;
        if (status == VEL_MISMATCH) status = make_room(p, *taken);
        if (status) return status;
    }
    /* Grow only if twice the batch is likely to fit. */
    if (x->rows <= x->capacity / 2 && x->arena_used <= x->arena_size / 2 && *taken == p->window)
        p->window = p->window < PIPELINE_BATCH / 2 ? 2 * p->window : PIPELINE_BATCH;
    return p->grouped ? group_output(p, source->stable) : VEL_OK;
}

static void load_records(const void *records, vel_evaluator *x, size_t count) {
    evaluator_load(x, records, count);
}

vel_status pipeline_next_records(vel_pipeline *p, const uint8_t *const *records, size_t count,
                                 size_t *taken) {
    pipeline_source source = {load_records, records, false};
    vel_status status = REJECT_UNKNOWN_TAGS(pipeline_next(p, &source, count, taken), NULL);
    if (status != VEL_E_CORRUPT) return status;
    for (size_t i = 0, where; i < *taken; i++) {
        const char *why;
        vel_record r;
        record_read(records[i], &r);
        if (body_validate(r.body, r.body_size, names_count(p->program.names), &where, &why))
            return VEL_E_CORRUPT;
    }
    return VEL_E_TOO_LARGE;
}

vel_status pipeline_add_row(vel_pipeline *p, vel_cell *cells) {
    vel_vector inputs[GROUP_INPUTS_MAX];
    for (uint32_t i = 0; i < program_output(&p->program)->count; i++)
        inputs[i] = (vel_vector){&cells[i].type, &cells[i].as};
    return group_add(&p->group, inputs, 1, false);
}
