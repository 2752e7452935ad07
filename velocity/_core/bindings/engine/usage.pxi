# The usage checks (usage.py) of a write's fields, and of the documents that a projection returns.
# Included by engine.pyx.
#
# A stored document is written back as it is, whatever its names.

cdef extern from "value/names.h" nogil:
    bint names_has_id(const vel_names *n)


cdef inline bint is_stored(object fields) except -1:
    return type(fields) is Document and (<Document>fields).version != 0


cdef int check_own_id(object id, object fields) except -1:
    if "_id" in fields and str(fields["_id"]) != id:
        reject(SchemaError(
            f"the field '_id' must be the document's id, got {fields['_id']!r:.80}",
            remedy="Remove the field, or pass its value as the id"))
    return 0


cdef object dotted_name(object fields):
    """Return the first name with a dot, or None."""
    for name in fields:
        if isinstance(name, str) and "." in <str>name:
            return name
    return None


cdef inline bint is_ordinary_update(object update) except -1:
    """Whether an update passes `check_update`, which saves that call."""
    return type(update) is list or (type(update) is dict and not dict_has_paths(update))


cpdef int check_update(object update, object id=None) except -1:
    """Reject fields to merge that no query could find afterwards."""
    if is_ordinary_update(update) or is_stored(update):
        return 0
    if not isinstance(update := showing_id(update), Mapping) or has_operators(update):
        return 0
    if (name := dotted_name(update)) is not None:
        reject(QueryError(
            f"an update without operators takes only top-level fields, got {name!r:.80}",
            remedy=f"Use {{'$set': {{{name!r:.80}: ...}}}} to set a nested field"))
    return check_own_id(id, update)


cpdef int check_filtered_write(object filter, object update=None) except -1:
    """Reject a missing filter, and check the update of the matches."""
    if filter is None:
        reject(QueryError("the filter of a write must be a dict, got None",
                          remedy="Pass {} to match all documents"))
    if update is not None and not is_ordinary_update(update):
        check_update(update, filter.get("_id") if isinstance(filter, Mapping) else None)
    return 0


cpdef int check_replacement(object collection, object id, object fields) except -1:
    """Check the fields that become a whole document of the named collection."""
    if type(fields) is dict:
        return check_own_id(id, fields)
    if fields is None and type(id) is Document:
        id, fields = (<Document>id).id, id
    if type(fields) is Document and (<Document>fields)._part_of != NULL:
        if <object>(<Document>fields)._part_of == collection and (<Document>fields).id == id:
            reject(SchemaError(
                f"cannot write document {id!r} in {collection!r}: it was read with fields=, and "
                "would remove the other fields",
                remedy="Read the entire document, or pass the fields to change to update()"))
    if not is_stored(fields) and isinstance(fields := showing_id(fields), Mapping):
        check_own_id(id, fields)
    return 0


cdef inline int check_encoded(CollectionBase c, object id, object fields) except -1:
    """Like `check_replacement`, for fields that were just encoded with the collection's names."""
    if type(fields) is not dict or names_has_id(c.c.names):
        check_replacement(c.name, id, fields)
    return 0


cdef int check_condition(object expected) except -1:
    if expected is None or is_ordinary_update(expected) or is_stored(expected):
        return 0
    if isinstance(expected, Mapping) and (name := dotted_name(expected)) is not None:
        reject(QueryError(
            f"a comparison takes only top-level fields, got {name!r:.80}",
            remedy="Compare the entire top-level field, or use find_one_and_update with a filter"))
    return 0


cpdef int check_swap(object collection, object id, object expected, object value, object version,
                     object replace, object revision) except -1:
    """Check the arguments of compare_and_swap."""
    check_condition(expected)
    if replace or (expected is None and not version and revision is None):
        return check_replacement(collection, id, value)
    if type(value) is not dict and without_unset(value) is not value:
        reject(SchemaError(
            f"the swap would reset the fields that were not set in the {type(value).__name__}",
            remedy="Pass its model_dump(exclude_unset=True), or model_dump() for all fields"))
    return check_update(value, id)


cpdef object checked_pair(object collection, object pair):
    """Check an item of put_many, and return it. The write reports a malformed one."""
    if isinstance(pair, (tuple, list)) and len(pair) == 2:
        check_replacement(collection, pair[0], pair[1])
    else:
        check_replacement(collection, pair, None)
    return pair


def check_pairs(collection, pairs):
    """Check the items of put_many, unless they are lazy."""
    if isinstance(pairs, (list, tuple)):
        for pair in pairs:
            fields = (<tuple>pair)[1] if type(pair) is tuple and len(<tuple>pair) == 2 else None
            if type(fields) is not dict or "_id" in <dict>fields:
                checked_pair(collection, pair)


cpdef object as_parts(object collection, object fields, object found):
    """Return a query's document or result. If `fields` has projected it, mark it as partial."""
    if fields is None or (isinstance(fields, dict) and not fields):
        return found
    if type(found) is Document:
        document_mark_part(<Document>found, collection)
    elif isinstance(found, QueryResult):
        for document in (<QueryResult>found).documents:
            document_mark_part(<Document?>document, collection)
    return found
