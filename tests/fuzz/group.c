/* group.c: documents grouped by a key.
 *
 * Input: u8 count of names, u8 shape (bits 0 and 1: paths of the key; bit 2: the key is an
 * object; bits 3 to 5: fields), the paths of the key, a group_op and a path for each field, two
 * documents. The documents are added alternately, twice each. The first field of a group is its
 * count.
 */
#include "documents.h"
#include "eval/pipeline.h"

#define STEP_HEADER 31u  /* bytes: see program.h */
#define PATHS_MAX 10u

static uint8_t *step_write(uint8_t *p, step_op op, uint16_t count, size_t size) {
    memset(p, 0, STEP_HEADER);
    *p = (uint8_t)op;
    store_u16(p + 1, count);
    store_u32(p + 3, (uint32_t)size);
    return p + STEP_HEADER;
}

static void group_build(vel_pipeline *p, const vel_names *names, input *in) {
    uint8_t shape = input_byte(in), ops[8] = {GROUP_COUNT};
    uint8_t code[(PATHS_MAX + 1) * (STEP_HEADER + PATH_TEXT)], *at = code;
    uint16_t keys = shape & 3, fields = (shape >> 3 & 7) + 1, paths = keys + fields - 1;
    char text[PATH_TEXT];
    for (uint16_t i = 0; i < paths; i++) {
        if (i >= keys) ops[i - keys + 1] = GROUP_SUM + input_byte(in) % (GROUP_OPS - GROUP_SUM);
        size_t size = input_path(in, text);
        at = (uint8_t *)memcpy(step_write(at, STEP_LOAD, 0, size), text, size) + size;
    }
    at = step_write(at, STEP_OUTPUT, paths, 0);
    for (uint16_t i = 0; i < paths; i++, at += 2) store_u16(at, i);
    CHECK(pipeline_open(p, names, code, (size_t)(at - code), NULL, 0, NULL, 0) == VEL_OK);
    CHECK(pipeline_group(p, keys, keys > 1 || (keys && shape >> 2 & 1), ops, fields) == VEL_OK);
}

/* The result of a field sorts before (MIN) or after (MAX) the value of the last document. */
static void check_best(const vel_pipeline *p, uint32_t field, vel_cell best) {
    const vel_group *g = &p->group;
    vel_cell c = vector_get(evaluator_register(&p->evaluator, g->key_count + field - 1), 0);
    if (cell_is_nullish(c)) return;
    if (g->ops[field] == GROUP_MIN) CHECK(cell_order(g->names, best, c) <= 0);
    if (g->ops[field] == GROUP_MAX) CHECK(cell_order(g->names, best, c) >= 0);
}

/* Returns the number of documents in a group. */
static int64_t check_group(vel_pipeline *p, uint32_t group, bool valid) {
    vel_group *g = &p->group;
    vel_cell key[3], result;
    group_key(g, group, key);
    for (uint32_t field = g->field_count; field--;) {
        uint8_t buffer[CELL_BYTES];
        size_t size;
        vel_status status = group_result(g, group, field, &result);
        if (status == VEL_MISMATCH && g->states[group * g->field_count + field].total.has_decimals)
            continue;
        CHECK(status == VEL_OK);
        const uint8_t *value = cell_encode(result, buffer, &size);
        CHECK(value_skip(value, value + size) == value + size);
        if (field && valid && g->keys.count == 1) check_best(p, field, result);
    }
    CHECK(result.type == CELL_INT);
    return result.as.integer;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    input in = {data, data + size};
    uint32_t name_count = input_byte(&in) % NAMES, groups = 0;
    vel_names *names = names_make(name_count);
    vel_pipeline p;
    group_build(&p, names, &in);
    document a = input_document(&in, name_count), b = input_document(&in, name_count);
    const uint8_t *const records[] = {a.record, b.record};
    vel_status status = VEL_OK;
    int64_t counted = 0;
    for (uint32_t i = 0; i < 4 && !status; i++) {
        size_t taken;
        status = pipeline_next_records(&p, &records[i % 2], 1, &taken);
        CHECK(status == VEL_OK || status == VEL_E_TOO_LARGE ||
              (status == VEL_E_CORRUPT && !(i % 2 ? b : a).valid));
        if (i >= 2) CHECK(p.group.keys.count == groups);
        groups = p.group.keys.count;
    }
    for (uint32_t i = 0; i < groups && !status; i++)
        counted += check_group(&p, i, a.valid && b.valid);
    CHECK(status || counted == 4);
    pipeline_close(&p);
    names_free(names);
    document_free(&a);
    document_free(&b);
    return 0;
}
