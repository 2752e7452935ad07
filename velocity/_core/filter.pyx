"""Filters in MongoDB's query language, compiled once and evaluated on encoded documents."""

cimport cython
from libc.stdint cimport UINT64_MAX, uint8_t, uint32_t
from libc.string cimport memset

from velocity._core.core cimport (
    VEL_E_INVALID, VEL_E_NOMEM, VEL_E_PYTHON, body_decode, body_encode, buffer_free,
    names_free, names_new, pycodec_init, record_read, value_encode, vel_align8, vel_record,
)
from velocity._core.limits cimport check_limits, limits_attach, offer_gil_at

import re
from collections.abc import Mapping

from velocity._core.errors import QueryError, SchemaError
from velocity._core.foreign import plain
from velocity._core.filter_arguments import (
    BITS, DOCUMENT_OPERATORS, bits_argument, kind_of, listed, literal_of, mod_argument,
    native_source, operand_of, operators_in, pattern_finder, pattern_in, pattern_parts,
    size_argument, truth, type_bits, unknown_operator, unknown_top_level_operator,
)
from velocity._core.filter_errors import (
    ArgumentError, LocatedError, inside, of_field, of_operator, on_field,
)

cdef extern from "value/value_order.h" nogil:
    int c_value_order "value_order"(const vel_names *names, const uint8_t *a, const uint8_t *a_end,
                                    const uint8_t *b, const uint8_t *b_end)

cdef extern from "eval/filter.h" nogil:
    vel_status filter_set_pattern(vel_filter *f, uint32_t node, const uint8_t *text, size_t size,
                                  uint32_t flags)
    vel_status filter_decide_record(vel_filter *f, const vel_record *r,
                                    c_bool *matches) except VEL_E_PYTHON
    vel_status filter_set_program(vel_filter *f, uint32_t node, const uint8_t *code, size_t size)

cdef extern from "python/pyquery.h":
    str query_pattern_prefix(object pattern, c_bool *is_all)

cdef extern from "Python.h":
    Py_UCS4 PyUnicode_READ_CHAR(object text, Py_ssize_t at)
    object PyUnicode_DecodeUTF8(const char *bytes, Py_ssize_t size, const char *errors)

limits_attach()
pycodec_init(SchemaError)

cdef int COMMON_DEPTH = 6  # a value may contain itself
cdef uint32_t SCHEMA_NODES = 1000  # a filter with more leaves further schemas to Python
cdef size_t SEALED_ATTACHED_MAX = 32768  # bytes of values that are sorted with the GIL held
cdef object Pattern = re.Pattern
cdef object _UNCOMPILED = object()  # passed as the spec if the caller compiles the filter
cdef dict ORDERS = {"$eq": ORDER_EQUAL, "$ne": ORDER_LESS | ORDER_GREATER, "$lt": ORDER_LESS,
                    "$lte": ORDER_LESS | ORDER_EQUAL, "$gt": ORDER_GREATER,
                    "$gte": ORDER_GREATER | ORDER_EQUAL}
cdef dict COMPARISONS = {"$eq": FILTER_EQ, "$ne": FILTER_EQ, "$lt": FILTER_LT, "$lte": FILTER_LTE,
                         "$gt": FILTER_GT, "$gte": FILTER_GTE}
cdef dict TESTS = {"all": FILTER_AND, "any": FILTER_OR, "value": FILTER_VALUE,
                   "fields": FILTER_FIELDS, "element": FILTER_ELEMENT_VALUE}


cdef inline bint is_operator(object name):
    """Requires: a str."""
    return len(<str>name) and PyUnicode_READ_CHAR(name, 0) == u"$"


cdef bint is_object(object value):
    if type(value) is str or type(value) is int:  # much faster than the test for a Mapping
        return False
    return type(value) is dict or isinstance(value, Mapping)


cdef bint is_common(object value, int depth) except -1:
    """Return whether a value has only the most common types, so that it needs no conversion."""
    kind = type(value)
    if kind is dict or kind is list or kind is tuple:
        for item in (<dict>value).values() if kind is dict else value:
            if not depth or not is_common(item, depth - 1):
                return False
        return True
    return kind is str or kind is int or kind is float or kind is bool or value is None


