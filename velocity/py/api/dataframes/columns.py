"""Columns of a collection as numpy arrays and Arrow tables.

The core lays out the values (eval/column.h) without a Python object per value, and the arrays are
views of its memory. Rows are in id order unless there is a filter, and columns that are read
together are aligned. numpy and pyarrow are imported on first use. All functions are thread-safe.
"""

import datetime as dt
import sys
from collections.abc import Callable, Iterable, Mapping, Set
from functools import partial
from importlib import import_module
from importlib.util import find_spec
from itertools import islice
from typing import Any, Protocol

from velocity._core.document import Document
from velocity._core.engine import ColumnData, ColumnsBase, Engine, nested_column, put_rows
from velocity._core.errors import QueryError, SchemaError
from velocity._core.limits import expect
from velocity._core.usage import unchecked
from velocity.py.api.dataframes.arrow_types import array_of
from velocity.py.api.dataframes.nested_arrays import bitmap, naive_times, nested_array
from velocity.py.api.dataframes.shapes import EXACT_MAX
from velocity.py.api.registry import CONVERTED_STREAM, EMPTY_DEFINITION, UNIQUE_NAMES, load
from velocity.py.language.expressions.time_zones import DEFAULT_ZONE, offset_of
from velocity.py.language.id_field import ID
from velocity.py.runtime.extras import missing_extra
from velocity.py.values.ids import new_id

NULL, BOOL, INT, FLOAT, STRING, BYTES, TIME = (1 << bit for bit in range(7))
WIDTH_MAX = 64  # characters of a fixed-width string, which limits a row to 256 bytes
COPY_BATCH = 200  # documents that `in_memory` writes at once
IMPORT_BYTES = {"numpy": 8 << 20, "pyarrow": 4 << 20, "pandas": 32 << 20}  # at least


class ColumnSource(Protocol):
    def _columns(
        self, paths: Iterable[str | None] | None, filter: Mapping[str, Any] | None
    ) -> list[ColumnData]:
        """See ColumnsBase."""


def in_memory(
    name: str, documents: Iterable[Document], names: Set[str] | None = None
) -> ColumnsBase:
    """Copy documents that the core cannot read in place into a temporary engine. With `names`, copy
    only those fields.
    """
    engine = Engine()
    definition = load(EMPTY_DEFINITION)()
    engine.create_collection(name, 0, definition)
    copy = ColumnsBase(engine, name)
    rows = (
        (each.id, each.fields if names is None else {n: each[n] for n in names if n in each.fields})
        for each in documents
    )
    while batch := list(islice(rows, COPY_BATCH)):
        unchecked(copy.put_many, batch)  # a stored document may have any field `_id`
    return copy


def names_needed(fields: Any) -> Set[str] | None:
    """Return the top-level fields that a list of columns reads, or None if it may read any."""
    if not isinstance(fields, (list, tuple)):
        return None
    if not all(isinstance(path, str) and path.isprintable() and path[:1] != "-" for path in fields):
        return None
    return {path.partition(".")[0] for path in fields}


def column(path: str, source: ColumnSource, filter: Mapping[str, Any] | None) -> Any:
    """Implement Collection.column."""
    numpy = import_extra("numpy", "numpy")
    [data] = source._columns(checked_paths("path", [path]), filter)
    if path.startswith("-") and data.met == NULL:  # otherwise a field has this name
        raise QueryError(
            f"column() cannot exclude a field, got {path!r:.80}. Use to_arrow() to exclude fields"
        )
    return numpy_array(numpy, data)


def to_arrow(
    fields: Iterable[str] | None, source: ColumnSource, filter: Mapping[str, Any] | None
) -> Any:
    """Implement Collection.to_arrow."""
    pyarrow, numpy = import_extra("pyarrow", "arrow"), import_extra("numpy", "arrow")
    columns = selected(fields, source, filter)
    return pyarrow.Table.from_arrays(
        [arrow_array(numpy, pyarrow, data) for data in columns],
        names=[data.name for data in columns],
    )


def selected(
    fields: Iterable[str] | None, source: ColumnSource, filter: Mapping[str, Any] | None
) -> list[ColumnData]:
    """Read the columns of a table."""
    paths, excluded = _selected_columns(
        fields, lambda path: source._columns([path], None)[0].met not in (0, NULL)
    )
    ids, *rest = source._columns(paths, filter)
    columns = [ids, *(data for data in rest if data.name != ID)]
    return [data for data in columns if data.name not in excluded]


