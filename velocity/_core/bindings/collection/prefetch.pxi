# Prefetches the table entries of ids. Included by engine.pyx.

from libc.stdlib cimport calloc

DEF PREFETCH_STEP = 4096  # tags between two checks of the limits

cdef extern from "keydir/prefetch.h" nogil:
    ctypedef struct radix_item:
        uint64_t key, value
    uint64_t c_prefetch_capacity "prefetch_capacity"(const vel_engine *e)
    bint prefetch_saves_reads(const vel_engine *e, const vel_collection *c, uint64_t count)
    size_t prefetch_sort(radix_item *items, radix_item *spare, size_t count)
    void prefetch_tags(vel_engine *e, vel_collection *c, const radix_item *tags, size_t count)


def prefetch_capacity(CollectionBase c not None):
    return c_prefetch_capacity(c.e)


def prefetch_ids(CollectionBase c not None, list ids not None):
    cdef size_t at = 0, count = len(ids)
    cdef const char *bytes
    cdef Py_ssize_t size
    c._check()
    if not prefetch_saves_reads(c.e, c.c, count):
        return
    c._before_waiting()
    before_commit_wait()
    cdef radix_item *items = <radix_item *>calloc(2 * count, sizeof(radix_item))
    if items == NULL:
        return
    try:
        for at in range(count):
            bytes = id_bytes(ids[at], &size)
            items[at].key = engine_hash(c.e, bytes, size)
        count = prefetch_sort(items, items + count, count)
        for at in range(0, count, PREFETCH_STEP):
            check_limits()
            with nogil:
                if not engine_enter(c.e):
                    prefetch_tags(c.e, c.c, items + at, min(count - at, <size_t>PREFETCH_STEP))
                    engine_leave(c.e)
                gil_request()
            gil_acquired()
    finally:
        free(items)
