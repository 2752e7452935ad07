# Updates that depend on a document's values, which edit programs cannot express: positional paths,
# $pull with a condition, $push with $sort, and pipelines. Included by engine.pyx.
#
# A *resolver* takes a list of documents, and returns for each an update that has the same effect on
# it and that the core covers. It returns None instead if anything is unusual or wrong: as with edit
# programs, py/language/operators defines the semantics and reports all errors.

from velocity._core.document import order_key

cdef extern from "value/names.h":
    uint32_t name_number "names_find"(const vel_names *n, const uint8_t *name, size_t size)

cdef object NO_VALUE = object()
cdef frozenset LOGICAL = frozenset({"$and", "$or", "$nor"})
# With these, a condition does not simply select the first element that satisfies it.
cdef frozenset NOT_SELECTING = frozenset({"$ne", "$nin", "$not", "$exists", "$size", "$all"})


cdef inline bint is_position(str part):
    return part.isdigit() and part.isascii() and len(part) <= 9 and (part == "0" or part[0] != "0")


cdef object child_of(object parent, str part):
    """Return the value of a component in a Document, an object or a list, or NO_VALUE."""
    if type(parent) is list:
        return parent[int(part)] if is_position(part) and int(part) < len(parent) else NO_VALUE
    return parent.get(part, NO_VALUE) if type(parent) in (dict, Document) else NO_VALUE


cdef object identifier_of(object spec):
    """Return the name with which all paths of an array filter begin."""
    names = {path.partition(".")[0] for path in <dict?>spec}
    name = names.pop() if len(names) == 1 else ""
    if not (name.isalnum() and name.isascii() and name[0].islower()):
        raise EditDeclinedError
    return name


cdef bint is_direction(object value):
    return type(value) is int and value in (1, -1)


cdef list sorted_elements(list elements, object sort):
    if type(sort) is int:
        return sorted(elements, key=order_key, reverse=sort < 0)
    keys = []
    for element in elements:
        key = b""
        for path, direction in (<dict>sort).items():
            value = element if type(element) is dict else NO_VALUE
            for part in path.split("."):
                value = child_of(value, part)
            key += order_key(None if value is NO_VALUE else value, direction < 0)
        keys.append(key)
    return [elements[at] for at in sorted(range(len(keys)), key=keys.__getitem__)]


cdef list pushed(list old, dict modifiers):
    cdef list elements = old.copy()
    at = modifiers.get("$position", len(old))
    elements[at:at] = modifiers["$each"]
    elements = sorted_elements(elements, modifiers["$sort"])
    kept = modifiers.get("$slice", len(elements))
    return elements[:kept] if kept >= 0 else elements[kept:]


@cython.final
cdef class _OperatorResolver:
    """The resolver of an update with operators. Its methods raise an exception to decline."""

    cdef list changes      # (operator, components, argument, whether it computes a new list)
    cdef dict named        # the array filters: by "$[name]", (name, Filter)
    cdef object filter
    cdef dict selectors    # for `$`: by the path of a list, its Filters in order of precedence

    cdef int read(self, CollectionBase c, dict update, object filter,
                  object array_filters) except -1:
        """Validate an update, by encoding it with a position in place of each operator."""
        cdef dict sample = {}, paths
        cdef list parts, concrete
        cdef set used = set()
        cdef Py_ssize_t i
        cdef bint computes
        self.changes, self.named, self.filter, self.selectors = [], {}, filter, {}
        for spec in () if array_filters is None else <list?>array_filters:
            name = identifier_of(spec)
            self.named[f"$[{name}]"] = name, Filter(spec)
        for operator, given in update.items():
            sample[operator] = paths = {}
            for path, argument in (<dict?>given).items():
                parts = (<str?>path).split(".")
                concrete = parts.copy()
                for i in range(1, 0 if operator == "$rename" else len(parts)):
                    if parts[i] in ("$", "$[]") or parts[i] in self.named:
                        concrete[i] = "0"
                        used.add(parts[i])
                plain_argument, computes = argument, False
                if operator == "$pull" and type(argument) is dict:
                    plain_argument, computes = None, True
                    argument = removal_test(argument)
                elif operator == "$push" and type(argument) is dict and "$sort" in argument:
                    plain_argument, computes = without_sort(argument), True
                paths[".".join(concrete)] = plain_argument
                self.changes.append((operator, parts, argument, computes))
            if len(paths) < len(given):
                raise EditDeclinedError
        if (len(self.named) < len(array_filters or ()) or not used.issuperset(self.named)
                or edit_program(c, sample) is None):
            raise EditDeclinedError
        return 0

    def __call__(self, list documents):
        try:
            return [self.resolve(document) for document in documents]
        except (EditDeclinedError, QueryError, SchemaError):
            return None

    cdef dict resolve(self, Document document):
        cdef dict update = {}, lists = {}
        cdef list targets, parts
        for operator, parts, argument, computes in self.changes:
            update.setdefault(operator, {})
            targets = []
            self.expand(document, parts, 0, "", targets)
            for path, old in targets:
                if not computes:
                    add_once(update[operator], path, argument)
                elif type(old) is not list:
                    add_once(update[operator], path, without_list(operator, argument, old))
                elif operator == "$push":
                    add_once(lists, path, pushed(old, argument))
                else:
                    add_once(lists, path, [each for each in <list>old if not argument(each)])
        for path, elements in lists.items():  # they exist, so their order has no effect
            add_once(update.setdefault("$set", {}), path, elements)
        return update or {"$set": {}}

    cdef int expand(self, object value, list parts, Py_ssize_t at, str path,
                    list targets) except -1:
        """Append each path that parts[at:] denotes in `value`, with its value."""
        cdef str part
        cdef Py_ssize_t position
        while at < len(parts):
            part, at = parts[at], at + 1
            if part[0] == "$":
                for position in self.positions(value, part, parts[:at - 1]):
                    self.expand(value[position], parts, at, f"{path}.{position}", targets)
                return 0
            value, path = child_of(value, part), f"{path}.{part}" if path else part
        targets.append((path, value))
        return 0

    cdef object positions(self, object elements, str part, list before):
        if type(elements) is not list:
            raise EditDeclinedError
        if part == "$[]":
            return range(len(elements))
        if part != "$":
            name, test = self.named[part]
            return [at for at, each in enumerate(elements) if test.matches({name: each})]
        for test in self.selectors_of(before):
            for at, each in enumerate(elements):
                if test.matches({"item": [each]}):
                    return at,
        raise EditDeclinedError

    cdef list selectors_of(self, list before):
        """Compile the filter's conditions on the elements of a list that is in no other list."""
        cdef str path = ".".join(before), rest
        cdef list found = self.selectors.get(path)
        if found is not None:
            return found
        if type(self.filter) is not dict or not LOGICAL.isdisjoint(self.filter):
            raise EditDeclinedError
        for part in before:
            if part[0] == "$" or part.isdigit():
                raise EditDeclinedError
        found = []
        for name, condition in (<dict>self.filter).items():
            if name != path and not name.startswith(f"{path}."):
                continue
            rest = name[len(path):]
            if rest[1:2].isdigit() or (isinstance(condition, Mapping)
                                       and not NOT_SELECTING.isdisjoint(condition)):
                raise EditDeclinedError
            found.insert(0, Filter({f"item{rest}": condition}))
        self.selectors[path] = found
        return found