def put_arrow(
    target: ColumnsBase, data: Any, id_field: str, auto_id: bool, timezone: str | None
) -> int:
    """Implement Collection.put_arrow."""
    if not isinstance(id_field, str):
        raise SchemaError(f"id_field must be a string, got {type(id_field).__name__}")
    if auto_id and id_field != ID:
        raise SchemaError("id_field and auto_id cannot be combined. Pass one of them")
    stream = getattr(_with_index(_with_unique_names(data)), "__arrow_c_stream__", None)
    if stream is None:
        raise SchemaError(
            f"data must support the Arrow stream interface, got {type(data).__name__}. Pass a "
            "pyarrow.Table, or a DataFrame"
        )
    ids = new_id if auto_id else id_field
    zone = fixed_zone(timezone)
    east_us = None if zone is None else zone.utcoffset(None) // dt.timedelta(microseconds=1)
    put = partial(put_rows, target, ids, ids != ID, east_us)
    capsule = stream()

    def put_declined(declined: list[int]) -> int:
        if find_spec("pyarrow") is None:
            return put(capsule, ())
        converted = load(CONVERTED_STREAM)
        return int(converted(target, capsule, declined, zone).store(put))

    return put(capsule, (), put_declined)


def _selected_columns(
    fields: Any, is_field: Callable[[str], bool]
) -> tuple[list[str | None] | None, list[str]]:
    """Return the paths to read (None: all) and the names of the columns to exclude."""
    if fields is None:
        return None, []
    if isinstance(fields, str) or not isinstance(fields, Iterable):
        raise QueryError(f"fields must be a list of field paths, got {type(fields).__name__}")
    named = [ID if path is None else path for path in checked_paths("fields", fields)]
    if isinstance(fields, Mapping):
        kept, excluded = _split_by_flag(named, fields)
    else:
        kept, excluded = _split_by_sign(named, is_field)
    if kept and excluded not in ([], [ID]):
        raise QueryError("fields cannot mix included and excluded fields, except to exclude '_id'")
    for path in excluded:
        if "." in path:
            raise QueryError(f"fields can exclude only top-level fields, got {path!r:.80}")
    return None if excluded and not kept else [None, *kept], excluded


def _split_by_flag(paths: list[str], flags: Mapping[str, Any]) -> tuple[list[str], list[str]]:
    """Return the included paths of a projection dict, without the id, and the excluded ones."""
    if not all(isinstance(flag, (int, float)) for flag in flags.values()):
        raise QueryError(
            "fields must map each path to 1 (include) or 0 (exclude). Use aggregate() for "
            "computed fields"
        )
    excluded = [path for path in paths if not flags[path]]
    return [path for path in paths if flags[path] and path != ID], excluded


def _split_by_sign(
    paths: list[str], is_field: Callable[[str], bool]
) -> tuple[list[str], list[str]]:
    """Like `_split_by_flag`, for a list. A leading "-" excludes, unless it is part of a name."""
    signed = [path for path in paths if path.startswith("-") and not is_field(path)]
    excluded = [path[1:] for path in signed]
    return [path for path in paths if path not in signed and path != ID], excluded


def _with_unique_names(data: Any) -> Any:
    """Number the repeated column names of a pandas frame, whose Arrow stream rejects them."""
    is_frame = getattr(data, "ndim", 0) == 2  # the `columns` of other tables may be costly
    if not is_frame or not getattr(getattr(data, "columns", None), "has_duplicates", False):
        return data
    unique_names = load(UNIQUE_NAMES)
    return data.set_axis(unique_names(list(map(str, data.columns))), axis=1)


def _with_index(data: Any) -> Any:
    """Make a pandas frame's integer index a column if it is named, and drop it otherwise. The Arrow
    stream would omit a named range, and include the former row numbers of a sorted frame.
    """
    index: Any = getattr(data, "index", None)
    if len(getattr(index, "names", ())) != 1 or index.dtype.kind != "i" or data.ndim != 2:
        return data
    return data.reset_index(drop=index.name is None or index.name in data.columns)


def fixed_zone(timezone: str | None) -> dt.timezone | None:
    """Return the fixed time zone that the argument of `put_arrow` names."""
    if timezone is None or timezone == DEFAULT_ZONE:
        return None if timezone is None else dt.UTC
    offset = offset_of(timezone) if isinstance(timezone, str) else None
    if offset is None:
        raise SchemaError(
            f"timezone must be 'UTC' or an offset such as '+02:00', got {timezone!r:.80}. For a "
            "zone with daylight saving time, make the column timezone-aware first"
        )
    return offset


def import_extra(module: str, extra: str) -> Any:
    if module not in sys.modules:
        expect(IMPORT_BYTES.get(module, 0))
    try:
        return import_module(module)
    except ImportError as error:
        raise ImportError(f"{missing_extra('this call', module, extra)} ({error})") from error