cdef bint has_operators(object value) except -1:
    """Return whether a value is an object of operators. Raises QueryError if it mixes in fields."""
    if not is_object(value):
        return False
    for name in value:
        if type(name) is not str or not is_operator(name):
            return operators_in(value)
    return len(value) > 0


cdef bint is_value_condition(object condition) except -1:
    """Return whether an object holds operators on a value, not conditions on its fields."""
    names = [name for name in condition if name not in ("$and", "$or", "$nor")]
    return len(names) > 0 and len(names) == len(condition) and operators_in(condition)


cdef int text_matches(void *context, uint32_t number, const uint8_t *bytes,
                      size_t size) except -1 with gil:
    cdef Filter filter = <Filter>context
    text = PyUnicode_DecodeUTF8(<const char *>bytes, size, NULL)
    return filter._predicates[number](text) is not None


cdef int document_matches(void *context, uint32_t number, const uint8_t *body,
                          size_t size) except -1 with gil:
    cdef Filter filter = <Filter>context
    return bool(filter._predicates[number](body_decode(body, size, filter._names)))


cdef void seal(vel_filter *f) noexcept:
    if f.bytes.size <= SEALED_ATTACHED_MAX:
        filter_seal(f)
    else:
        with nogil:
            filter_seal(f)


def pattern_prefix(pattern):
    """Return the string that all matches of a str or a compiled pattern start with."""
    cdef c_bool is_all
    return query_pattern_prefix(pattern, &is_all)


def value_order(a, b):
    """Compare two values in the total order of all values. Return -1, 0 or 1."""
    cdef vel_buffer values
    cdef vel_names *names = names_new()
    cdef size_t split
    cdef int order
    memset(&values, 0, sizeof(values))
    try:
        if names == NULL:
            raise MemoryError()
        value_encode(a, names, &values)
        split = values.size
        value_encode(b, names, &values)
        order = c_value_order(names, values.data, values.data + split, values.data + split,
                              values.data + values.size)
        return (order > 0) - (order < 0)
    finally:
        names_free(names)
        buffer_free(&values)