cdef int add_once(dict paths, str path, object argument) except -1:
    if path in paths:
        raise EditDeclinedError
    paths[path] = argument
    return 0


cdef object removal_test(dict condition):
    if not dict_has_operators(condition) or not LOGICAL.isdisjoint(condition):
        return Filter.of_value(condition).matches_value
    matches = Filter({"element": condition}).matches
    return lambda element: matches({"element": element})


cdef dict without_sort(dict modifiers):
    """Validate the $sort of a $push, and return the other modifiers."""
    cdef dict rest = modifiers.copy()
    sort = rest.pop("$sort")
    if type(sort) is dict and sort:
        for path, direction in (<dict>sort).items():
            if not all((<str?>path).split(".")) or not is_direction(direction):
                raise EditDeclinedError
    elif not is_direction(sort):
        raise EditDeclinedError
    if "$each" not in rest:
        raise EditDeclinedError
    return rest


cdef object without_list(object operator, object argument, object old):
    """Return the argument for a list that is missing, which the edit creates or ignores."""
    if old is not NO_VALUE:
        raise EditDeclinedError
    return {"$each": pushed([], argument)} if operator == "$push" else None


@cython.final
cdef class _PipelineResolver:
    """The resolver of a pipeline that py/embedded/update_pipelines.py has compiled."""

    cdef Evaluator evaluator  # makes one row for each document
    cdef list assigned        # (name, output); a missing value removes the field
    cdef list removed         # names

    def __cinit__(self, Evaluator evaluator not None, list assigned not None,
                  list removed not None):
        self.evaluator, self.assigned, self.removed = evaluator, assigned, removed

    def __call__(self, list documents):
        cdef list updates = []
        cdef size_t taken = 0, row
        cdef vel_names *names = self.evaluator.names
        if name_number(names, b"_id", 3) or names_sealed(names):
            for document in documents:
                if "_id" in document:  # a pipeline replaces it with the id, and then removes it
                    return None
        try:
            while len(updates) < len(documents):
                if (not self.evaluator.run(documents[len(updates):], &taken)
                        or self.evaluator.p.evaluator.rows != taken):
                    return None
                for row in range(taken):
                    updates.append(self.update_of(row))
        except (DeclinedError, ValueError):
            return None
        return updates

    cdef dict update_of(self, size_t row):
        cdef dict values = {}, removed = dict.fromkeys(self.removed, 1) if self.removed else {}
        cdef vel_cell cell
        for name, output in self.assigned:
            cell = self.evaluator.output(output, row)
            if cell.type == CELL_MISSING:
                removed[name] = 1
            else:
                values[name] = self.evaluator.decoded(cell)
        return {"$set": values, "$unset": removed} if removed else {"$set": values}


cdef object resolver_of(CollectionBase c, object update, object filter, object array_filters):
    """Return the resolver of an update, or None."""
    cdef _OperatorResolver resolver
    if c.e.options.deterministic:
        return None
    if names_is_legacy(c.c.names) and has_native([update, array_filters]):
        return None  # the general path rejects it
    if type(update) is list:
        parts = c._pipeline_resolver(update) if array_filters is None else None
        return None if parts is None else _PipelineResolver(*parts)
    if type(update) is not dict:
        return None
    resolver = _OperatorResolver.__new__(_OperatorResolver)
    try:
        resolver.read(c, update, filter, array_filters)
    except (EditDeclinedError, QueryError, SchemaError, TypeError, AttributeError):
        return None
    return resolver
