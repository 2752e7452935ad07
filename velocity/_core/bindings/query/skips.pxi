# Rejects a $skip into an unspecified order, whose pages would repeat and omit documents. Included
# by engine.pyx. An invalid pipeline is left for its compiler to reject.

DEF PIPELINE_DEPTH_MAX = 100

cdef enum row_order:
    ROWS_UNORDERED, ROWS_ORDERED, ROWS_OF_COLLECTION

# Whether the output of a stage has a specified order. The other stages keep that of their input.
cdef dict STAGE_ORDERS = {
    **dict.fromkeys(["$sort", "$sortByCount", "$bucket", "$bucketAuto", "$documents"], True),
    **dict.fromkeys(["$count", "$facet"], True),  # one row
    **dict.fromkeys(["$group", "$sample"], False),
}
cdef frozenset NESTING = frozenset({"$facet", "$lookup", "$unionWith"})


cdef bint check_skips(object stages, row_order given, int depth) except -1:
    """Return whether the output of a pipeline has a specified order."""
    cdef bint is_ordered = given != ROWS_UNORDERED, is_first = given == ROWS_OF_COLLECTION
    if not isinstance(stages, (list, tuple)) or depth > PIPELINE_DEPTH_MAX:
        return is_ordered
    for stage in stages:
        if not isinstance(stage, (dict, Mapping)):
            continue
        for name, spec in stage.items():
            if name == "$match":  # a collection is in id order, unless a query selects from it
                is_ordered &= not (is_first and (type(spec) is dict or isinstance(spec, Mapping))
                                   and len(spec))
            elif name == "$skip":
                if not is_ordered and is_positive(plain(spec)):
                    reject(QueryError(
                        "$skip requires sorted input, or its pages can repeat and omit documents. "
                        "Put a $sort before it, such as {'$sort': {'_id': 1}}"))
            elif name in NESTING and isinstance(spec, dict):
                is_ordered = check_nested_skips(name, <dict>spec, is_ordered, depth + 1)
            is_ordered, is_first = STAGE_ORDERS.get(name, is_ordered), False
    return is_ordered


cdef bint check_nested_skips(object name, dict spec, bint is_ordered, int depth) except -1:
    if name == "$facet":
        for stages in spec.values():
            check_skips(stages, ROWS_ORDERED if is_ordered else ROWS_UNORDERED, depth)
        return True
    cdef row_order given = ROWS_UNORDERED if "localField" in spec else ROWS_OF_COLLECTION
    return (check_skips(spec.get("pipeline"), given, depth) or name == "$lookup") and is_ordered


cdef inline bint is_positive(object count) except -1:
    return isinstance(count, (int, float)) and count > 0
