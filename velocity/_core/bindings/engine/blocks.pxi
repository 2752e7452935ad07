# The open `with` blocks of transactions, for the warning about a write that bypasses one. Included
# by engine.pyx.
#
# A block belongs to the context (as in contextvars) that entered it. Each thread, asyncio task and
# greenlet has its own.

from cpython.contextvars cimport PyContext_CopyCurrent

cdef extern from "python/pyobject.h":
    void *pyobject_context()


@cython.final
@cython.no_gc
@cython.freelist(8)
cdef class _Block:
    cdef object transaction, context
    cdef _Block next


cdef _Block BLOCKS = _Block.__new__(_Block)  # the head of their list, and its lock


cpdef void open_block(object transaction) except *:
    cdef _Block block = _Block.__new__(_Block)
    if pyobject_context() == NULL:
        PyContext_CopyCurrent()  # creates the current context
    block.transaction, block.context = transaction, <object>pyobject_context()
    with cython.critical_section(BLOCKS):
        block.next, BLOCKS.next = BLOCKS.next, block


cpdef void close_block(object transaction) except *:
    cdef _Block before = BLOCKS, block
    with cython.critical_section(BLOCKS):
        while (block := before.next) is not None and block.transaction is not transaction:
            before = block
        if block is not None:
            before.next = block.next


cpdef inline int check_write(object handle) except -1:
    """Warn if the caller is in a transaction block of the database that has this collection."""
    if is_in_block(handle):
        warn_outside_transaction(handle.name)
    return 0


cdef inline bint is_in_block(object handle) except -1:
    return BLOCKS.next is not None and has_own_block(handle)


cdef bint has_own_block(object handle) except -1:
    cdef _Block block
    cdef tuple own = ()
    cdef void *context = pyobject_context()
    with cython.critical_section(BLOCKS):
        block = BLOCKS.next
        while block is not None:
            if <void *>block.context == context:
                own += (block.transaction,)
            block = block.next
    for transaction in own:
        if isinstance(handle, CollectionBase) and (<CollectionBase>handle)._waiting is not None:
            handle = (<CollectionBase>handle)._waiting
        if not transaction._ended and transaction._db._handles.get(handle.name) is handle:
            return True
    return False
