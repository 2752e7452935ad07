# Passes the paths that a strict schema may lack to py/api/checks/strict.py. Included by engine.pyx.

cdef object STRICT = object()  # in `_passed`, which a handle shares with its views
ASSIGNING_OPERATORS = frozenset(
    "$set $setOnInsert $inc $mul $min $max $bit $push $addToSet $currentDate".split())


cdef inline int check_paths(QueryBase c, object filter, object sort, object fields,
                            object update) except -1:
    cdef set passed = c._passed
    if passed and STRICT in passed and not (
            have_passed(passed, filter, 0) and have_passed(passed, sort, 0)
            and have_passed(passed, fields, 0) and only_assigns(update)):
        c._check_paths({"filter": filter, "sort": sort, "fields": fields, "update": update})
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
