/* pycodec.c: encoding of Python values. Decoding is in pydecode.c. See pycodec.h. */
#include "python/pycodec.h"

#include "python/pydecimal.h"
#include "python/pydict.h"
#include "python/pyint.h"
#include "python/pynames.h"
#include "python/pytime.h"
#include "value/value_write.h"

/* Bytes reserved at once for a field: its number, its tag and the widest fixed payload. */
#define FIELD_RESERVE 32

static PyObject *schema_error;
static PyObject *mapping_type;  /* collections.abc.Mapping */

/* A container being encoded. The frames, on the C stack, form the path for error messages. */
typedef struct frame {
    struct frame *up;
    PyObject *key;     /* of the value being encoded; NULL in a list */
    Py_ssize_t index;  /* of the value being encoded, in a list */
} frame;

typedef struct {
    uint8_t *p, *end;    /* the write position, and the end of the buffer's capacity */
    vel_buffer *out;
    vel_names *names;
    frame *top;
    size_t start;        /* byte offset of the body in `out` */
    uint32_t last;       /* the name number written last */
    int depth;
    bool ran_python;     /* other code may have changed a dict during iteration */
} encoder;

static int encode_value(encoder *e, PyObject *value);
static int encode_fields(encoder *e, PyObject *dict);

int pycodec_init(PyObject *error) {
    if (PyInterpreterState_Get() != PyInterpreterState_Main()) {
        PyErr_SetString(PyExc_ImportError, "velocity does not support subinterpreters");
        return -1;
    }
    PyObject *module = PyImport_ImportModule("collections.abc");
    if (!module) return -1;
    Py_XSETREF(mapping_type, PyObject_GetAttrString(module, "Mapping"));
    Py_DECREF(module);
    if (!mapping_type) return -1;
    Py_XSETREF(schema_error, Py_NewRef(error));
    return pydict_check() ? -1 : pytime_init();
}

/* ---- errors ---- */

/* Format the path as `a.b[3]`, with '' for an empty name. Returns a new reference. */
static PyObject *path_text(const frame *f) {
    if (!f) return PyUnicode_FromString("");
    PyObject *up = path_text(f->up), *text = NULL;
    if (!up) return NULL;
    if (!f->key) {
        text = PyUnicode_FromFormat("%U[%zd]", up, f->index);
    } else {
        const char *dot = PyUnicode_GET_LENGTH(up) ? "." : "";
        const char *empty = PyUnicode_GET_LENGTH(f->key) ? "" : "''";
        text = PyUnicode_FromFormat("%U%s%.200U%s", up, dot, f->key, empty);
    }
    Py_DECREF(up);
    return text;
}

/* Raise SchemaError with the message prefixed by the path. Returns -1. */
static int reject(const encoder *e, const char *format, ...) {
    va_list args;
    va_start(args, format);
    PyObject *what = PyUnicode_FromFormatV(format, args);
    va_end(args);
    PyObject *path = what ? path_text(e->top) : NULL;
    PyObject *text = NULL;
    if (path && PyUnicode_GET_LENGTH(path)) text = PyUnicode_FromFormat("%U: %U", path, what);
    else if (path) text = Py_NewRef(what);
    if (text) PyErr_SetObject(schema_error, text);
    Py_XDECREF(text);
    Py_XDECREF(path);
    Py_XDECREF(what);
    return -1;
}

/* Set _needs_default on the SchemaError that is being raised. Returns -1. */
static int mark_needs_default(void) {
    if (!PyErr_ExceptionMatches(schema_error)) return -1;
    PyObject *type, *error, *traceback;
    PyErr_Fetch(&type, &error, &traceback);
    PyErr_NormalizeException(&type, &error, &traceback);
    if (PyObject_SetAttrString(error, "_needs_default", Py_True)) PyErr_Clear();
    PyErr_Restore(type, error, traceback);
    return -1;
}

static int reject_type(const encoder *e, PyObject *value) {
    if (pytime_is_missing(value))
        return reject(e, "%R is not supported. Use None for a missing value", value);
    reject(e, "unsupported type %.100s. Convert it, or pass default= to velocity.open()",
           Py_TYPE(value)->tp_name);
    return mark_needs_default();
}

/* ---- writing ---- */

static int grow(encoder *e, size_t more) {
    vel_buffer *out = e->out;
    out->size = (size_t)(e->p - out->data);
    if (out->size - e->start > BODY_SIZE_MAX || more > BODY_SIZE_MAX + FIELD_RESERVE)
        return reject(&(encoder){0}, "the document is too large: it must be at most %u bytes",
                      BODY_SIZE_MAX);
    if (buffer_reserve(out, more) != VEL_OK) {
        PyErr_NoMemory();
        return -1;
    }
    e->p = out->data + out->size;
    e->end = out->data + out->capacity;
    return 0;
}

