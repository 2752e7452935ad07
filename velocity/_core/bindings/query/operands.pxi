# Finds the operands for which a native collection is sampled (py/api/checks/operand_checks.py).
# Included by engine.pyx.

from datetime import date

DEF OPERAND_DEPTH_MAX = 16
DEF OPERANDS_MAX = 256     # examined in one filter
DEF EXACT_SCALE = 65536.0  # a float counts as exact if this multiple is an integer

cdef frozenset COMPARING = frozenset(
    "$and $or $nor $eq $ne $gt $gte $lt $lte $in $nin $all $not $elemMatch".split())
# Date operators whose result is aware only if this argument is.
cdef dict DATE_ARGUMENTS = {"$dateAdd": "startDate", "$dateSubtract": "startDate",
                            "$dateTrunc": "date"}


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
            elif name == "$expr":
                found = add_compared(found, item, depth + 1, left)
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


cdef set add_compared(set found, object expression, int depth, int *left):
    """Add the constants that an expression compares with fields."""
    left[0] -= 1
    if depth > OPERAND_DEPTH_MAX or left[0] < 0 or type(expression) is not dict:
        return found
    for name, arguments in (<dict>expression).items():
        if name == "$and" or name == "$or" or name == "$not":
            for each in arguments if type(arguments) is list else [arguments]:
                found = add_compared(found, each, depth + 1, left)
        elif name in COMPARING and type(arguments) is list and len(<list>arguments) == 2:
            field, value = innermost_date(arguments[0]), innermost_date(arguments[1])
            if is_field_path(value):
                field, value = value, field
            if type(value) is str and value == "$$NOW":
                value = datetime.now(UTC)
            if is_field_path(field) and not isinstance(value, (dict, str, int)):
                found = add_operands(found, (<str>field)[1:], value, depth + 1, left)
    return found


cdef inline bint is_field_path(object value) except -1:
    return type(value) is str and (<str>value).startswith("$") and not (<str>value).startswith("$$")


cdef object innermost_date(object expression):
    """Remove the operators of DATE_ARGUMENTS from around an expression."""
    for _ in range(OPERAND_DEPTH_MAX):
        if type(expression) is not dict or len(<dict>expression) != 1:
            break
        for name, arguments in (<dict>expression).items():
            if type(arguments) is not dict or name not in DATE_ARGUMENTS:
                return expression
            expression = (<dict>arguments).get(DATE_ARGUMENTS[name])
    return expression


cdef inline int check_operands(QueryBase c, object filter) except -1:
    """Warn of operands that miss the sampled values. velocity.aio does that for inline handles."""
    if names_native_types(c.c.names) and c._waiting is None:
        found = doubtful_operands(filter)
        if found is not None and not found <= c._passed_operands and c._check_operands(found):
            c._passed_operands.update(found)
    return 0
