/* pynames.h: maps between name numbers and str objects.
 *
 * The keys of documents are nearly always the same few str objects. names->objects finds the number
 * of a str, first by its address, then by its cached hash. The entry of a name holds its interned
 * str. Both keep strong references until names_free, so an address is never reused by another str.
 *
 * All functions require an attached thread state. Threads: readers take no lock. names->lock guards
 * writes, and no Python code runs under it. Safe on free-threaded builds.
 */
#ifndef VEL_PYNAMES_H
#define VEL_PYNAMES_H

#include <Python.h>

#include "value/names.h"

typedef struct {
    PyObject *object;  /* owned; NULL: the slot is empty; stored last (release) */
    uint32_t hash;     /* low half of the str's hash */
    uint32_t number;
} pynames_slot;

typedef struct pynames_table {
    struct pynames_table *older;  /* kept for concurrent readers */
    size_t mask;                  /* slots - 1 */
    size_t used;                  /* at most half of the slots; names->lock */
    pynames_slot slots[];
} pynames_table;

/* Create and cache the str of `number`. Returns a borrowed reference, or NULL with an exception. */
PyObject *pynames_make(vel_names *n, uint32_t number);

/* The str of `number` (1..names_count): borrowed from n, NULL with an exception. */
VEL_INLINE PyObject *pynames_object(vel_names *n, uint32_t number) {
    PyObject *object = atomic_get_acquire(&names_entry(n, number)->object);
    return vel_likely(object) ? object : pynames_make(n, number);
}

/* The slow path of pynames_known: a hash table lookup. Never raises. */
uint32_t pynames_known_equal(const vel_names *n, PyObject *name);

/* Whether `name` is the cached str of `number`, by identity. `number` is >= 1 and may be unused. */
VEL_INLINE bool pynames_is(const vel_names *n, PyObject *name, uint32_t number) {
    return number <= names_count(n) &&
           atomic_get_relaxed(&names_entry(n, number)->object) == (void *)name;
}

/* The number of an exact str, or 0 if no equal str is cached, even if the name has a number.
 * `likely` is a guess (0: none), since similar documents have the same field order. Never
 * raises. */
VEL_INLINE uint32_t pynames_known(const vel_names *n, PyObject *name, uint32_t likely) {
    if (likely && pynames_is(n, name, likely)) return likely;
    return pynames_known_equal(n, name);
}

/* The UTF-8 bytes of a str, owned by the str. Returns NULL with an exception, such as
 * UnicodeEncodeError for a lone surrogate. */
const uint8_t *pynames_bytes(PyObject *name, size_t *size);

/* Look up the number of a str or str subclass; with `add`, a new name is assigned one. If *number
 * is 0, the name is inline or, without `add`, possibly unknown; *bytes and *size then hold it.
 * Returns 0, or -1 with an exception. */
int pynames_number(vel_names *n, PyObject *name, bool add, uint32_t *number,
                   const uint8_t **bytes, size_t *size);

/* Whether a dict is an update with operators: one of its keys starts with $. Never raises. */
bool dict_has_operators(PyObject *dict);
/* Whether one of a dict's keys contains a dot, or is "_id". Never raises. */
bool dict_has_paths(PyObject *dict);
/* True only if a filter has nothing but integers, None and strings that cannot begin a number or a
 * date, in at most `levels` of nested dicts, and its id is a string. Never raises. */
bool dict_has_plain_operands(PyObject *dict, int levels);

#endif