def checked_paths(what: str, paths: Iterable[str]) -> list[str | None]:
    """Validate paths and convert them for the core, where None selects the ids."""
    checked: list[str | None] = []
    for path in paths:
        if not isinstance(path, str):
            raise QueryError(f"{what}: a field path must be a string, got {type(path).__name__}")
        converted = None if path == ID else path
        if converted in checked:
            raise QueryError(f"{what}: duplicate field path {path!r:.80}")
        checked.append(converted)
    return checked


def numpy_array(numpy: Any, data: ColumnData) -> Any:
    array = _plain_array(numpy, data)
    if not data.met & NULL:
        return array
    return numpy.ma.masked_array(array, numpy.frombuffer(data.types, numpy.uint8) == NULL)


def _plain_array(numpy: Any, data: ColumnData) -> Any:
    """Return the values of all rows. The values of null rows are undefined."""
    kinds = data.met & ~NULL
    if not kinds:
        return numpy.zeros(data.count)
    if not kinds & ~(INT | FLOAT) and not has_long_integers_among_floats(numpy, data):
        return _numbers(numpy, data, kinds)
    if kinds == BOOL:
        return raw_values(numpy, data) != 0
    if kinds == TIME:
        return raw_values(numpy, data).view("datetime64[us]")
    if kinds == STRING and data.longest <= WIDTH_MAX:
        width = max(data.longest, 1)
        return numpy.frombuffer(data.characters(width), f"U{width}")
    if data.starts_with_naive_time() and (tree := nested_column(data)):
        return naive_times(numpy, tree)
    return numpy.fromiter(data.objects(), object, data.count)


def raw_values(numpy: Any, data: ColumnData) -> Any:
    return numpy.frombuffer(data.values, numpy.int64, offset=8)


def _numbers(numpy: Any, data: ColumnData, kinds: int) -> Any:
    values = raw_values(numpy, data)
    if kinds == INT:
        return values
    floats = values.view(numpy.float64)
    if kinds & INT:
        ints = numpy.frombuffer(data.types, numpy.uint8) == INT
        floats[ints] = values[ints]
    return floats


def arrow_array(numpy: Any, pyarrow: Any, data: ColumnData) -> Any:
    """Return an Arrow array. Values that already have Arrow's layout are not copied."""
    kinds = data.met & ~NULL
    if not kinds:
        return pyarrow.nulls(data.count, pyarrow.large_string() if data.name == ID else None)
    if kinds & ~(INT | FLOAT) and kinds not in (BOOL, STRING, BYTES, TIME):
        tree = nested_column(data)
        if tree is not None:
            return nested_array(numpy, pyarrow, tree)
        objects = data.objects()
        expect(pyarrow.py_buffer(data.text).size + 16 * data.count)  # pyarrow copies the values
        return array_of(pyarrow, data.name, objects)
    if has_long_integers_among_floats(numpy, data):
        raise QueryError(
            f"cannot convert the values of field {data.name!r} to one Arrow type: it mixes floats "
            "and integers beyond 2**53. Use to_pandas() or column(), which keep both"
        )
    valid = None
    if data.met & NULL:
        valid = bitmap(numpy, pyarrow, numpy.frombuffer(data.types, numpy.uint8) != NULL)
    kind, *buffers = _arrow_layout(numpy, pyarrow, data, kinds)
    return pyarrow.Array.from_buffers(kind, data.count, [valid, *buffers])


def has_long_integers_among_floats(numpy: Any, data: ColumnData) -> bool:
    if not (data.met & INT and data.met & FLOAT):
        return False
    is_int = numpy.frombuffer(data.types, numpy.uint8) == INT
    return has_long(raw_values(numpy, data)[is_int])


def has_long(ints: Any) -> bool:
    """Return whether an array has an integer that a float may round."""
    return bool(ints.min() < -EXACT_MAX or ints.max() > EXACT_MAX)


def _arrow_layout(numpy: Any, pyarrow: Any, data: ColumnData, kinds: int) -> list[Any]:
    """Return the Arrow type, followed by the buffers other than the validity bitmap."""
    if kinds in (STRING, BYTES):
        kind = pyarrow.large_string() if kinds == STRING else pyarrow.large_binary()
        return [kind, pyarrow.py_buffer(data.values), pyarrow.py_buffer(data.text)]
    if kinds == BOOL:
        return [pyarrow.bool_(), bitmap(numpy, pyarrow, raw_values(numpy, data) != 0)]
    if kinds == TIME:
        return [pyarrow.timestamp("us", "UTC"), pyarrow.py_buffer(raw_values(numpy, data))]
    kind = pyarrow.int64() if kinds == INT else pyarrow.float64()
    return [kind, pyarrow.py_buffer(_numbers(numpy, data, kinds))]
