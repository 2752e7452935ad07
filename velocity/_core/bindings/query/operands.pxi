# Rejects operands that cannot be ids, and finds those that need the collection's schema or a sample
# of its documents (py/api/checks/operand_checks.py). Included by engine.pyx.

from datetime import date

from cpython.number cimport PyIndex_Check

DEF OPERAND_DEPTH_MAX = 16
DEF OPERANDS_MAX = 256     # examined in one filter
DEF EXACT_SCALE = 65536.0  # a float counts as exact if this multiple is an integer
DEF YEAR_DIGITS = 4

cdef frozenset COMPARING = frozenset(
    "$and $or $nor $eq $ne $gt $gte $lt $lte $in $nin $all $not $elemMatch".split())
# Date operators whose result is aware only if this argument is.
cdef dict DATE_ARGUMENTS = {"$dateAdd": "startDate", "$dateSubtract": "startDate",
                            "$dateTrunc": "date"}


cdef struct operand_search:
    int left            # values that are still examined
    bint in_expression  # where a schema converts nothing
    PyObject *converting  # the set of fields that are known to convert strings; NULL if empty


def doubtful_operands(handle, filter):
    """Return the path and the kind of such operands, or None. Raises QueryError for an id."""
    return find_operands(filter, handle._findings)


cdef inline bint has_plain_operands(object filter, Findings known) except -1:
    """As most filters have."""
    return not known.converting and type(filter) is dict and dict_has_plain_operands(filter, 1)


cdef bint has_open_operands(object filter, Findings known) except -1:
    found = find_operands(filter, known)
    return found is not None and not found <= known.passed and is_checked()


cdef set find_operands(object filter, Findings known):
    cdef operand_search s = operand_search(OPERANDS_MAX, False, NULL)
    if known.converting:
        s.converting = <PyObject *>known.converting
    if not isinstance(filter, dict):
        if filter is None or not isinstance(filter, Mapping):
            return None
        filter = dict(filter)
    return add_operands(None, None, filter, 0, &s)


cdef set add_operands(set found, object path, object value, int depth, operand_search *s):
    s.left -= 1
    if depth > OPERAND_DEPTH_MAX or s.left < 0 or isinstance(value, int):
        return found
    if isinstance(value, dict):
        for name, item in (<dict>value).items():
            if type(name) is not str:
                continue
            if path is None and is_id_field(<str>name):
                check_id_operand(item, False, depth)
            elif isinstance(item, int) or (
                    isinstance(item, str) and not may_be_typed(path or name, item, s)):
                continue
            elif not (<str>name).startswith("$"):
                found = add_operands(found, name if path is None else f"{path}.{name}", item,
                                     depth + 1, s)
            elif name in COMPARING:
                found = add_operands(found, path, item, depth + 1, s)
            elif name == "$expr":
                s.in_expression = True
                found = add_compared(found, item, depth + 1, s)
                s.in_expression = False
    elif isinstance(value, (list, tuple, set, frozenset)):
        for item in value:
            found = add_operands(found, path, item, depth + 1, s)
            if isinstance(item, str) or s.left < 0:
                break
    elif path is not None and (kind := operand_kind(path, value, s)) is not None:
        found = set() if found is None else found
        found.add((path, kind))
    return found


cdef str operand_kind(str path, object value, const operand_search *s):
    cdef double scaled
    if isinstance(value, str):
        return "text" if may_be_typed(path, value, s) and is_convertible(path, s) else None
    if isinstance(value, float):
        scaled = <double>value * EXACT_SCALE
        if -1e18 < scaled < 1e18 and scaled != <double><int64_t>scaled:
            return "float" if is_convertible(path, s) else "inexact"
    elif isinstance(value, date) or type(value).__name__ == "datetime64":
        return "naive" if getattr(value, "tzinfo", None) is None else "aware"
    return None


cdef inline bint is_convertible(str path, const operand_search *s) except -1:
    return not s.in_expression and "." not in path


cdef inline bint may_be_typed(object path, object value, const operand_search *s) except -1:
    """Whether a field converts a string. Another process may have changed the schema, so also
    whether the string starts like a date, or could be a decimal.
    """
    cdef str text = <str>value
    cdef Py_ssize_t i
    cdef Py_UCS4 each
    if s.converting != NULL and path in <object>s.converting:
        return True
    for i in range(PyUnicode_GET_LENGTH(text)):
        each = text[i]
        if 0 < i <= YEAR_DIGITS and each in u"-/":
            return True
        if not (u"0" <= each <= u"9" or each in u"+-.eE"):
            return False
    return True


cdef inline bint is_id_field(str name) except -1:
    return PyUnicode_GET_LENGTH(name) == 3 and name == "_id"


cdef int check_id_operand(object value, bint takes_list, int depth) except -1:
    """Values of other classes, such as patterns and UUIDs, can stand for strings, and None for
    the lack of an id.
    """
    if isinstance(value, str) or depth > OPERAND_DEPTH_MAX:
        return 0
    if isinstance(value, dict) and has_operators(value):
        for name, item in (<dict>value).items():
            if name in COMPARING:
                check_id_operand(item, name in ("$in", "$nin", "$all"), depth + 1)
    elif takes_list:  # the filter's compiler rejects anything else
        for item in value if isinstance(value, (list, tuple, set, frozenset)) else ():
            check_id_operand(item, False, depth + 1)
    elif PyIndex_Check(value) or isinstance(value, (float, bytes, datetime, dict, list, tuple)):
        remedy = "Use {'$in': ids}" if isinstance(value, (list, tuple)) else "Use str(id)"
        reject(QueryError(f"an operand of '_id' must be a string, got {value!r:.80}. {remedy}"))
    return 0


cdef set add_compared(set found, object expression, int depth, operand_search *s):
    """Add the constants that an expression compares with fields."""
    s.left -= 1
    if depth > OPERAND_DEPTH_MAX or s.left < 0 or type(expression) is not dict:
        return found
    for name, arguments in (<dict>expression).items():
        if name == "$and" or name == "$or" or name == "$not":
            for each in arguments if type(arguments) is list else [arguments]:
                found = add_compared(found, each, depth + 1, s)
        elif name in COMPARING and type(arguments) is list and len(<list>arguments) == 2:
            field, value = innermost_date(arguments[0]), innermost_date(arguments[1])
            if is_field_path(value):
                field, value = value, field
            if type(value) is str and value == "$$NOW":
                value = datetime.now(UTC)
            if is_field_path(field) and not isinstance(value, (dict, str, int)):
                found = add_operands(found, (<str>field)[1:], value, depth + 1, s)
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


cdef inline object checked_filter(QueryBase c, object filter, object sort, object fields,
                                  object update):
    """Like `check_paths` and then `checked_query`."""
    if c._findings.may_be_strict:
        check_paths(c, filter, sort, fields, update)
    if has_plain_operands(filter, c._findings) or not has_open_operands(filter, c._findings):
        return filter
    return c._checked_query(filter, True)
