# The usage checks of a call of any handle, which passes what remains of them to py/api/checks.
# Included by engine.pyx.

from cpython.iterator cimport PyIter_Check


cpdef object checked_query(object handle, object query, bint may_wait=True):
    return handle._checked_query(query, may_wait) if needs_review(handle, query) else query


cdef bint needs_review(object handle, object query) except -1:
    """Make the checks that need only a filter or a pipeline. Return whether others remain."""
    if isinstance(query, (list, tuple)):
        check_skips(query, ROWS_OF_COLLECTION, 0)
        if not query or not isinstance(query[0], (dict, Mapping)):
            return False
        query = query[0].get("$match")
    cdef Findings known = handle._findings
    return not has_plain_operands(query, known) and has_open_operands(query, known)


cpdef bint is_output(object stage) except -1:
    return isinstance(stage, Mapping) and ("$out" in stage or "$merge" in stage)


cdef inline bint has_output(object query) except -1:
    return isinstance(query, (list, tuple)) and any(map(is_output, query))


cdef object without_iterators(object handle, object query, bint may_wait):
    """Some backends would read an iterator only after the checks. A call that may be repeated in a
    thread must not consume one.
    """
    if not may_have_iterators(query, 0):
        return query
    if not may_wait or getattr(handle, "_waiting", None) is not None:
        raise WouldBlock()
    before_commit_wait()
    return with_lists(query)


cdef bint may_have_iterators(object value, int depth) except -1:
    if not isinstance(value, (dict, list, tuple)):
        return PyIter_Check(value)
    if depth > PIPELINE_DEPTH_MAX:
        return True
    for each in (<dict>value).values() if isinstance(value, dict) else value:
        if may_have_iterators(each, depth + 1):
            return True
    return False


cdef bint are_ordinary(object values) except -1:
    """Whether these arguments of a call by id certainly pass its checks."""
    for each in values:
        if not (each is None or type(each) in (str, int, float, bool) or is_ordinary_update(each)):
            return False
    return True


cdef inline object argument(tuple args, dict kwargs, Py_ssize_t at, str name):
    return args[at] if at < len(args) else kwargs.get(name)


cdef tuple with_argument(tuple args, dict kwargs, Py_ssize_t at, str name, object value):
    if value is argument(args, kwargs, at, name):
        return args
    if at < len(args):
        return args[:at] + (value,) + args[at + 1:]
    kwargs[name] = value
    return args


@cython.final
cdef class CallChecks:
    cdef object of_arguments
    cdef tuple names
    cdef bint writes, takes_update, is_by_id
    cdef readonly str query
    cdef Py_ssize_t query_at

    def __init__(self, method, tuple names, of_arguments):
        self.of_arguments, self.names = of_arguments, names
        self.writes, self.takes_update = method.writes_documents, method._takes_update
        self.is_by_id = method.by_id == "one"
        for name in ("filter", "pipeline"):
            if name in names:
                self.query, self.query_at = name, names.index(name)

    cpdef dict by_name(self, tuple args, dict kwargs):
        return dict(zip(self.names, args), **kwargs)

    def apply(self, handle, tuple args, dict kwargs, bint may_wait=True):
        if self.takes_update:
            update = without_unset(argument(args, kwargs, 1, self.names[1]))
            args = with_argument(args, kwargs, 1, self.names[1], update)
        if self.query is not None:
            query = argument(args, kwargs, self.query_at, self.query)
            query = without_iterators(handle, query, may_wait)
            args = with_argument(args, kwargs, self.query_at, self.query, query)
        if self.of_arguments is not None and not (
                self.is_by_id and are_ordinary(args)
                and (not kwargs or are_ordinary(kwargs.values()))):
            self.of_arguments(handle, *args, **kwargs)
        if self.writes or (self.query == "pipeline" and own_blocks() and has_output(query)):
            check_write(handle)
        if self.query is None and not self.takes_update:
            return args
        if (<Findings?>handle._findings).may_be_strict:
            arguments = self.by_name(args, kwargs)
            if self.takes_update:  # its name may be that of a projection
                arguments["update"] = arguments.pop(self.names[1], None)
            handle._check_paths(arguments, may_wait)
        if self.query is not None:
            query = checked_query(handle, query, may_wait)
            args = with_argument(args, kwargs, self.query_at, self.query, query)
        return args


@cython.final
cdef class OperationChecks:
    cdef object of_paths

    def __init__(self, of_paths):
        self.of_paths = of_paths

    def apply(self, db, tuple args, dict kwargs, bint may_wait=True):
        for name, operations in kwargs.items():
            kwargs[name] = self.all_checked(db, operations, may_wait)
        args = tuple([self.all_checked(db, operations, may_wait) for operations in args])
        check_write(db)
        return args

    cdef object all_checked(self, object db, object operations, bint may_wait):
        """Check a list at once, and any other iterable as it is read."""
        if isinstance(operations, (list, tuple)):
            return [self.checked(db, may_wait, each) for each in operations]
        if isinstance(operations, (str, Mapping)) or not isinstance(operations, Iterable):
            return operations
        return map(partial(self.checked, db, may_wait), operations)

    cpdef object checked(self, object db, bint may_wait, object operation):
        """Check a BatchOperation or a comparison. The batch reports a malformed one."""
        if isinstance(operation, dict):
            check_condition((<dict>operation).get("fields"))
            return operation
        fields, update = getattr(operation, "fields", None), None
        if not hasattr(operation, "array_filters"):
            check_condition(fields)
            return operation
        id, filter = operation.id, operation.filter
        if filter is not None and isinstance(filter, Mapping):
            if (filter := without_iterators(db, filter, may_wait)) is not operation.filter:
                operation = operation.__replace__(filter=filter)
            id = filter.get("_id")
        if operation.kind == "update":
            if (update := without_unset(fields)) is not fields:
                operation = operation.__replace__(fields=update)
            check_update(update, id)
        elif fields is not None and not is_ordinary_update(fields):
            if filter is not None and type(fields) is Document:  # which the filter may match
                id = (<Document>fields).id
            check_replacement(operation.collection, id, fields)
        if (filter is None and only_assigns(update)) or not is_checked():
            return operation
        return self.of_paths(db, operation, update, may_wait)
