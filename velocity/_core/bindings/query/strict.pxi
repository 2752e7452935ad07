# What the usage checks know of a collection, and the paths that its strict schema may lack.
# Included by engine.pyx.

ASSIGNING_OPERATORS = frozenset(
    "$set $setOnInsert $inc $mul $min $max $bit $push $addToSet $currentDate".split())


@cython.final
cdef class Findings:
    cdef public bint may_be_strict
    # Never reassigned: on free-threaded builds, other threads may be reading them.
    cdef readonly set converting, passed

    def __cinit__(self):
        self.converting, self.passed = set(), set()


cpdef int check_paths(object handle, object filter, object sort, object fields, object update,
                      bint may_wait=True) except -1:
    cdef Findings known = handle._findings
    if known.may_be_strict and not (
            have_passed(known.passed, filter, 0) and have_passed(known.passed, sort, 0)
            and have_passed(known.passed, fields, 0) and only_assigns(update)):
        arguments = {"filter": filter, "sort": sort, "fields": fields, "update": update}
        handle._check_paths(arguments, may_wait)
    return 0


cdef inline int check_update_paths(CollectionBase c, object update) except -1:
    if isinstance(c, QueryBase) and (<QueryBase>c)._findings.may_be_strict:
        check_paths(c, None, None, None, update)
    return 0


cdef bint have_passed(set passed, object paths, int depth) except -1:
    """Whether a filter, a sort or a projection certainly has only these paths."""
    if paths is None or type(paths) is int:  # a direction
        return True
    if type(paths) is str:
        return paths in passed
    if depth > OPERAND_DEPTH_MAX or type(paths) not in (dict, list, tuple):
        return False
    for each in paths:
        if type(paths) is dict and each in ("$and", "$or", "$nor"):
            each = (<dict>paths)[each]
        if not have_passed(passed, each, depth + 1):
            return False
    return True


cdef bint only_assigns(object update) except -1:
    if type(update) is not dict:
        return update is None
    return not dict_has_operators(update) or ASSIGNING_OPERATORS.issuperset(update)
