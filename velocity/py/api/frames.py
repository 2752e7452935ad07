"""pandas DataFrames of collections and query results. They hold the values of any column."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from velocity._core.document import Document
from velocity._core.engine import ColumnData
from velocity._core.errors import QueryError
from velocity.py.api import columns
from velocity.py.api.columns import BOOL, FLOAT, INT, NULL, ColumnSource, import_extra
from velocity.py.language.id_field import ID

_EXACT_MAX = 1 << 53  # floats represent all integers up to this value


def to_pandas(
    fields: Iterable[str] | None, source: ColumnSource, filter: Mapping[str, Any] | None
) -> Any:
    """Implement Collection.to_pandas."""
    return _frame(columns.selected(fields, source, filter))


def of_documents(documents: Sequence[Document]) -> Any:
    """Implement QueryResult.to_pandas."""
    copy = columns.in_memory("result", documents, native_types=True)
    ids, *rest = copy._columns_of(None, [copy[each.id] for each in documents])
    return _frame([ids, *(data for data in rest if data.name != ID)])


def _frame(selected: list[ColumnData]) -> Any:
    pandas, pyarrow, numpy = (import_extra(n, "pandas") for n in ("pandas", "pyarrow", "numpy"))
    arrays, exact = {}, {}
    for data in selected:
        array = _lossless_array(numpy, pyarrow, data)
        if array is None:
            dtype = "Int64" if data.met == INT | NULL else object
            exact[data.name] = pandas.Series(data.objects(), dtype=dtype)
        arrays[data.name] = pyarrow.nulls(data.count) if array is None else array
    frame = pyarrow.table(arrays).to_pandas(date_as_object=False)
    for name, series in exact.items():
        frame[name] = series
    return frame


def _lossless_array(numpy: Any, pyarrow: Any, data: ColumnData) -> Any:
    """Return an Arrow array, or None if there is none, or its conversion would change values."""
    if data.met & BOOL and data.met & FLOAT:
        return None
    if data.met & INT and data.met & FLOAT:
        is_int = numpy.frombuffer(data.types, numpy.uint8) == INT
        if _has_long(columns.raw_values(numpy, data)[is_int]):
            return None
    try:
        array = columns.arrow_array(numpy, pyarrow, data)
    except QueryError:
        return None
    return None if _would_change(pyarrow.types, array) else array


def _would_change(types: Any, array: Any, is_nested: bool = False) -> bool:
    """Whether an array has padded decimals, nested dates, or long integers among nulls."""
    kind = array.type
    if kind.num_fields:
        children = array.flatten() if types.is_struct(kind) else [array.values]
        return any(_would_change(types, child, True) for child in children)
    if types.is_integer(kind) and array.null_count:
        return _has_long(array.drop_null().to_numpy())
    return bool(types.is_decimal(kind) or (is_nested and types.is_date(kind)))


def _has_long(ints: Any) -> bool:
    return bool(ints.min() < -_EXACT_MAX or ints.max() > _EXACT_MAX)
