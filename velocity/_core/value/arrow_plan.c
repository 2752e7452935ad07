/* arrow_plan.c: see arrow_plan.h. */
#include "value/arrow_plan.h"

#include "value/value.h"

typedef struct {
    const arrow_options *options;
    vel_names *names;
    vel_error *error;
} planner;

static vel_status bad_type(const planner *p, const column *c, const struct ArrowSchema *s,
                           const char *why) {
    snprintf(p->error->what, sizeof(p->error->what), "column '%.100s' (Arrow type '%.40s'): %s",
             c->name, s->format, why);
    return p->error->status = VEL_E_INVALID;
}

/* Leave the column to the caller's converter, if there is one. */
static vel_status decline(const planner *p, const column *c, const struct ArrowSchema *s) {
    if (p->options->declined) return VEL_NOT_FOUND;
    return bad_type(p, c, s, "this type, or a repeated name, requires pyarrow. Install "
                             "velocitydb[arrow], or cast or rename the column first");
}

static vel_status plan_column(const planner *p, column *c, const struct ArrowSchema *s, int depth);

static vel_status plan_inner(const planner *p, column *c, const struct ArrowSchema *s, int depth) {
    c->inner = calloc(s->n_children ? (size_t)s->n_children : 1, sizeof(column));
    if (!c->inner) return VEL_E_NOMEM;
    c->count = (uint32_t)s->n_children;
    bool has_declined = false;
    for (uint32_t i = 0; i < c->count; i++) {
        vel_status status = plan_column(p, &c->inner[i], s->children[i], depth + 1);
        for (uint32_t k = 0; !status && c->kind == COLUMN_OBJECT && k < i; k++)
            if (strcmp(c->inner[k].name, c->inner[i].name) == 0)
                status = decline(p, &c->inner[i], s->children[i]);
        if (status != VEL_OK && status != VEL_NOT_FOUND) return status;
        if (status && !depth) p->options->declined[i] = true;
        has_declined |= status != VEL_OK;
    }
    return has_declined ? VEL_NOT_FOUND : VEL_OK;
}

static bool is_utc(const char *zone) {
    return !strcmp(zone, "UTC") || !strcmp(zone, "Etc/UTC") || !strcmp(zone, "+00:00");
}

/* Parse a time format: "tsu:UTC" is in microseconds, and "tsu:" is the same without a zone. Dates
 * count days ("tdD") or milliseconds. */
static vel_status plan_time(const planner *p, column *c, const struct ArrowSchema *s) {
    const char *unit = s->format + 2;
    if (s->format[1] == 'd') {
        c->kind = COLUMN_DATE;
        c->text = true;
        c->width = unit[0] == 'D' ? 4 : 8;
        return VEL_OK;
    }
    if (s->format[1] != 's' || !unit[0] || unit[1] != ':') return decline(p, c, s);
    const char *zone = unit + 2;
    c->kind = COLUMN_TIME;
    c->per_us = unit[0] == 'n' ? 1000 : 1;
    c->us_per = unit[0] == 's' ? 1000000 : unit[0] == 'm' ? 1000 : 1;
    /* The core knows no zone's offsets. Without a converter, it stores the instants in UTC. */
    if (*zone) return is_utc(zone) || !p->options->declined ? VEL_OK : VEL_NOT_FOUND;
    if (p->options->east_us) {
        c->east_us = *p->options->east_us;
        return VEL_OK;
    }
    c->zoneless = true;
    return VEL_OK;
}

/* "d:10,2" has ten digits, two after the point, in 128 bits. A third number is the bit width. */
static vel_status plan_decimal(const planner *p, column *c, const struct ArrowSchema *s) {
    int digits, scale, bits = 128;
    bool parsed = sscanf(s->format, "d:%d,%d,%d", &digits, &scale, &bits) >= 2;
    bool known = bits == 32 || bits == 64 || bits == 128 || bits == 256;
    if (!parsed || !known) return decline(p, c, s);
    c->kind = COLUMN_DECIMAL;
    c->size = scale;
    c->width = (uint8_t)(bits / 8);
    return VEL_OK;
}

static vel_status plan_nested(const planner *p, column *c, const struct ArrowSchema *s, int depth) {
    switch (s->format[1]) {
    case 's': c->kind = COLUMN_OBJECT; break;
    case 'l': c->kind = COLUMN_LIST; c->width = 4; break;
    case 'L': c->kind = COLUMN_LIST; c->width = 8; break;
    case 'w': c->kind = COLUMN_FIXED_LIST; c->size = strtoll(s->format + 3, NULL, 10); break;
    default: return decline(p, c, s);
    }
    if (depth == VALUE_DEPTH_MAX) return bad_type(p, c, s, "nested too deeply");
    return plan_inner(p, c, s, depth);
}

static bool is_text(const uint8_t *sized, const char *text) {
    return load_u32(sized) == strlen(text) && memcmp(sized + 4, text, strlen(text)) == 0;
}

/* The size-prefixed name of a column's extension type, or NULL. Metadata is a count of pairs,
 * followed by size-prefixed keys and values. */