VEL_INLINE int ensure(encoder *e, size_t more) {
    return vel_likely((size_t)(e->end - e->p) >= more) ? 0 : grow(e, more);
}

static int encode_int(encoder *e, PyObject *value) {
    int overflow;
    int64_t v = PyLong_AsLongLongAndOverflow(value, &overflow);
    if (overflow)
        return reject(e, "integers must be between -2**63 and 2**63-1. Store larger values as "
                         "strings");
    if (v == -1 && PyErr_Occurred()) return -1;
    e->p = int_write(e->p, v);
    return 0;
}

/* Write the tag and size of bytes or a string, and reserve space for the contents. */
static int begin_sized(encoder *e, size_t size, uint8_t tag8, uint8_t tag32) {
    if (vel_unlikely(ensure(e, size + FIELD_RESERVE) < 0)) return -1;
    if (size <= 255) {
        *e->p++ = tag8;
        *e->p++ = (uint8_t)size;
    } else {
        *e->p++ = tag32;
        store_u32(e->p, (uint32_t)size);
        e->p += 4;
    }
    return 0;
}

static int encode_bytes(encoder *e, const void *data, size_t size, uint8_t tag8, uint8_t tag32) {
    if (begin_sized(e, size, tag8, tag32) < 0) return -1;
    memcpy(e->p, data, size);
    e->p += size;
    return 0;
}

/* Avoids PyUnicode_AsUTF8, which would cache a second copy of the text in the caller's str. */
static int encode_wide_text(encoder *e, PyObject *value) {
    int kind = PyUnicode_KIND(value);
    const void *data = PyUnicode_DATA(value);
    Py_ssize_t length = PyUnicode_GET_LENGTH(value);
    size_t size = 0;
    for (Py_ssize_t i = 0; i < length; i++) {
        uint32_t c = PyUnicode_READ(kind, data, i);
        if (c >= 0xD800 && c <= 0xDFFF)
            return reject(e, "strings must be valid Unicode, got a lone surrogate at position %zd",
                          i);
        size += 1u + (c >= 0x80) + (c >= 0x800) + (c >= 0x10000);
    }
    if (begin_sized(e, size, TAG_UTF8_8, TAG_UTF8_32) < 0) return -1;
    for (Py_ssize_t i = 0; i < length; i++) e->p = utf8_write(e->p, PyUnicode_READ(kind, data, i));
    return 0;
}

/* Write an ASCII str of `size` characters, at most SHORT_SIZE_MAX. Returns the byte after it. */
VEL_INLINE uint8_t *short_text_write(uint8_t *p, PyObject *value, size_t size) {
    *p = (uint8_t)(TAG_SHORT + size);
    bytes_copy(p + 1, PyUnicode_DATA(value), size);
    return p + 1 + size;
}

VEL_INLINE int encode_text(encoder *e, PyObject *value) {
    if (vel_unlikely(!PyUnicode_IS_ASCII(value))) return encode_wide_text(e, value);
    size_t size = (size_t)PyUnicode_GET_LENGTH(value);
    if (vel_unlikely(size > SHORT_SIZE_MAX))
        return encode_bytes(e, PyUnicode_DATA(value), size, TAG_ASCII8, TAG_ASCII32);
    if (vel_unlikely(ensure(e, 1 + SHORT_SIZE_MAX) < 0)) return -1;
    e->p = short_text_write(e->p, value, size);
    return 0;
}

static int encode_naive(encoder *e, uint8_t tag, PyObject *value) {
    if (pytime_is_missing(value)) return reject_type(e, value);
    if (names_is_legacy(e->names)) return reject(e, LEGACY_PROBLEM);
    e->p = naive_write(e->p, tag, pytime_read_naive(value));
    return 0;
}

static int encode_decimal(encoder *e, PyObject *value) {
    if (names_is_legacy(e->names)) return reject(e, LEGACY_PROBLEM);
    vel_decimal d;
    int valid = pydecimal_read(value, &d);
    if (valid < 0) return -1;
    if (!valid)
        return reject(e, "decimals must be finite, with at most %d digits and an exponent from %d "
                         "to %d, got %.80R. Round the value with quantize(), or store None",
                      DECIMAL_DIGITS_MAX, INT8_MIN, INT8_MAX, value);
    e->p = decimal_write(e->p, d);
    return 0;
}

