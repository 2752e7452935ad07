"""Arrow arrays of lists, structs and native types, as views of the buffers that the core lays out.

The types are those that `arrow_types.array_of` gives the same values as Python objects.
"""

from datetime import date, datetime, timedelta
from typing import Any

from velocity.py.api.dataframes.arrow_types import DIGITS_128, scalar_type
from velocity.py.api.dataframes.shapes import NaiveDatetime

NULL, BOOL, INT, FLOAT, TIME, BYTES, STRING, LIST, OBJECT = range(9)  # value/value_parts.h
DECIMAL, DATE, NAIVE_TIME = range(9, 12)
KINDS: dict[int, type] = {
    BOOL: bool, INT: int, FLOAT: float, TIME: datetime, BYTES: bytes, STRING: str, DATE: date,
    NAIVE_TIME: NaiveDatetime,
}  # fmt: skip


def nested_array(numpy: Any, pyarrow: Any, node: tuple[Any, ...]) -> Any:
    """Return the array of a node from `nested_column`."""
    kind, count, valid, values, text, east_us, scale, fields = node
    if kind == NULL:
        return pyarrow.nulls(count)
    flags = numpy.frombuffer(valid, numpy.uint8)
    buffers = [None if flags.all() else bitmap(numpy, pyarrow, flags)]
    if kind == BOOL:
        buffers.append(bitmap(numpy, pyarrow, numpy.frombuffer(values, numpy.uint8)))
    elif kind == DATE:
        buffers.append(pyarrow.py_buffer(naive_times(numpy, node).astype(numpy.int32)))
    elif kind != OBJECT:
        buffers.append(pyarrow.py_buffer(values))
    if kind in (BYTES, STRING):
        buffers.append(pyarrow.py_buffer(text))
    children = {name: nested_array(numpy, pyarrow, child) for name, child in fields}
    if kind == OBJECT:
        made = pyarrow.struct([(name, child.type) for name, child in children.items()])
    elif kind == LIST:
        made = pyarrow.list_(children[""].type)
    elif kind == DECIMAL:
        made = pyarrow.decimal128(DIGITS_128, scale)
    else:
        made = scalar_type(pyarrow, KINDS[kind], True, timedelta(microseconds=east_us))
    return pyarrow.Array.from_buffers(made, count, buffers, children=list(children.values()))


def naive_times(numpy: Any, node: tuple[Any, ...]) -> Any:
    """Return the numpy array of a node of dates or naive datetimes."""
    kind, _, _, values, *_ = node
    times = numpy.frombuffer(values, "datetime64[us]")
    return times.astype("datetime64[D]") if kind == DATE else times


def bitmap(numpy: Any, pyarrow: Any, flags: Any) -> Any:
    """Pack an array of flags into an Arrow buffer of bits."""
    return pyarrow.py_buffer(numpy.packbits(flags, bitorder="little"))
