/* rules.c: see rules.h. */

#include "db/rules.h"

#include "db/yield.h"

#define SUSPECTS_MAX ((size_t)64 << 10)  /* maximum bytes of recorded ids */

void rules_free(vel_rules *r) {
    if (!r) return;
    schema_free(r->schema);
    schema_free(r->next);
    buffer_free(&r->suspects);
    free(r);
}

void rules_retire_schema(vel_engine *e, vel_schema *schema) {
    if (schema) gate_await_writers(e->commit_lock.gate);
    schema_free(schema);
}

vel_status rules_install(vel_engine *e, vel_collection *c, vel_schema *schema) {
    vel_schema *old = schema;
    vel_status status = VEL_OK;
    commit_lock_take(&e->commit_lock);
    if (schema && !c->rules) c->rules = calloc(1, sizeof *c->rules);
    if (c->rules) {
        old = c->rules->schema;
        c->rules->schema = schema;
    } else if (schema) {
        status = VEL_E_NOMEM;
    }
    commit_lock_release(&e->commit_lock);
    rules_retire_schema(e, old);
    return status;
}

vel_status rules_validate(vel_engine *e, vel_collection *c, const uint8_t *body, size_t size,
                          int fit, call_mode mode, vel_buffer *out, vel_error *error) {
    /* No batch changes a schema. */
    if (interleave_collections(e, NULL, 0, mode != MODE_BLOCKING)) return VEL_BUSY;
    const vel_schema *schema = c->rules ? c->rules->schema : NULL;
    vel_status status = schema ? schema_fit(schema, body, size, fit, out, error) : VEL_OK;
    commit_lock_release(&e->commit_lock);
    return status;
}

static void add_suspect(vel_rules *r, const uint8_t *id, size_t size) {
    if (r->suspects.size + size + 2 > SUSPECTS_MAX || buffer_reserve(&r->suspects, size + 2)) {
        r->suspects_complete = false;
        return;
    }
    store_u16(r->suspects.data + r->suspects.size, (uint16_t)size);
    memcpy(r->suspects.data + r->suspects.size + 2, id, size);
    r->suspects.size += size + 2;
}

vel_status rules_check_next(vel_rules *r, const uint8_t *id, size_t id_size, const uint8_t *body,
                            size_t body_size, vel_error *error) {
    if (!r->next) return VEL_OK;
    vel_status status = schema_fit(r->next, body, body_size, SCHEMA_FILL, NULL, error);
    if (status == VEL_MISMATCH) return VEL_OK;  /* evolve_fill handles it */
    if (status != VEL_E_SCHEMA || r->both) return status;
    add_suspect(r, id, id_size);
    return VEL_OK;
}
