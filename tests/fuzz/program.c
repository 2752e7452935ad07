/* program.c: any bytes as a program of the evaluator, run on two documents.
 *
 * Input: u8 count of names, two documents, the code. The program may use a filter, {v: {$exists:
 * true}}, and a join of both documents on n0. Its output must not depend on the batches.
 */
#include "documents.h"
#include "eval/pipeline.h"
#include "value/unknown_tags.h"

/* Append the keys of the output's cells, row by row, and group them with every accumulator. */
static bool collect(const vel_pipeline *p, vel_group *g, vel_buffer *out) {
    const vel_evaluator *x = &p->evaluator;
    const program_step *output = program_output(&p->program);
    vel_vector inputs[GROUP_OPS];
    for (size_t row = 0; row < x->rows; row++)
        for (uint32_t i = 0; i < output->count; i++) {
            vel_cell c = vector_get(evaluator_argument(x, output, i), row);
            CHECK(c.type != CELL_DECLINED);
            if (cell_append_key(p->program.names, c, out)) return false;
        }
    for (uint32_t i = 0; i < GROUP_OPS && output->count; i++)
        inputs[i] = evaluator_argument(x, output, i % output->count);
    return !output->count || !group_add(g, inputs, x->rows, false);
}

/* Run the records in batches of at most `most`. Returns whether all were evaluated. */
static bool run(vel_pipeline *p, const uint8_t *const records[2], size_t most, vel_buffer *out) {
    uint8_t ops[GROUP_OPS];
    vel_group g;
    vel_cell result;
    bool complete = true;
    for (uint8_t op = 0; op < GROUP_OPS; op++) ops[op] = op;
    CHECK(group_open(&g, p->program.names, 1, false, ops, GROUP_OPS) == VEL_OK);
    for (size_t at = 0, taken; at < 2 && complete; at += taken) {
        uint64_t unknown = unknown_tags_met;
        vel_status status = pipeline_next_records(p, records + at, at ? 1 : most, &taken);
        CHECK(status == VEL_OK || status == VEL_MISMATCH || unknown_tags_met != unknown);
        CHECK(taken >= 1 && taken <= most);
        complete = !status && collect(p, &g, out);
    }
    for (uint32_t i = 0; complete && i < g.keys.count * GROUP_OPS; i++) {
        group_key(&g, i / GROUP_OPS, &result);
        vel_status status = group_result(&g, i / GROUP_OPS, i % GROUP_OPS, &result);
        if (status == VEL_MISMATCH && g.states[i].total.has_decimals) continue;
        CHECK(status == VEL_OK);
        CHECK(result.type != CELL_MISSING && result.type != CELL_DECLINED);
    }
    group_clear(&g);
    return complete;
}

static bool has_step(const vel_program *p, step_op op) {
    for (uint32_t i = 0; i < p->count; i++)
        if (p->steps[i].op == op) return true;
    return false;
}

static void check_program(vel_pipeline *p, const document *a, const document *b) {
    const uint8_t *const records[] = {a->record, b->record};
    vel_buffer together = {0}, apart = {0};
    vel_program *program = &p->program;
    bool complete = run(p, records, 2, &together), same = complete == run(p, records, 1, &apart);
    if (a->valid && b->valid && !has_step(program, STEP_SOURCE))
        CHECK(same &&
              (!complete || !bytes_order(together.data, together.size, apart.data, apart.size)));
    buffer_free(&together);
    buffer_free(&apart);
    if (!program_output(program)->count || has_step(program, STEP_MATCH) ||
        has_step(program, STEP_LOOKUP))
        return;
    CHECK(evaluator_test(program, a->body, a->size) <= FILTER_MAYBE);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    input in = {data, data + size};
    uint32_t name_count = input_byte(&in) % NAMES, node;
    vel_names *names = names_make(name_count), *no_names = names_make(0);
    document a = input_document(&in, name_count), b = input_document(&in, name_count);
    vel_filter filter;
    vel_join join;
    vel_pipeline p;
    const vel_filter *filters[] = {&filter};
    CHECK(!filter_open(&filter, no_names) && !filter_add(&filter, 0, FILTER_EXISTS, &node));
    CHECK(!filter_add_path(&filter, (const uint8_t *)"v", 1, &filter.nodes[node].path));
    filter_seal(&filter);
    CHECK(join_open(&join, (const uint8_t *)"n0", 2) == VEL_OK);
    bool joined = !join_add(&join, names, a.record) && !join_add(&join, names, b.record);
    vel_status status =
        pipeline_open(&p, names, in.at, (size_t)(in.end - in.at), filters, 1, &join, joined);
    CHECK(status == VEL_OK || status == VEL_E_INVALID);
    if (!status) check_program(&p, &a, &b);
    pipeline_close(&p);
    join_close(&join);
    filter_close(&filter);
    names_free(names);
    names_free(no_names);
    document_free(&a);
    document_free(&b);
    return 0;
}
