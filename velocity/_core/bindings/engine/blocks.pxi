# The open `with` blocks of transactions, which reject a write that bypasses them. Included by
# engine.pyx.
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


@after_fork
def _forget_blocks():
    BLOCKS.next = None


cpdef tuple own_blocks():
    cdef _Block block
    cdef tuple own = ()
    if BLOCKS.next is None:
        return own
    handle_fork()
    cdef void *context = pyobject_context()
    with cython.critical_section(BLOCKS):
        block = BLOCKS.next
        while block is not None:
            if <void *>block.context == context:
                own += (block.transaction,)
            block = block.next
    return own


cpdef inline int check_write(object target) except -1:
    return BLOCKS.next is not None and check_own_blocks(target)


cdef int check_own_blocks(object target) except -1:
    if isinstance(target, CollectionBase) and (<CollectionBase>target)._waiting is not None:
        target = (<CollectionBase>target)._waiting
    for transaction in own_blocks():
        if not transaction._ended:
            db = transaction._db
            if target is db or getattr(target, "name", None) in db._entries.by_name:
                transaction._check_bypass(target)
    return 0