static int encode_time(encoder *e, PyObject *value) {
    int64_t utc, east;
    int aware = pytime_read(value, &utc, &east, &e->ran_python);
    if (aware < 0) return -1;
    if (!aware) return encode_naive(e, TAG_NAIVE_TIME, value);
    *e->p++ = east ? TAG_TIME_TZ : TAG_TIME;
    store_i64(e->p, utc);
    e->p += 8;
    if (east) {
        store_i64(e->p, east);
        e->p += 8;
    }
    return 0;
}

/* ---- containers ---- */

/* Write a container's size, widening it from one byte to four if necessary. `inside` is the buffer
 * offset of the contents. */
static int close_container(encoder *e, size_t inside, uint8_t tag32) {
    size_t size = (size_t)(e->p - e->out->data) - inside;
    uint8_t *at = e->out->data + inside;
    if (size <= 255) {
        at[-1] = (uint8_t)size;
        return 0;
    }
    if (ensure(e, 3) < 0) return -1;
    at = e->out->data + inside;
    memmove(at + 3, at, size);
    at[-2] = tag32;
    store_u32(at - 1, (uint32_t)size);
    e->p += 3;
    return 0;
}

static int encode_items(encoder *e, PyObject *list) {
    frame here = {.up = e->top};
    Py_ssize_t count = PySequence_Fast_GET_SIZE(list);
    if ((uint64_t)count > BODY_SIZE_MAX) return grow(e, SIZE_MAX);
    e->p = varint_write(e->p, (uint32_t)count);
    e->top = &here;
    /* Reread the size each time: encoding an element may run code that changes the list. */
    for (; here.index < PySequence_Fast_GET_SIZE(list) && here.index < count; here.index++) {
        PyObject *item = Py_NewRef(PySequence_Fast_GET_ITEM(list, here.index));
        int failed = ensure(e, FIELD_RESERVE) < 0 || encode_value(e, item) < 0;
        Py_DECREF(item);
        if (failed) return -1;
    }
    if (here.index != count || PySequence_Fast_GET_SIZE(list) != count)
        return reject(e, "the list was modified while it was being stored");
    e->top = here.up;
    return 0;
}

/* Copy a Mapping into a private dict first: it runs arbitrary code and may yield a key twice. */
static int encode_mapping(encoder *e, PyObject *mapping) {
    e->ran_python = true;
    PyObject *dict = PyDict_New();
    int failed = !dict || PyDict_Update(dict, mapping) < 0 || encode_fields(e, dict) < 0;
    Py_XDECREF(dict);
    return failed ? -1 : 0;
}

static int encode_object(encoder *e, PyObject *value) {
    return PyDict_CheckExact(value) ? encode_fields(e, value) : encode_mapping(e, value);
}

/* Encode a container, preceded by its tag and size. Requires: FIELD_RESERVE bytes reserved. */
static int encode_nested(encoder *e, PyObject *value, bool list) {
    if (e->depth == VALUE_DEPTH_MAX)
        return reject(e, "lists and dicts must be nested at most %d levels deep. Check for a "
                         "circular reference", VALUE_DEPTH_MAX);
    e->depth++;
    *e->p = list ? TAG_LIST8 : TAG_OBJECT8;
    e->p += 2;
    size_t inside = (size_t)(e->p - e->out->data);
    int failed;
#ifdef Py_GIL_DISABLED
    /* Blocking on an inner lock releases the outer ones, so check for duplicate names later. */
    e->ran_python = true;
#endif
    if (list && PyList_Check(value)) {
        LOCK_CONTAINER(value);
        failed = encode_items(e, value);
        UNLOCK_CONTAINER();
    } else {
        failed = list ? encode_items(e, value) : encode_object(e, value);
    }
    e->depth--;
    return failed ? -1 : close_container(e, inside, list ? TAG_LIST32 : TAG_OBJECT32);
}

/* Fast path for a short ASCII string or a small int. Runs no user code and needs at most
 * FIELD_RESERVE + SHORT_SIZE_MAX bytes. Returns the byte after the value, or NULL for any other
 * value. */
VEL_INLINE uint8_t *plain_write(uint8_t *p, PyObject *value) {
    PyTypeObject *type = Py_TYPE(value);
    if (type == &PyUnicode_Type) {
        if (!PyUnicode_IS_COMPACT_ASCII(value)) return NULL;
        size_t size = (size_t)PyUnicode_GET_LENGTH(value);
        return size <= SHORT_SIZE_MAX ? short_text_write(p, value, size) : NULL;
    }
    if (type != &PyLong_Type || !int_is_compact(value)) return NULL;
    return int_write(p, int_compact_value(value));
}

