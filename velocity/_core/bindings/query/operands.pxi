# Finds the operands for which a native collection is sampled (py/api/operand_checks.py). Included
# by engine.pyx.

from datetime import date

DEF OPERAND_DEPTH_MAX = 16
DEF OPERANDS_MAX = 256     # examined in one filter
DEF EXACT_SCALE = 65536.0  # a float counts as exact if this multiple is an integer

cdef frozenset COMPARING = frozenset(
    "$and $or $nor $eq $ne $gt $gte $lt $lte $in $nin $all $not $elemMatch".split())


cpdef set doubtful_operands(object filter):
    cdef int left = OPERANDS_MAX
    return add_operands(None, None, filter, 0, &left) if isinstance(filter, dict) else None


cdef set add_operands(set found, object path, object value, int depth, int *left):
    cdef double scaled
    left[0] -= 1
    if depth > OPERAND_DEPTH_MAX or left[0] < 0 or isinstance(value, (str, int)):
        return found
    kind = None
    if isinstance(value, dict):
        for name, item in (<dict>value).items():
            if isinstance(item, (str, int)) or type(name) is not str:
                continue
            if name in COMPARING:
                found = add_operands(found, path, item, depth + 1, left)
            elif not (<str>name).startswith("$"):
                found = add_operands(found, name if path is None else f"{path}.{name}", item,
                                     depth + 1, left)
    elif isinstance(value, (list, tuple, set, frozenset)):
        for item in value:
            if isinstance(item, str) or left[0] < 0:
                break
            found = add_operands(found, path, item, depth + 1, left)
    elif isinstance(value, float):
        scaled = <double>value * EXACT_SCALE
        if -1e18 < scaled < 1e18 and scaled != <double><int64_t>scaled:
            kind = "inexact"
    elif isinstance(value, date):
        kind = "naive" if getattr(value, "tzinfo", None) is None else "aware"
    if kind is not None and path is not None:
        found = set() if found is None else found
        found.add((path, kind))
    return found


cdef inline int check_operands(QueryBase c, object filter) except -1:
    """Warn of operands that miss the sampled values. velocity.aio does that for inline handles."""
    if names_native_types(c.c.names) and c._waiting is None:
        found = doubtful_operands(filter)
        if found is not None and not found <= c._passed_operands and c._check_operands(found):
            c._passed_operands.update(found)
    return 0
