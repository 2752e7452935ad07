/* schema.h: checks encoded bodies against a schema: fields, types and defaults. It needs neither
 * Python nor a lock.
 *
 * A schema is compiled for the names of its collection (names.h), so fields are found by number and
 * no names are compared. It describes the fields at the top of a document.
 *
 * Thread-safe: a schema does not change after it is made.
 */
#ifndef VEL_SCHEMA_H
#define VEL_SCHEMA_H

#include "base/base.h"
#include "value/names.h"
#include "value/value.h"

#define SCHEMA_FIELDS_MAX 1000u

/* Types of fields. They never change: Python's FieldType has the same order. */
typedef enum {
    SCHEMA_STRING, SCHEMA_INT, SCHEMA_FLOAT, SCHEMA_BOOL, SCHEMA_TIME, SCHEMA_BYTES, SCHEMA_ARRAY,
    SCHEMA_OBJECT, SCHEMA_TYPES
} schema_type;

typedef struct vel_schema vel_schema;

/* The caller frees it with schema_free, before `names`. strict: other fields are refused. NULL: no
 * memory. */
vel_schema *schema_new(vel_names *names, bool strict);
void schema_free(vel_schema *s);
/* Add a field. default_body is a body that has only this field, with its default value, encoded
 * with the same names; NULL: no default. Requires: the name is UTF-8 and new, and there are fewer
 * than SCHEMA_FIELDS_MAX fields. Returns VEL_OK or VEL_E_NOMEM. */
vel_status schema_add(vel_schema *s, const uint8_t *name, size_t name_size, schema_type type,
                      bool required, const uint8_t *default_body, size_t default_size);

/* What a body is. */
enum {
    SCHEMA_FULL = 0,  /* a whole document */
    SCHEMA_FILL = 1,   /* a whole document; missing fields get their defaults */
    SCHEMA_PARTIAL = 2    /* some fields of a document */
};

/* Check whether a body fits. Some fields are stored differently from what was given: an INT takes a
 * whole float, a FLOAT an int, a TIME a text. Others are filled in. Then the body to be stored is
 * appended to *out. `out` may be NULL if only the verdict matters. Works on any bytes. Returns:
 *   VEL_OK        the body fits as it is
 *   VEL_MISMATCH  the body that was appended to *out fits
 *   VEL_E_SCHEMA  error->what names the field, the type wanted and the value's type
 *   VEL_E_TOO_LARGE, VEL_E_NOMEM, VEL_E_CORRUPT
 * *out changes only with VEL_MISMATCH. */
vel_status schema_fit(const vel_schema *s, const uint8_t *body, size_t size, int mode,
                      vel_buffer *out, vel_error *error);

#endif
