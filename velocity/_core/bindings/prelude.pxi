# Imports, C declarations, constants and initialization that the includes of engine.pyx share.

cimport cython
from cpython.exc cimport PyErr_CheckSignals
from cpython.mem cimport PyMem_Calloc, PyMem_Free
from cpython.object cimport PyObject, PyTypeObject
from cpython.pycapsule cimport PyCapsule_GetPointer
from cpython.ref cimport Py_INCREF, Py_XDECREF
from libc.stdint cimport INT64_MAX, int64_t, uint8_t, uint32_t, uint64_t
from libc.stdlib cimport free
from libc.string cimport memcmp, memcpy, memmove, memset, strcmp

from velocity._core.core cimport *
from velocity._core.document cimport (
    Document, PyObject_Free, Records, document_begin, document_bytes, document_fields,
    document_mark_part, document_new,
    document_new_many, document_shared, id_bytes, pyobject_new, pyobject_set_dealloc,
    pyobject_steal, records_new,
)
from velocity._core.filter cimport (
    Filter, engine_scan_next, filter_decide, filter_new, filter_resolve, scan_close, vel_filter,
    vel_scan, vel_walk, walk_close,
)

import errno
import math
from datetime import datetime, timedelta
import os
import sys
from collections.abc import Iterable, Mapping
from functools import partial

cdef object AnyTies, is_checked  # in C variables, because every query reads them
from velocity._core.arguments import AnyTies, as_object, each, has_id_order, name_bytes, with_lists
from velocity._core.foreign import has_native, plain, showing_id
from velocity._core.reprs import lazy_repr, query_result_repr
from velocity._core.suggestions import similar
from velocity._core.usage import check_ids, check_offset, is_checked, misplaced_arguments, reject
from velocity._core.errors import (
    HANDLES_KEEP_OPEN, NOTHING_CHANGED, BackupError, ConfigError, ConflictError, CorruptionError,
    DatabaseClosedError, DatabaseLockedError, HistoryLostError, MemoryLimitError, NotFoundError,
    SchemaError, StorageError, QueryError, ReadOnlyError, UnavailableError, UniqueError,
    collection_dropped_error, collection_not_found, database_closed, document_exists,
    document_not_found, lease_lost, snapshot_revoked,
)

cdef extern from "keydir/read.h" nogil:
    ctypedef struct slab_mapping:
        pass
    void slab_release(slab_mapping *m)
    vel_status engine_read_held(vel_engine *e, vel_collection *c, uint64_t hash, const uint8_t *id,
                                size_t id_size, const uint8_t **record, slab_mapping **held)

cdef extern from "eval/sort.h" nogil:
    ctypedef struct vel_sort:
        pass
    vel_status sort_records(vel_sort *s, vel_buffer *records, vel_error *error)

cdef extern from "Python.h":
    object PyUnicode_DecodeUTF8(const char *bytes, Py_ssize_t size, const char *errors)
    Py_UCS4 PyUnicode_READ_CHAR(object text, Py_ssize_t at)

cdef extern from "base/base.h" nogil:
    PyObject *object_get_acquire "atomic_get_acquire"(PyObject **at)
    void object_set_release "atomic_set_release"(PyObject **at, PyObject *o)

epoch_init()
gil_init()
pycodec_init(SchemaError)
pykey_init()

DEF SHARED_MIN = 64 << 10      # bytes: from this size, a document keeps its read buffer
DEF HELD_MIN = 512 << 10       # bytes: from this size, a record is referenced and not copied
DEF BODY_STACK_BYTES = 2048           # stack buffer for one encoded body
DEF ARENA_STACK_BYTES = 16384         # stack buffer for the records of one block
# Documents per shared block of records; any one keeps the block alive.
DEF READ_TOGETHER = 32
DEF SHARED_MAX = 32768         # bytes of a shared block; above this each document gets a copy
DEF DISCARD_STEP = 4 << 20     # bytes of records that are copied before their pages are released
DEF READ_AT_ONCE = 1024        # documents read between GIL yields; fits the CPU caches
DEF READ_BLOCKS = READ_AT_ONCE // READ_TOGETHER
DEF READ_ATTACHED_MAX = 256    # up to this many reads keep the GIL: releasing it costs as much
DEF CHANGES_BUFFER_MAX = 1048576  # bytes of buffer that a feed reader retains between reads
DEF APPLY_ATTACHED_MAX = 128   # a batch with more writes is applied without the GIL
DEF APPLY_ATTACHED_BYTES = 65536  # and so is one with more bytes in its bodies
DEF HANDLE_CLOSED = 1                   # flags of a handle: it is closed,
DEF READ_ONLY = 2              # it rejects writes,
DEF LOCAL_OWNER = 4           # it follows an owner in this process (follower.pxi)
cdef double TTL_MAX = 100 * 365.25 * 86400.0  # seconds
