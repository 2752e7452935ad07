"""Arrow arrays of lists and structs, as views of the buffers that the core lays out.

The types are those that `pyarrow.array` infers from the same values as Python objects.
"""

from __future__ import annotations

from datetime import datetime, timedelta, timezone
from typing import Any

NULL, BOOL, INT, FLOAT, TIME, BYTES, STRING, LIST, OBJECT = range(9)  # value/value_parts.h
TYPES = {BOOL: "bool_", INT: "int64", FLOAT: "float64", BYTES: "binary", STRING: "string"}


def nested_array(numpy: Any, pyarrow: Any, node: tuple[Any, ...]) -> Any:
    """Return the array of a node from `nested_column`."""
    kind, count, valid, values, text, east_us, fields = node
    if kind == NULL:
        return pyarrow.nulls(count)
    flags = numpy.frombuffer(valid, numpy.uint8)
    buffers = [None if flags.all() else bitmap(numpy, pyarrow, flags)]
    if kind == BOOL:
        buffers.append(bitmap(numpy, pyarrow, numpy.frombuffer(values, numpy.uint8)))
    elif kind != OBJECT:
        buffers.append(pyarrow.py_buffer(values))
    if kind in (BYTES, STRING):
        buffers.append(pyarrow.py_buffer(text))
    children = {name: nested_array(numpy, pyarrow, child) for name, child in fields}
    if kind == OBJECT:
        if pyarrow.infer_type([{"b": 0, "a": 0}])[0].name == "a":  # older releases sort fields
            children = dict(sorted(children.items()))
        made = pyarrow.struct([(name, child.type) for name, child in children.items()])
    elif kind == LIST:
        made = pyarrow.list_(children[""].type)
    elif kind == TIME:
        zone = timezone(timedelta(microseconds=east_us))
        made = pyarrow.infer_type([datetime(2000, 1, 1, tzinfo=zone)])
    else:
        made = getattr(pyarrow, TYPES[kind])()
    return pyarrow.Array.from_buffers(made, count, buffers, children=list(children.values()))


def bitmap(numpy: Any, pyarrow: Any, flags: Any) -> Any:
    """Pack an array of flags into an Arrow buffer of bits."""
    return pyarrow.py_buffer(numpy.packbits(flags, bitorder="little"))
