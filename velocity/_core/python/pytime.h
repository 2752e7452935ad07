/* pytime.h: converts dates and datetimes to microseconds since 1970 and back.
 *
 * All functions require an attached thread state, and that pytime_init was called. Thread-safe:
 * only pytime_init sets state.
 */
#ifndef VEL_PYTIME_H
#define VEL_PYTIME_H

#include <Python.h>

#include "base/base.h"

/* Returns 0, or -1 with an exception. */
int pytime_init(void);

bool pytime_check(PyObject *value);
/* Whether the value is a date, and not a datetime. */
bool pydate_check(PyObject *value);
/* Whether a datetime is the later of two with the same local time, which compare equal in
 * Python. */
bool pytime_is_folded(PyObject *value);
/* Whether a datetime has a tzinfo. */
bool pytime_has_zone(PyObject *value);
/* Create a datetime for an instant, in UTC unless that year is out of datetime's range. */
PyObject *pytime_make_instant(int64_t utc_us);

/* Split a datetime into microseconds since 1970 UTC and microseconds east of UTC. Returns 1, 0 if
 * it is naive, or -1 with an exception. Sets *ran_python if its tzinfo may have run Python code. */
int pytime_read(PyObject *value, int64_t *utc_us, int64_t *east_us, bool *ran_python);

/* Create a datetime. Requires: time_valid(utc_us, east_us). Returns a new reference, or NULL with
 * an exception. */
PyObject *pytime_make(int64_t utc_us, int64_t east_us);

/* The microseconds since 1970 of a date, or of a datetime without regard to its zone. */
int64_t pytime_read_naive(PyObject *value);
/* Create a date for TAG_DATE, or else a naive datetime. Otherwise like pytime_make. */
PyObject *pytime_make_naive(uint8_t tag, int64_t us);

/* Whether a rejected value is a missing-value marker: pandas' NaT and NA, or numpy's NaT and
 * masked. Other numpy times have already been converted. */
bool pytime_is_missing(PyObject *value);

#endif
