/* pynames.c: see pynames.h. */
#include "python/pynames.h"

#include "python/pydict.h"

#define TABLE_SLOTS_MIN 16u

static void drop_objects(vel_names *n) {
    for (uint32_t number = 1; number <= n->count; number++) {
        vel_name *name = names_entry(n, number);
        Py_XDECREF((PyObject *)name->object);
        name->object = NULL;
    }
    for (pynames_table *t = n->objects, *older; t; t = older) {
        older = t->older;
        PyMem_RawFree(t);
    }
    n->objects = NULL;
}

static pynames_table *table_new(size_t slots) {
    pynames_table *t = PyMem_RawCalloc(1, sizeof *t + slots * sizeof t->slots[0]);
    if (t) t->mask = slots - 1;
    return t;
}

static void table_put(pynames_table *t, PyObject *object, uint32_t hash, uint32_t number) {
    size_t at = hash & t->mask;
    while (t->slots[at].object) at = (at + 1) & t->mask;
    t->slots[at].hash = hash;
    t->slots[at].number = number;
    atomic_set_release(&t->slots[at].object, object);
}

/* The table to insert into, grown if `used` slots fill it; NULL if out of memory. Requires:
 * lock. */
static pynames_table *table_for_put(vel_names *n, size_t used) {
    pynames_table *t = n->objects;
    if (t && (used + 1) * 2 <= t->mask) return t;
    pynames_table *bigger = table_new(t ? (t->mask + 1) * 2 : TABLE_SLOTS_MIN);
    if (!bigger) return NULL;
    for (size_t i = 0; t && i <= t->mask; i++) {
        const pynames_slot *s = &t->slots[i];
        if (s->object) table_put(bigger, s->object, s->hash, s->number);
    }
    bigger->older = t;
    bigger->used = used;
    uint64_t bytes = sizeof *bigger + (bigger->mask + 1) * sizeof bigger->slots[0];
    atomic_set_relaxed(&n->memory, n->memory + bytes);
    n->drop_objects = drop_objects;
    atomic_set_release(&n->objects, bigger);
    return bigger;
}

PyObject *pynames_make(vel_names *n, uint32_t number) {
    uint32_t size;
    const uint8_t *bytes = names_bytes(n, number, &size);
    PyObject *object = PyUnicode_DecodeUTF8((const char *)bytes, size, "strict");
    if (!object) return NULL;
    /* Interned, so that string literals in the program are this same object. */
    PyUnicode_InternInPlace(&object);
    uint32_t hash = (uint32_t)PyObject_Hash(object);
    vel_name *entry = names_entry(n, number);
    bool full = false;
    PyObject *made = NULL;
    pthread_mutex_lock(&n->lock);
    if (!entry->object) {
        pynames_table *t = table_for_put(n, n->objects ? n->objects->used : 0);
        full = !t;
        if (t) {
            table_put(t, object, hash, number);
            t->used++;
            made = object;
            atomic_set_release(&entry->object, made);
        }
    }
    pthread_mutex_unlock(&n->lock);
    if (!made) Py_DECREF(object);
    if (full) return PyErr_NoMemory();
    return atomic_get_acquire(&entry->object);
}

static bool same_text(PyObject *a, PyObject *b) {
    Py_ssize_t length = PyUnicode_GET_LENGTH(a);
    return length == PyUnicode_GET_LENGTH(b) && PyUnicode_KIND(a) == PyUnicode_KIND(b) &&
           memcmp(PyUnicode_DATA(a), PyUnicode_DATA(b), (size_t)length * PyUnicode_KIND(a)) == 0;
}