static __attribute__((noinline)) int encode_rare(encoder *e, PyObject *value) {
    if (pydate_check(value)) return encode_naive(e, TAG_DATE, value);
    e->ran_python = true;
    int decimal = pydecimal_check(value);
    if (decimal) return decimal < 0 ? -1 : encode_decimal(e, value);
    int mapping = PyObject_IsInstance(value, mapping_type);
    if (mapping < 0) return -1;
    return mapping ? encode_nested(e, value, false) : reject_type(e, value);
}

/* Types are tested in order of frequency. Requires: FIELD_RESERVE bytes reserved. */
static int encode_value(encoder *e, PyObject *value) {
    PyTypeObject *type = Py_TYPE(value);
    if (type == &PyUnicode_Type) return encode_text(e, value);
    if (type == &PyLong_Type) return encode_int(e, value);
    if (value == Py_None || type == &PyBool_Type) {
        *e->p++ = value == Py_None ? TAG_NULL : value == Py_True ? TAG_TRUE : TAG_FALSE;
        return 0;
    }
    if (PyFloat_Check(value)) {
        *e->p = TAG_F64;
        store_f64(e->p + 1, PyFloat_AS_DOUBLE(value));
        e->p += 9;
        return 0;
    }
    if (PyDict_Check(value)) return encode_nested(e, value, false);
    if (PyList_Check(value) || PyTuple_Check(value)) return encode_nested(e, value, true);
    if (PyUnicode_Check(value)) return encode_text(e, value);
    if (PyLong_Check(value)) return encode_int(e, value);
    if (PyBytes_Check(value))
        return encode_bytes(e, PyBytes_AS_STRING(value), (size_t)PyBytes_GET_SIZE(value),
                            TAG_BYTES8, TAG_BYTES32);
    if (pytime_check(value)) return encode_time(e, value);
    return encode_rare(e, value);
}

static int reject_name(encoder *e, PyObject *key) {
    if (e->top) e->top = e->top->up;  /* the path ends at the dict that holds the name */
    if (!PyUnicode_Check(key))
        return reject(e, "field names must be strings, got %.100s", Py_TYPE(key)->tp_name);
    if (!PyErr_ExceptionMatches(PyExc_UnicodeEncodeError)) return -1;
    PyErr_Clear();
    return reject(e, "field names must be valid Unicode, got a lone surrogate in %R", key);
}

/* Encode a name whose str is not cached yet, or that is written inline. Names that begin with $
 * never get a number, so all of them pass through here. */
static int encode_new_name(encoder *e, PyObject *key) {
    const uint8_t *bytes;
    size_t size;
    if (!PyUnicode_Check(key)) return reject_name(e, key);
    if (!PyUnicode_CheckExact(key)) e->ran_python = true;  /* equal strings may be distinct keys */
    bool dollar = PyUnicode_GET_LENGTH(key) && PyUnicode_READ_CHAR(key, 0) == '$';
    if (dollar && !e->depth) {
        e->top = NULL;
        return reject(e, "top-level field names must not start with $, got '%.200U'. Use update() "
                         "to apply operators", key);
    }
#ifdef Py_GIL_DISABLED
    e->ran_python = true;  /* interning may block, which releases the dict's lock */
#endif
    if (pynames_number(e->names, key, !dollar, &e->last, &bytes, &size) < 0)
        return reject_name(e, key);
    if (ensure(e, size + 2 * FIELD_RESERVE) < 0) return -1;
    e->p = varint_write(e->p, e->last);
    if (e->last) return 0;
    e->p = varint_write(e->p, (uint32_t)size);
    memcpy(e->p, bytes, size);
    e->p += size;
    return 0;
}

/* Fast path for a field with a cached name, usually the successor of the previous number, and a
 * plain value. Returns the byte after the field, or NULL if the slow path is needed. */
VEL_INLINE uint8_t *plain_field_write(const encoder *e, uint8_t *p, uint32_t *last, PyObject *key,
                                      PyObject *value) {
    if ((size_t)(e->end - p) < FIELD_RESERVE + SHORT_SIZE_MAX || !PyUnicode_CheckExact(key))
        return NULL;
    uint32_t number = pynames_known(e->names, key, *last + 1);
    if (!number || number >= 0x80) return NULL;
    *p = (uint8_t)number;
    uint8_t *next = plain_write(p + 1, value);
    if (next) *last = number;
    return next;
}

