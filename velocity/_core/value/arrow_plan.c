/* arrow_plan.c: see arrow_plan.h. */
#include "value/arrow_plan.h"

#include "value/value.h"

static vel_status bad_type(vel_error *error, const char *name, const char *format,
                           const char *why) {
    snprintf(error->what, sizeof(error->what), "column '%.100s' (Arrow type '%.40s'): %s", name,
             format, why);
    return error->status = VEL_E_INVALID;
}

static vel_status plan_column(column *c, const struct ArrowSchema *s, vel_names *names, int depth,
                              vel_error *error);

static vel_status plan_inner(column *c, const struct ArrowSchema *s, vel_names *names, int depth,
                             vel_error *error) {
    c->inner = calloc(s->n_children ? (size_t)s->n_children : 1, sizeof(column));
    if (!c->inner) return VEL_E_NOMEM;
    c->count = (uint32_t)s->n_children;
    for (uint32_t i = 0; i < c->count; i++) {
        vel_status status = plan_column(&c->inner[i], s->children[i], names, depth + 1, error);
        if (status) return status;
        for (uint32_t k = 0; c->kind == COLUMN_OBJECT && k < i; k++)
            if (strcmp(c->inner[k].name, c->inner[i].name) == 0)
                return bad_type(error, c->inner[i].name, s->children[i]->format,
                                "duplicate column name");
    }
    return VEL_OK;
}

/* Parse a time format: "tsu:UTC" is in microseconds, and "tsu:" is the same without a zone. Dates
 * count days ("tdD") or milliseconds. */
static vel_status plan_time(column *c, const struct ArrowSchema *s, vel_error *error) {
    const char *unit = s->format + 2;
    if (s->format[1] == 'd') {
        c->kind = COLUMN_DATE;
        c->text = true;
        c->width = unit[0] == 'D' ? 4 : 8;
        return VEL_OK;
    }
    if (s->format[1] != 's' || !unit[0] || unit[1] != ':')
        return bad_type(error, c->name, s->format, "times of day and durations are not supported. "
                                                   "Cast the column to strings or numbers");
    c->kind = COLUMN_TIME;
    c->zoneless = !unit[2];
    c->per_us = unit[0] == 'n' ? 1000 : 1;
    c->us_per = unit[0] == 's' ? 1000000 : unit[0] == 'm' ? 1000 : 1;
    return VEL_OK;
}

/* "d:10,2" has ten digits, two after the point, in 128 bits. A third number is the bit width. */
static vel_status plan_decimal(column *c, const struct ArrowSchema *s, vel_error *error) {
    int digits, scale, bits = 128;
    bool parsed = sscanf(s->format, "d:%d,%d,%d", &digits, &scale, &bits) >= 2;
    bool known = bits == 32 || bits == 64 || bits == 128 || bits == 256;
    if (!parsed || !known || (!c->native && (bits != 128 || scale < 0)))
        return bad_type(error, c->name, s->format, "unsupported type. Cast the column first");
    c->kind = COLUMN_DECIMAL;
    c->size = scale;
    c->width = (uint8_t)(bits / 8);
    return VEL_OK;
}

static vel_status plan_nested(column *c, const struct ArrowSchema *s, vel_names *names, int depth,
                              vel_error *error) {
    switch (s->format[1]) {
    case 's': c->kind = COLUMN_OBJECT; break;
    case 'l': c->kind = COLUMN_LIST; c->width = 4; break;
    case 'L': c->kind = COLUMN_LIST; c->width = 8; break;
    case 'w': c->kind = COLUMN_FIXED_LIST; c->size = strtoll(s->format + 3, NULL, 10); break;
    default: return bad_type(error, c->name, s->format, "unsupported type. Cast the column first");
    }
    if (depth == VALUE_DEPTH_MAX) return bad_type(error, c->name, s->format, "nested too deeply");
    return plan_inner(c, s, names, depth, error);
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

static vel_status plan_column(column *c, const struct ArrowSchema *s, vel_names *names, int depth,
                              vel_error *error) {
    c->name = s->name ? s->name : "";
    c->native = names->native_types;
    size_t size = strlen(c->name);
    if (!utf8_valid((const uint8_t *)c->name, size))
        return bad_type(error, c->name, s->format, "the name is not valid UTF-8");
    if (depth == 1 && c->name[0] == '$')
        return reject(error, c, "top-level field names must not start with $");
    const uint8_t *extension = extension_of(s);
    vel_status status = names_add(names, (const uint8_t *)c->name, size, &c->number);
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
                return bad_type(error, c->name, s->format,
                                "integer extension types are not supported. Cast the column first");
            if (!s->dictionary) return VEL_OK;
            if (c->kind != COLUMN_INT) break;
            c->kind = COLUMN_CODES;
            c->inner = calloc(1, sizeof(column));
            if (!c->inner) return VEL_E_NOMEM;
            c->count = 1;
            return plan_column(c->inner, s->dictionary, names, depth + 1, error);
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
    if (s->format[0] == 't') return plan_time(c, s, error);
    if (s->format[0] == 'd') return plan_decimal(c, s, error);
    if (s->format[0] == '+') return plan_nested(c, s, names, depth, error);
    return bad_type(error, c->name, s->format, "unsupported type. Cast the column first");
}

/* Set the UTC offset of time columns without a zone. Otherwise they remain naive. */
static vel_status apply_zone(column *c, const int64_t *east_us, vel_error *error) {
    if (c->zoneless && !east_us && !c->native)
        return reject(error, c, "the timestamps have no time zone. Pass one, such as "
                                "timezone=\"UTC\", or use a collection with native_types=True");
    if (c->zoneless && east_us) {
        c->east_us = *east_us;
        c->zoneless = false;
    }
    vel_status status = VEL_OK;
    for (uint32_t i = 0; !status && i < c->count; i++)
        status = apply_zone(&c->inner[i], east_us, error);
    return status;
}

vel_status arrow_plan_new(const struct ArrowSchema *schema, const char *id_field, bool keep_id,
                          const int64_t *east_us, vel_names *names, arrow_plan **out,
                          vel_error *error) {
    arrow_plan *plan = calloc(1, sizeof(*plan));
    if (!plan) return VEL_E_NOMEM;
    plan->row.kind = COLUMN_OBJECT;
    plan->row.name = "";
    plan->keep_id = keep_id || !id_field;
    vel_status status = plan_inner(&plan->row, schema, names, 0, error);
    if (!status) status = apply_zone(&plan->row, east_us, error);
    while (!status && id_field && plan->id_column < plan->row.count &&
           strcmp(plan->row.inner[plan->id_column].name, id_field) != 0)
        plan->id_column++;
    if (!status && id_field && plan->id_column == plan->row.count) {
        snprintf(error->what, sizeof(error->what),
                 "id column '%.100s' does not exist. Pass the column's name as id_field, or "
                 "auto_id=True to generate ids", id_field);
        status = error->status = VEL_E_INVALID;
    }
    if (status) arrow_plan_free(plan);
    else *out = plan;
    return status;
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
