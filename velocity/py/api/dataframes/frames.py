"""pandas DataFrames of collections and query results. They hold the values of any column."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from velocity._core.document import Document
from velocity._core.engine import ColumnData
from velocity._core.errors import MemoryLimitError, QueryError
from velocity._core.limits import checked, expect
from velocity.py.api.dataframes import columns
from velocity.py.api.dataframes.columns import INT, NULL, ColumnSource, import_extra
from velocity.py.language.id_field import ID

_EXPANSION_MAX = 64  # from Arrow to pandas: a number in an object becomes a dict
_SLICE_BYTES = 1 << 19
_STEP_ROWS = 1 << 14


def to_pandas(
    fields: Iterable[str] | None, source: ColumnSource, filter: Mapping[str, Any] | None
) -> Any:
    """Implement Collection.to_pandas."""
    _packages()  # before the columns can take their memory
    return _frame(columns.selected(fields, source, filter))


def of_documents(documents: Sequence[Document]) -> Any:
    """Implement QueryResult.to_pandas."""
    _packages()
    copy = columns.in_memory("result", checked(documents))
    ids, *rest = copy._columns_of(None, (copy[each.id] for each in checked(documents)))
    return _frame([ids, *(data for data in rest if data.name != ID)])


def _packages() -> list[Any]:
    return [import_extra(name, "pandas") for name in ("pandas", "pyarrow", "numpy")]


def _frame(selected: list[ColumnData]) -> Any:
    pandas, pyarrow, numpy = _packages()
    arrays, exact = {}, {}
    for data in selected:
        array = _lossless_array(numpy, pyarrow, data)
        if array is None:
            dtype = "Int64" if data.met == INT | NULL else object
            exact[data.name] = pandas.Series(data.objects(), dtype=dtype)
        arrays[data.name] = pyarrow.nulls(data.count) if array is None else array
    _expect_frame(pyarrow.table(arrays))
    for name, array in arrays.items():
        if array.type.num_fields and len(array) > _STEP_ROWS:
            exact[name] = _nested_series(pandas, pyarrow, array)
            arrays[name] = pyarrow.nulls(len(array))
    frame = _converted(pyarrow.table(arrays))
    for name, series in exact.items():
        frame[name] = series
    return frame


def _converted(table: Any) -> Any:
    return table.to_pandas(date_as_object=False)


def _nested_series(pandas: Any, pyarrow: Any, array: Any) -> Any:
    """Convert lists or objects in steps, because pyarrow holds the GIL while it creates them.

    One null turns all integers of its field into floats. So that the steps agree on such types,
    each is converted together with a row for every field that has a null.
    """
    with_nulls = [array.slice(row, 1) for row in _rows_with_nulls(pyarrow.types, array)]
    steps = []
    for start in checked(range(0, len(array), _STEP_ROWS)):
        rows = pyarrow.concat_arrays([*with_nulls, array.slice(start, _STEP_ROWS)])
        steps.append(_converted(rows).iloc[len(with_nulls) :])
    return pandas.concat(steps, ignore_index=True)


def _rows_with_nulls(types: Any, array: Any) -> set[int]:
    """Return the first row with a null for each innermost field of an array."""
    kind = array.type
    if types.is_struct(kind):
        fields = map(array.field, range(kind.num_fields))
        return {row for field in fields for row in _rows_with_nulls(types, field)}
    if kind.num_fields:
        starts = array.offsets.to_numpy()
        positions = _rows_with_nulls(types, array.values)
        return {int(starts.searchsorted(each, "right")) - 1 for each in positions}
    return {array.is_null().index(True).as_py()} if array.null_count else set()


def _expect_frame(table: Any) -> None:
    """Raise MemoryLimitError if the container has no room for the frame of a table.

    Its size depends on the values and on the version of pandas, and pyarrow cannot be stopped. If
    the largest possible frame does not fit, the table is therefore converted in slices, as a trial.
    """
    size = table.get_total_buffer_size()
    try:
        expect(size * _EXPANSION_MAX)
    except MemoryLimitError:
        rows = max(1, table.num_rows * _SLICE_BYTES // size)
        starts = range(0, table.num_rows, rows)
        _ = [_converted(table.slice(start, rows)) for start in checked(starts)]


def _lossless_array(numpy: Any, pyarrow: Any, data: ColumnData) -> Any:
    """Return an Arrow array, or None if there is none, or its conversion would change values."""
    if columns.has_long_integers_among_floats(numpy, data):
        return None
    try:
        array = columns.arrow_array(numpy, pyarrow, data)
    except QueryError:
        return None
    if isinstance(array, pyarrow.ChunkedArray):  # pyarrow splits nested values beyond 2 GiB
        return None
    return None if _would_change(pyarrow.types, array) else array


def _would_change(types: Any, array: Any, is_nested: bool = False) -> bool:
    """Whether an array has padded decimals, nested dates, or long integers among nulls."""
    kind = array.type
    if kind.num_fields:
        children = array.flatten() if types.is_struct(kind) else [array.values]
        return any(_would_change(types, child, True) for child in children)
    if types.is_integer(kind) and array.null_count:
        return columns.has_long(array.drop_null().to_numpy())
    return bool(types.is_decimal(kind) or (is_nested and types.is_date(kind)))