@cython.final
cdef class Filter:
    """A compiled filter. Thread-safe.

    A standalone filter matches Python values; one from `Collection._filter` matches that
    collection's documents. An invalid filter raises QueryError with the operator and its location.
    """

    def __cinit__(self, spec):
        memset(&self.f, 0, sizeof(self.f))
        if spec is not _UNCOMPILED:
            self._own()
            self._compile(spec)

    @staticmethod
    def of_value(condition):
        """Compile a filter for `matches_value` from operators, a pattern, a value to compare for
        equality, or an object of conditions on the value's fields.
        """
        cdef Filter self = Filter.__new__(Filter, _UNCOMPILED)
        self._own()
        try:
            if is_object(condition) and not is_value_condition(condition):
                self._conditions(self._add(0, FILTER_FIELDS, 0), condition, 1)
            else:
                self._field(0, 0, condition, 1)
        except (LocatedError, SchemaError) as error:
            raise QueryError.from_error(error) from None
        seal(&self.f)
        return self

    def __dealloc__(self):
        filter_close(&self.f)
        if self._names_own:  # not `_owner`: the garbage collector may have cleared it
            names_free(self._names)

    def matches(self, fields):
        """Return whether a document with these fields matches. Raises SchemaError if they are
        invalid.
        """
        cdef vel_buffer body
        memset(&body, 0, sizeof(body))
        try:
            body_encode(fields, self._names, &body)
            filter_resolve(&self.f)
            return filter_decide(&self.f, body.data, body.size) == 1
        finally:
            buffer_free(&body)

    def matches_value(self, value):
        """Return whether a value matches a filter made by `of_value`."""
        cdef vel_buffer body
        memset(&body, 0, sizeof(body))
        try:
            value_encode(value, self._names, &body)
            filter_resolve(&self.f)
            return filter_decide_value(&self.f, body.data, body.data + body.size) == 1
        finally:
            buffer_free(&body)

    # --- scans

    cdef int scan_begin(self, vel_scan *s, const vel_names *names, object skip, object limit,
                        bint collect) except -1:
        if self.f.names != names:
            raise ValueError("the filter belongs to another collection")
        memset(s, 0, sizeof(s[0]))
        s.filter = &self.f
        s.skip = skip
        s.limit = UINT64_MAX if limit is None else limit
        s.collect = collect
        s.walk.done = not s.limit
        return 0

    cdef int scan_decide(self, vel_scan *s) except -1:
        cdef size_t at = 0, done = 0
        cdef vel_record r
        cdef c_bool matches
        while at < s.unsure.size and s.count < s.limit:
            check_limits()
            done += 1
            offer_gil_at(done)
            record_read(s.unsure.data + at, &r)
            self._check(filter_decide_record(&self.f, &r, &matches))
            if matches:
                self._check(scan_match(s, s.unsure.data + at))
            at += vel_align8(r.size)
        s.unsure.size = 0
        s.walk.done = s.walk.done or s.count >= s.limit
        return 0

    # --- building

    cdef int _own(self) except -1:
        self._names = names_new()
        if self._names == NULL:
            raise MemoryError()
        self._names_own = True
        return self._check(filter_open(&self.f, self._names))

    cdef int _compile(self, object spec) except -1:
        if not is_object(spec):
            raise QueryError(f"filter must be a dict or another Mapping, got {kind_of(spec)}")
        if not is_common(spec, COMMON_DEPTH):
            spec = plain(spec)
        try:
            self._conditions(0, spec, 0)
        except LocatedError as error:
            raise QueryError.from_error(error) from None
        seal(&self.f)
        return 0

    cdef int _check(self, vel_status status) except -1:
        if status == VEL_E_NOMEM:
            raise MemoryError()
        if status == VEL_E_INVALID:
            raise QueryError("a field path must be 1 to 129 non-empty names separated by dots, and "
                             "at most 65,535 bytes")
        if status:
            raise QueryError(f"the filter is too large: it must have at most {FILTER_NODES_MAX} "
                             f"conditions and {FILTER_VALUES_MAX} bytes of values")
        return 0

    cdef uint32_t _add(self, uint32_t parent, int op, uint32_t path) except 0:
        cdef uint32_t node = 0
        self._check(filter_add(&self.f, parent, op, &node))
        self.f.nodes[node].path = path
        return node

    cdef int _conditions(self, uint32_t parent, object spec, int depth) except -1:
        """Compile the field conditions of one object, all of which must hold."""
        cdef uint32_t path
        if depth > FILTER_DEPTH_MAX:
            raise QueryError(f"a filter must be nested at most {FILTER_DEPTH_MAX} levels deep")
        for name, value in spec.items():
            if not isinstance(name, str):
                raise QueryError(f"field names must be strings, got {kind_of(name)}")
            try:
                if is_operator(name):
                    self._branches(parent, name, value, depth)
                    continue
                path = self._path(name)
                self._where = name
                self._field(parent, path, value, depth)
            except (QueryError, SchemaError) as error:
                raise of_field(name, error) from None
            except UnicodeEncodeError:
                raise QueryError(f"{name!r:.80}: invalid Unicode (a lone surrogate)") from None
        return 0

    cdef uint32_t _path(self, str dotted) except 0:
        cdef uint32_t path = 0
        cdef bytes encoded = dotted.encode()
        self._check(filter_add_path(&self.f, <const uint8_t *><const char *>encoded, len(encoded),
                                    &path))
        return path

    cdef int _branches(self, uint32_t parent, str op, object branches, int depth) except -1:
        """Compile $and, $or, $nor, or an operator on the entire document."""
        cdef uint32_t node
        if op not in ("$and", "$or", "$nor"):
            return self._document(parent, op, branches, depth)
        if not isinstance(branches, (list, tuple)) or not branches:
            given = "an empty list" if isinstance(branches, (list, tuple)) else kind_of(branches)
            raise LocatedError(f"{op} requires a non-empty list of filters, got {given}")
        node = self._add(parent, FILTER_AND if op == "$and" else FILTER_OR, 0)
        self.f.nodes[node].negated = op == "$nor"
        for at, branch in enumerate(branches):
            try:
                if not is_object(branch):
                    raise QueryError(f"filter must be a dict, got {kind_of(branch)}")
                self._conditions(self._add(node, FILTER_AND, 0), branch, depth + 1)
            except QueryError as error:
                raise inside(f"{op}[{at}]", error) from None
        return 0

    cdef int _document(self, uint32_t parent, str op, object argument, int depth) except -1:
        """Compile a document operator such as $expr, which the Python layer implements."""
        cdef uint32_t node
        if op == "$comment":
            return 0
        if op not in DOCUMENT_OPERATORS:
            raise unknown_top_level_operator(op)
        condition = compile_operator(op, argument)
        if op == "$expr" and not callable(argument):
            return self._expression(parent, argument, condition, depth)
        # A partial index rejects every filter that has a predicate, even an unused one.
        number = self._add_predicate(condition)
        if op != "$jsonSchema" or not self._schema(parent, condition):
            node = self._add(parent, FILTER_DOCUMENT, 0)
            self.f.nodes[node].text = number
        return 0

    cdef int _schema(self, uint32_t parent, object condition) except -1:
        """Add the tests that a schema implies. Return whether they are all of it."""
        if self._in_element or self.f.node_count > SCHEMA_NODES:
            return False  # an element may be a list, which matches no schema
        tests, is_complete = condition.tests()
        field, self._where = self._where, None
        for test in tests:
            self._test(parent, test)
        self._where = field
        return is_complete

    cdef int _test(self, uint32_t parent, object test) except -1:
        """Compile a Test of py/language/schema_tests.py."""
        cdef uint32_t node
        if type(test) is dict and list(test) == ["$type"]:  # any type is valid in a schema
            node = self._add(parent, FILTER_TYPE, 0)
            self.f.nodes[node].types = type_bits(test["$type"])
            return 0
        if type(test) is dict:
            return self._operators(parent, 0, test, 0)
        kind, parts, name, negated = test
        node = self._add(parent, TESTS[kind], 0 if name is None else self._path(name))
        self.f.nodes[node].negated = negated
        for part in parts:
            self._test(node, part)
        return 0

    cdef int _expression(self, uint32_t parent, object spec, object condition, int depth) except -1:
        """Compile an expression that must be true. Comparisons of fields and their boolean
        combinations become nodes, and other expressions programs for the evaluator. `condition` is
        the compiled expression, or None.
        """
        cdef uint32_t node
        if type(spec) is dict and len(spec) == 1 and depth < FILTER_DEPTH_MAX:
            [(op, argument)] = spec.items()
            if op in ORDERS and self._order(parent, op, argument):
                return 0
            if op == "$and" or op == "$or" or op == "$not":
                node = self._add(parent, FILTER_OR if op == "$or" else FILTER_AND, 0)
                self.f.nodes[node].negated = op == "$not"
                for each in argument if isinstance(argument, (list, tuple)) else [argument]:
                    self._expression(node, each, None, depth + 1)
                return 0
        node = self._add(parent, FILTER_DOCUMENT, 0)
        if condition is None:
            condition = compile_operator("$expr", spec)
        self.f.nodes[node].text = self._add_predicate(condition)
        code = condition.code()
        if code is not None:
            self._check(filter_set_program(&self.f, node, <const uint8_t *><bytes>code, len(code)))
        return 0

    cdef bint _order(self, uint32_t parent, str op, object sides) except -1:
        """Add a comparison of a field with a field or a value. Return False if it is neither."""
        cdef uint32_t node, path, other = 0
        cdef int signs = ORDERS[op]
        left, right = map(operand_of, sides)
        if left is None or right is None or not (left[0] or right[0]):
            return False
        if not left[0]:
            left, right = right, left
            signs = signs & ORDER_EQUAL | (ORDER_GREATER if signs & ORDER_LESS else 0) | (
                ORDER_LESS if signs & ORDER_GREATER else 0)
        path = self._path(left[1])
        if right[0]:
            other = self._path(right[1])
        node = self._add(parent, FILTER_ORDER, path)
        if not other:
            self._value(node, right[1])
        self.f.nodes[node].order.path = other
        self.f.nodes[node].order.signs = signs
        if "." in left[1] or (other and "." in right[1]):
            self.f.needs_python = True
            condition = compile_operator("$expr", {op: sides})
            self.f.nodes[node].order.text = self._add_predicate(condition)
        return True

    cdef uint32_t _add_predicate(self, object condition) except? 0:
        """Register a Python predicate and return its number."""
        if self._predicates is None:
            self._predicates = []
            self.f.text = text_matches
            self.f.document = document_matches
            self.f.context = <void *>self
        self._predicates.append(condition)
        return len(self._predicates) - 1

    cdef int _field(self, uint32_t parent, uint32_t path, object value, int depth) except -1:
        """Compile a field's condition: operators, a pattern, or a value to compare for equality."""
        if has_operators(value):
            return self._operators(parent, path, value, depth)
        if isinstance(value, Pattern):
            return self._pattern(parent, path, value, None)
        self._compare(parent, path, FILTER_EQ, value)
        return 0

    cdef int _operators(self, uint32_t parent, uint32_t path, object operators,
                        int depth) except -1:
        if depth > FILTER_DEPTH_MAX:
            raise QueryError(f"a filter must be nested at most {FILTER_DEPTH_MAX} levels deep")
        field = self._where
        for op, argument in operators.items():
            try:
                self._operator(parent, path, op, argument, operators, depth)
            except (QueryError, SchemaError) as error:
                raise of_operator(op, field, error) from None
        return 0

    cdef int _operator(self, uint32_t parent, uint32_t path, str op, object argument,
                       object operators, int depth) except -1:
        cdef uint32_t node
        comparison = COMPARISONS.get(op)
        if comparison is not None:
            node = self._compare(parent, path, comparison, argument)
            self.f.nodes[node].negated = op == "$ne"
        elif op == "$in" or op == "$nin":
            values = argument if type(argument) is list else listed(argument)
            node = self._membership(parent, path, values)
            self.f.nodes[node].negated = op == "$nin"
        elif op == "$exists":
            negated = not truth(argument)
            node = self._add(parent, FILTER_EXISTS, path)
            self.f.nodes[node].negated = negated
        elif op == "$type":
            bits = type_bits(argument)
            node = self._add(parent, FILTER_TYPE, path)
            self.f.nodes[node].types = bits
        elif op == "$size":
            size = size_argument(argument)
            node = self._add(parent, FILTER_SIZE, path)
            self.f.nodes[node].size = size
        elif op == "$mod":
            divisor, remainder = mod_argument(argument)
            node = self._add(parent, FILTER_MOD, path)
            self.f.nodes[node].mod.divisor = divisor
            self.f.nodes[node].mod.remainder = remainder
        elif op in BITS:
            any, set = BITS[op]
            mask = bits_argument(argument)
            node = self._compare(parent, path, FILTER_BITS, mask)
            self.f.nodes[node].bits.any = any
            self.f.nodes[node].bits.set = set
        elif op == "$regex":
            self._pattern(parent, path, argument, operators.get("$options"))
        elif op == "$options":
            if "$regex" not in operators:
                raise ArgumentError("requires $regex")
        elif op == "$not":
            self._not(parent, path, argument, depth)
        elif op == "$all":
            self._all(parent, path, listed(argument), depth)
        elif op == "$elemMatch":
            self._element(parent, path, argument, depth)
        else:
            raise unknown_operator(op, self._where)
        return 0

    cdef uint32_t _compare(self, uint32_t parent, uint32_t path, int op, object value) except 0:
        cdef uint32_t node = self._add(parent, op, path)
        self._value(node, value)
        return node

    cdef int _value(self, uint32_t node, object value) except -1:
        cdef size_t start = self.f.bytes.size
        value_encode(value, self._names, &self.f.bytes)
        return self._check(filter_add_value(&self.f, node, start))

    cdef uint32_t _membership(self, uint32_t parent, uint32_t path, object values) except 0:
        """Compile $in: one node, or an OR of that node and the patterns."""
        cdef uint32_t either = 0, node = 0
        cdef list patterns = []
        cdef size_t at
        for at, value in enumerate(values):
            offer_gil_at(at)
            if is_object(value) or isinstance(value, Pattern):
                found = pattern_in(value)
                if found is not None:
                    patterns.append(found)
        if patterns:
            either = parent = self._add(parent, FILTER_OR, 0)
        node = self._add(parent, FILTER_IN, path)
        for at, value in enumerate(values):
            offer_gil_at(at)
            if patterns and pattern_in(value) is not None:
                continue
            try:
                self._value(node, value)
            except SchemaError as error:
                raise ArgumentError(f"has an invalid item at index {at}: {error}") from None
        for pattern, options in patterns:
            self._pattern(parent, path, pattern, options)
        return either or node

    cdef int _all(self, uint32_t parent, uint32_t path, object values, int depth) except -1:
        if not values:
            self._add(parent, FILTER_OR, 0)  # an empty $all matches nothing
        for value in values:
            if is_object(value) and "$elemMatch" in value:
                self._operators(parent, path, value, depth)
                continue
            found = pattern_in(value)
            if found is not None:
                self._pattern(parent, path, found[0], found[1])
            else:
                self._compare(parent, path, FILTER_EQ, value)
        return 0

    cdef int _not(self, uint32_t parent, uint32_t path, object argument, int depth) except -1:
        cdef uint32_t node = self._add(parent, FILTER_AND, 0)
        self.f.nodes[node].negated = True
        if isinstance(argument, Pattern):
            return self._pattern(node, path, argument, None)
        if not has_operators(argument):
            raise ArgumentError(f"requires a dict of operators or a pattern, got {argument!r:.80}")
        try:
            return self._operators(node, path, argument, depth + 1)
        except LocatedError as error:
            raise inside("$not", error) from None

    cdef int _element(self, uint32_t parent, uint32_t path, object argument, int depth) except -1:
        if not is_object(argument):
            raise ArgumentError(f"requires a dict of operators or conditions, got {argument!r:.80}")
        field, in_element = self._where, self._in_element
        on_value, self._in_element = is_value_condition(argument), True
        try:
            if on_value:
                return self._operators(self._add(parent, FILTER_ELEMENT_VALUE, path), 0, argument,
                                       depth + 1)
            return self._conditions(self._add(parent, FILTER_ELEMENT, path), argument, depth + 1)
        except LocatedError as error:
            step = "$elemMatch" if on_value or field is None else f"{field}.$elemMatch"
            raise inside(step, error) from None
        finally:
            self._where, self._in_element = field, in_element

    cdef int _pattern(self, uint32_t parent, uint32_t path, object pattern,
                      object options) except -1:
        cdef uint32_t node
        cdef c_bool is_all = False
        if options is None and type(pattern) is str:
            text = query_pattern_prefix(pattern, &is_all)
            if is_all:
                self._compare(parent, path, FILTER_STARTS, text)
                return 0
        text, flags = pattern_parts(pattern, options)
        literal = literal_of(text, flags)
        if literal is not None:
            starts, text = literal
            self._compare(parent, path, FILTER_STARTS if starts else FILTER_CONTAINS, text)
            return 0
        find = pattern_finder(text, flags, f"$regex{on_field(self._where)}")
        node = self._add(parent, FILTER_TEXT, path)
        self.f.nodes[node].text = self._add_predicate(find)
        source = native_source(text)
        if source is not None:
            self._check(filter_set_pattern(&self.f, node, <const uint8_t *><bytes>source,
                                           len(source), flags))
        return 0


cdef Filter filter_new(object spec, vel_names *names, object owner):
    cdef Filter f = Filter.__new__(Filter, _UNCOMPILED)
    f._owner = owner
    f._names = names
    f._check(filter_open(&f.f, names))
    f._compile(spec)
    return f


cdef object compile_operator = None


def set_operator_compiler(compiler):
    """Set the function that compiles the name and the argument of a document operator."""
    global compile_operator
    compile_operator = compiler