uint32_t pynames_known_equal(const vel_names *n, PyObject *name) {
    const pynames_table *t = atomic_get_acquire(&n->objects);
    if (!t) return 0;
    /* A dict key has its hash cached, and hashing an exact str cannot fail. */
    Py_hash_t known = atomic_get_relaxed(&((PyASCIIObject *)name)->hash);
    uint32_t hash = (uint32_t)(vel_likely(known != -1) ? known : PyObject_Hash(name));
    for (size_t at = hash & t->mask;; at = (at + 1) & t->mask) {
        PyObject *object = atomic_get_acquire(&t->slots[at].object);
        if (!object) return 0;
        if (object == name) return t->slots[at].number;
        if (t->slots[at].hash == hash && same_text(object, name)) return t->slots[at].number;
    }
}

const uint8_t *pynames_bytes(PyObject *name, size_t *size) {
    Py_ssize_t n;
    const char *bytes = PyUnicode_AsUTF8AndSize(name, &n);
    *size = bytes ? (size_t)n : 0;
    return (const uint8_t *)bytes;
}

int pynames_number(vel_names *n, PyObject *name, bool add, uint32_t *number,
                   const uint8_t **bytes, size_t *size) {
    *bytes = pynames_bytes(name, size);
    if (!*bytes) return -1;
    if (!add) {
        *number = names_find(n, *bytes, *size);
    } else if (names_add(n, *bytes, *size, number) != VEL_OK) {
        PyErr_NoMemory();
        return -1;
    }
    /* Cache the str, so that later lookups take the fast path. */
    return *number && !pynames_object(n, *number) ? -1 : 0;
}

VEL_INLINE bool is_operator(PyObject *key) {
    if (vel_likely(PyUnicode_CheckExact(key) && PyUnicode_IS_COMPACT_ASCII(key)))
        return *(const char *)((const PyASCIIObject *)(const void *)key + 1) == '$';
    return PyUnicode_Check(key) && PyUnicode_GET_LENGTH(key) && PyUnicode_READ_CHAR(key, 0) == '$';
}

static bool is_path(PyObject *key) {
    if (vel_unlikely(!PyUnicode_CheckExact(key) || !PyUnicode_IS_COMPACT_ASCII(key)))
        return PyUnicode_Check(key) && (PyUnicode_FindChar(key, '.', 0, PY_SSIZE_T_MAX, 1) >= 0 ||
                                        PyUnicode_EqualToUTF8(key, "_id"));
    const char *at = (const char *)((const PyASCIIObject *)(const void *)key + 1);
    if (vel_unlikely(*at == '_') && !strcmp(at, "_id")) return true;
    while (*at && *at != '.') at++;
    return *at;
}

VEL_INLINE bool any_key(PyObject *dict, bool (*test)(PyObject *key)) {
    PyObject *key, *value;
    Py_ssize_t position = 0;
    bool has = false;
    LOCK_CONTAINER(dict);
    pydict_view view = pydict_view_of(dict);
    while (!has && pydict_next(&view, &position, &key, &value))
        has = test(key);
    UNLOCK_CONTAINER();
    return has;
}

bool dict_has_operators(PyObject *dict) { return any_key(dict, is_operator); }

bool dict_has_paths(PyObject *dict) { return any_key(dict, is_path); }

static bool is_plain_operand(PyObject *value, bool is_id, int levels) {
    if (PyUnicode_CheckExact(value))
        return is_id || (PyUnicode_GET_LENGTH(value) && PyUnicode_READ_CHAR(value, 0) > '9');
    if (is_id) return false;
    if (PyDict_CheckExact(value)) return levels && dict_has_plain_operands(value, levels - 1);
    return PyLong_CheckExact(value) || PyBool_Check(value) || value == Py_None;
}

bool dict_has_plain_operands(PyObject *dict, int levels) {
    PyObject *key, *value;
    Py_ssize_t position = 0;
    bool is_plain = true;
    LOCK_CONTAINER(dict);
    pydict_view view = pydict_view_of(dict);
    while (is_plain && pydict_next(&view, &position, &key, &value)) {
        is_plain = PyUnicode_CheckExact(key) &&
                   is_plain_operand(value, PyUnicode_GET_LENGTH(key) == 3 && is_path(key), levels);
    }
    UNLOCK_CONTAINER();
    return is_plain;
}
