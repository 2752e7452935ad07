# The open `with` blocks of transactions, for the warning about a write that bypasses one. Included
# by engine.pyx.

cdef extern from "python/pyobject.h":
    void *pyobject_thread()
    void *pyobject_context()

cdef extern from "Python.h":
    void *PyEval_GetFrame()

cdef list OPEN_BLOCKS = []


@cython.final
@cython.no_gc
@cython.freelist(8)
cdef class _Block:
    cdef object transaction
    cdef object frame    # that has the `with` statement
    cdef void *thread
    cdef void *context   # tells the tasks of one thread apart; may be NULL


cpdef void open_block(object transaction, object frame) except *:
    """Record that a frame of this thread has entered the transaction's block."""
    cdef _Block block = _Block.__new__(_Block)
    block.transaction, block.frame = transaction, frame
    block.thread, block.context = pyobject_thread(), pyobject_context()
    OPEN_BLOCKS.append(block)


cdef inline int open_callers_block(object transaction) except -1:
    cdef void *frame = PyEval_GetFrame()
    open_block(transaction, None if frame == NULL else <object>frame)
    return 0


cpdef void close_block(object transaction) except *:
    cdef Py_ssize_t at
    with cython.critical_section(OPEN_BLOCKS):
        for at in range(len(OPEN_BLOCKS) - 1, -1, -1):
            if (<_Block>OPEN_BLOCKS[at]).transaction is transaction:
                OPEN_BLOCKS.pop(at)
                break


cpdef inline void check_write(object handle) except *:
    """Warn if the caller is in a transaction block of the database that has this collection."""
    if len(OPEN_BLOCKS):
        check_blocks(handle)


cdef int check_blocks(object handle) except -1:
    cdef _Block block
    cdef list own = None
    cdef void *thread = pyobject_thread()
    cdef void *context = pyobject_context()
    with cython.critical_section(OPEN_BLOCKS):
        for block in OPEN_BLOCKS:
            if block.thread == thread and (block.context == NULL or block.context == context):
                own = [block] if own is None else [*own, block]
    if own is not None:
        if isinstance(handle, CollectionBase) and (<CollectionBase>handle)._waiting is not None:
            handle = (<CollectionBase>handle)._waiting
        name = handle.name
        check_outside_blocks(name, {
            block.frame for block in own
            if not block.transaction._ended and block.transaction._db._handles.get(name) is handle})
    return 0
