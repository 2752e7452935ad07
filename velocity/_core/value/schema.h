/* schema.h: validates encoded bodies against a schema of fields, types and defaults. It needs
 * neither Python nor a lock.
 *
 * A schema is compiled against its collection's name dictionary (names.h), so fields are found by
 * number without comparing names. It describes top-level fields only.
 *
 * Thread-safe: a schema is immutable once built.
 */
#ifndef VEL_SCHEMA_H
#define VEL_SCHEMA_H

#include "base/base.h"
#include "value/names.h"
#include "value/value.h"

#define SCHEMA_FIELDS_MAX 1000u

/* Field types. The values never change: Python's FieldType has the same order. */
typedef enum {
    SCHEMA_STRING, SCHEMA_INT, SCHEMA_FLOAT, SCHEMA_BOOL, SCHEMA_TIME, SCHEMA_BYTES, SCHEMA_ARRAY,
    SCHEMA_OBJECT, SCHEMA_DECIMAL, SCHEMA_DATE, SCHEMA_NAIVE_TIME, SCHEMA_TYPES
} schema_type;

typedef struct vel_schema vel_schema;

/* With `strict`, undeclared fields are rejected. Returns NULL if out of memory. The caller frees
 * the schema with schema_free, before `names`. */
vel_schema *schema_new(vel_names *names, bool strict);
void schema_free(vel_schema *s);
/* Add a field. default_body is a body that has only this field, with its default value, encoded
 * with the same names; NULL: no default. Requires: the name is UTF-8 and new, and there are fewer
 * than SCHEMA_FIELDS_MAX fields. Returns VEL_OK or VEL_E_NOMEM. */
vel_status schema_add(vel_schema *s, const uint8_t *name, size_t name_size, schema_type type,
                      bool required, const uint8_t *default_body, size_t default_size);

/* Modes of schema_fit. */
enum {
    SCHEMA_FULL = 0,   /* a complete document */
    SCHEMA_FILL = 1,   /* a complete document; missing fields get their defaults */
    SCHEMA_PARTIAL = 2 /* some fields of a document */
};

/* Validate a body. Some values are converted, if that loses nothing: a number to another type of
 * number, a string to a time or a native type, and a date to a naive time or back. If a value is
 * converted or a default is filled in, the body to store is appended to *out. `out` may be NULL if
 * only the status is needed. Safe on arbitrary bytes. Returns:
 *   VEL_OK        the body conforms as it is
 *   VEL_MISMATCH  the body that was appended to *out conforms
 *   VEL_E_SCHEMA  error->what has the field, the expected type and the actual type. If the field is
 *                 undeclared, error->path has its name and as many declared names as fit, one per
 *                 line, so that the caller can suggest one
 *   VEL_E_TOO_LARGE, VEL_E_NOMEM, VEL_E_CORRUPT
 * *out changes only with VEL_MISMATCH. */
vel_status schema_fit(const vel_schema *s, const uint8_t *body, size_t size, int mode,
                      vel_buffer *out, vel_error *error);

#endif