static const uint8_t *extension_of(const struct ArrowSchema *s) {
    const uint8_t *p = (const uint8_t *)s->metadata;
    if (!p) return NULL;
    uint32_t pairs = load_u32(p);
    for (p += 4; pairs; pairs--) {
        const uint8_t *value = p + 4 + load_u32(p);
        if (is_text(p, "ARROW:extension:name")) return value;
        p = value + 4 + load_u32(value);
    }
    return NULL;
}

static vel_status plan_column(const planner *p, column *c, const struct ArrowSchema *s, int depth) {
    c->name = s->name ? s->name : "";
    c->in_legacy = names_is_legacy(p->names);
    size_t size = strlen(c->name);
    if (!utf8_valid((const uint8_t *)c->name, size))
        return bad_type(p, c, s, "the name is not valid UTF-8");
    if (depth == 1 && c->name[0] == '$')
        return reject(p->error, c, "top-level field names must not start with $");
    const uint8_t *extension = extension_of(s);
    vel_status status = names_add(p->names, (const uint8_t *)c->name, size, &c->number);
    if (status) return status;
    static const struct { char format, kind, width; } plain[] = {
        {'n', COLUMN_NULL, 0},   {'b', COLUMN_BOOL, 0},    {'c', COLUMN_INT, 1},
        {'C', COLUMN_INT, 1},    {'s', COLUMN_INT, 2},     {'S', COLUMN_INT, 2},
        {'i', COLUMN_INT, 4},    {'I', COLUMN_INT, 4},     {'l', COLUMN_INT, 8},
        {'L', COLUMN_INT, 8},    {'e', COLUMN_HALF, 2},    {'f', COLUMN_FLOAT, 4},
        {'g', COLUMN_DOUBLE, 8}, {'u', COLUMN_TEXT, 4},    {'U', COLUMN_TEXT, 8},
        {'z', COLUMN_BYTES, 4},  {'Z', COLUMN_BYTES, 8},
    };
    c->is_signed = s->format[0] >= 'a';
    c->text = s->format[0] == 'u' || s->format[0] == 'U' || s->format[1] == 'u';
    for (size_t i = 0; i < sizeof(plain) / sizeof(*plain); i++)
        if (s->format[0] == plain[i].format && !s->format[1]) {
            c->kind = (column_kind)plain[i].kind;
            c->width = (uint8_t)plain[i].width;
            if (extension && c->kind == COLUMN_INT)  /* such as the periods of pandas */
                return decline(p, c, s);
            if (!s->dictionary) return VEL_OK;
            if (c->kind != COLUMN_INT) break;
            c->kind = COLUMN_CODES;
            c->inner = calloc(1, sizeof(column));
            if (!c->inner) return VEL_E_NOMEM;
            c->count = 1;
            return plan_column(p, c->inner, s->dictionary, depth + 1);
        }
    if (s->format[0] == 'v') {
        c->kind = COLUMN_VIEW;
        return VEL_OK;
    }
    if (s->format[0] == 'w') {
        c->size = strtoll(s->format + 2, NULL, 10);
        c->text = c->size == 16 && extension && is_text(extension, "arrow.uuid");
        c->kind = c->text ? COLUMN_UUID : COLUMN_FIXED;
        return VEL_OK;
    }
    if (s->format[0] == 't') return plan_time(p, c, s);
    if (s->format[0] == 'd') return plan_decimal(p, c, s);
    if (s->format[0] == '+') return plan_nested(p, c, s, depth);
    return decline(p, c, s);
}

static vel_status find_id_column(arrow_plan *plan, const char *id_field, vel_error *error) {
    for (; plan->id_column < plan->row.count; plan->id_column++)
        if (strcmp(plan->row.inner[plan->id_column].name, id_field) == 0) return VEL_OK;
    snprintf(error->what, sizeof(error->what),
             "id column '%.100s' does not exist. Pass the column's name as id_field, or "
             "auto_id=True to generate ids", id_field);
    return error->status = VEL_E_INVALID;
}

vel_status arrow_plan_new(const struct ArrowSchema *schema, const arrow_options *options,
                          vel_names *names, arrow_plan **out, vel_error *error) {
    if (strcmp(schema->format, "+s") != 0) {
        snprintf(error->what, sizeof(error->what),
                 "data must be a table, got a single column. Convert a Series with to_frame()");
        return error->status = VEL_E_INVALID;
    }
    arrow_plan *plan = calloc(1, sizeof(*plan));
    if (!plan) return VEL_E_NOMEM;
    plan->row.kind = COLUMN_OBJECT;
    plan->row.name = "";
    plan->keep_id = options->keep_id || !options->id_field;
    vel_status status = plan_inner(&(planner){options, names, error}, &plan->row, schema, 0);
    if (!status && options->id_field) status = find_id_column(plan, options->id_field, error);
    if (status) arrow_plan_free(plan);
    else *out = plan;
    return status;
}

bool arrow_plan_set_encoded(arrow_plan *plan, uint32_t number) {
    if (number >= plan->row.count || plan->row.inner[number].kind != COLUMN_BYTES) return false;
    plan->row.inner[number].kind = COLUMN_ENCODED;
    return true;
}

static void column_free(column *c) {
    for (uint32_t i = 0; c->inner && i < c->count; i++) column_free(&c->inner[i]);
    free(c->inner);
}

void arrow_plan_free(arrow_plan *plan) {
    if (!plan) return;
    column_free(&plan->row);
    free(plan);
}