static int encode_field(encoder *e, PyObject *key, PyObject *value) {
    uint32_t number =
        vel_likely(PyUnicode_CheckExact(key)) ? pynames_known(e->names, key, e->last + 1) : 0;
    if (vel_unlikely(ensure(e, 2 * FIELD_RESERVE) < 0)) return -1;
    if (vel_unlikely(!number)) {
        if (encode_new_name(e, key) < 0) return -1;
    } else {
        e->last = number;
        e->p = varint_write(e->p, number);
    }
    return encode_value(e, value);
}

static int walk_fields(encoder *e, PyObject *dict, frame *here) {
    PyObject *key, *value;
    Py_ssize_t position = 0, written = 0, count = PyDict_GET_SIZE(dict);
    if ((uint64_t)count > BODY_SIZE_MAX) return grow(e, SIZE_MAX);
    uint8_t *p = varint_write(e->p, (uint32_t)count);
    uint32_t last = e->last;
    pydict_view view = pydict_view_of(dict);
    for (; pydict_next(&view, &position, &key, &value); written++) {
        uint8_t *next = plain_field_write(e, p, &last, key, value);
        if (vel_likely(next != NULL)) {
            p = next;
            continue;
        }
        e->p = p;
        e->last = last;
        /* Encoding may run code that changes the dict and drops its references. */
        here->key = Py_NewRef(key);
        Py_INCREF(value);
        int failed = encode_field(e, key, value);
        Py_DECREF(value);
        Py_DECREF(key);
        if (vel_unlikely(failed)) return -1;
        p = e->p;
        last = e->last;
        view = pydict_view_of(dict);
    }
    e->p = p;
    e->last = last;
    e->top = here->up;
    if (vel_unlikely(written != count || PyDict_GET_SIZE(dict) != count))
        return reject(e, "the dict was modified while it was being stored");
    return 0;
}

static int encode_fields(encoder *e, PyObject *dict) {
    frame here = {.up = e->top};
    int failed;
    e->top = &here;
    LOCK_CONTAINER(dict);
    failed = walk_fields(e, dict, &here);
    UNLOCK_CONTAINER();
    return failed;
}

/* Requires: FIELD_RESERVE bytes reserved. */
static int encode_top(encoder *e, PyObject *fields) {
    if (PyDict_CheckExact(fields)) return encode_fields(e, fields);
    int mapping = PyDict_Check(fields) ? 1 : PyObject_IsInstance(fields, mapping_type);
    if (mapping < 0) return -1;
    if (!mapping)
        return reject(e, "fields must be a dict or another Mapping, got %.100s",
                      Py_TYPE(fields)->tp_name);
    return encode_mapping(e, fields);
}

static int encode_begin(encoder *e, vel_names *names, vel_buffer *out) {
    if (vel_unlikely(buffer_reserve(out, FIELD_RESERVE) != VEL_OK)) {
        PyErr_NoMemory();
        return -1;
    }
    *e = (encoder){.p = out->data + out->size, .end = out->data + out->capacity, .out = out,
                   .names = names, .start = out->size};
    return 0;
}

static int encode_end(encoder *e, int failed) {
    vel_buffer *out = e->out;
    size_t start = e->start, where;
    const char *why;
    if (!failed) {
        out->size = (size_t)(e->p - out->data);
        if (out->size - start > BODY_SIZE_MAX) failed = grow(e, 0);
    }
    if (!failed && e->ran_python && body_validate(out->data + start, out->size - start,
                                                  names_count(e->names), &where, &why))
        failed = reject(&(encoder){0},
                        "the document has a duplicate field, or was modified while it was being "
                        "stored");
    if (failed) out->size = start;
    return failed;
}

int body_encode(PyObject *fields, vel_names *names, vel_buffer *out) {
    encoder e;
    if (encode_begin(&e, names, out) < 0) return -1;
    return encode_end(&e, encode_top(&e, fields));
}

int value_encode(PyObject *value, vel_names *names, vel_buffer *out) {
    /* Encode a body of one field with an empty inline name, so that encode_end can validate it. */
    static const uint8_t head[] = {1, 0, 0};
    encoder e;
    if (encode_begin(&e, names, out) < 0) return -1;
    for (size_t i = 0; i < sizeof head; i++) *e.p++ = head[i];
    if (ensure(&e, FIELD_RESERVE) < 0 || encode_end(&e, encode_value(&e, value)) < 0) return -1;
    memmove(out->data + e.start, out->data + e.start + sizeof head,
            out->size - e.start - sizeof head);
    out->size -= sizeof head;
    return 0;
}
