"""A collection as columns, tables and files."""

# A method that passes its handle on declares `self` as the whole Collection.
# mypy: disable-error-code=misc

from __future__ import annotations

import os
from collections.abc import Callable, Iterable
from contextlib import closing
from typing import TYPE_CHECKING, Any, Unpack

from velocity._core.engine import ColumnsBase, Scan, check_paths, check_write
from velocity._core.limits import checked
from velocity.py.api.collection.definition import Filter
from velocity.py.api.collection.queries import CollectionQueries
from velocity.py.api.methods import Timeout, intercepted
from velocity.py.api.registry import EXPORT_FILE, IMPORT_FILE, load
from velocity.py.language.id_field import ID
from velocity.py.runtime.deferred import Deferred

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection
    from velocity.py.api.dataframes.columns import ColumnSource
    from velocity.py.api.writes import bulk
    from velocity.py.records.importing import ImportOptions, ImportReport, Paths
else:
    bulk = Deferred(globals(), "velocity.py.api.writes.bulk")


class CollectionTables(CollectionQueries):
    """The methods of `Collection` that exchange data with NumPy, Arrow, pandas and files."""

    __slots__ = ()

    @intercepted
    def column(self, path: str, filter: Filter = None, *, timeout: Timeout = None) -> Any:
        """Return one field of the matching documents as a NumPy array.

        Without a filter, the values are in id order. Requires `numpy`.

        Args:
            path: A field name or a dotted path. `_id` selects the ids.
            filter: A MongoDB-style filter, such as `{"age": {"$gte": 18}}`. None matches all
                documents.
            timeout: The time limit of this call, in seconds. None means no limit.

        Returns:
            An array of `int64`, `float64` (also for a mix of integers and floats), `bool`,
            `datetime64[us]` (UTC), fixed-width strings or Python objects. It is masked where the
            value is missing or None.

        Raises:
            QueryError: The path is invalid.
        """
        from velocity.py.api.dataframes import columns

        return columns.column(path, *self._columnar("column", filter, [path]))

    @intercepted
    def to_arrow(
        self, fields: Iterable[str] | None = None, filter: Filter = None, *, timeout: Timeout = None
    ) -> Any:
        """Return the matching documents as a `pyarrow.Table`, with their ids in the column `_id`.

        Without a filter, the rows are in id order. Requires `pyarrow`.

        Args:
            fields: The paths to include, or top-level fields with a leading `-` to omit. None
                includes all top-level fields.
            filter: A MongoDB-style filter, such as `{"age": {"$gte": 18}}`. None matches all
                documents.
            timeout: The time limit of this call, in seconds. None means no limit.

        Raises:
            QueryError: The values of a column have no common Arrow type.
        """
        from velocity.py.api.dataframes import columns

        return columns.to_arrow(fields, *self._columnar("to_arrow", filter, fields))

    @intercepted
    def to_pandas(
        self, fields: Iterable[str] | None = None, filter: Filter = None, *, timeout: Timeout = None
    ) -> Any:
        """Return the matching documents as a `pandas.DataFrame`.

        Without a filter, the rows are in id order. A field with mixed types gives a column of
        objects. Requires `pandas` and `pyarrow`.

        Args:
            fields: The columns, as for `to_arrow`.
            filter: A MongoDB-style filter, such as `{"age": {"$gte": 18}}`. None matches all
                documents.
            timeout: The time limit of this call, in seconds. None means no limit.
        """
        from velocity.py.api.dataframes import frames

        return frames.to_pandas(fields, *self._columnar("to_pandas", filter, fields))

    @intercepted
    def put_arrow(
        self,
        data: Any,
        id_field: str = ID,
        *,
        auto_id: bool = False,
        timezone: str | None = None,
        timeout: Timeout = None,
    ) -> int:
        """Insert or replace one document for each row of a table.

        The call is not atomic: rows are stored in batches of up to a few thousand. With `timeout`,
        all rows are read into memory first, and the limit ends when the first batch is stored.

        Args:
            data: Any source of an Arrow stream, such as a PyArrow table, a Polars or pandas
                DataFrame, or a DuckDB result.
            id_field: The column that holds the ids, as strings or integers. It is also stored as a
                field, unless it is `_id`.
            auto_id: Generate ids, as `add` does, and store all columns as fields.
            timezone: The time zone for timestamp columns that have none: `"UTC"` or an offset such
                as `"+02:00"`. With None they remain naive.
            timeout: The time limit of this call, in seconds. None means no limit.

        Returns:
            The number of rows stored.

        Raises:
            SchemaError: A row cannot be stored, or has the id of an earlier row. Earlier rows may
                have been stored.
        """
        from velocity.py.api.dataframes import columns

        return self._put_rows(
            lambda target: columns.put_arrow(target, data, id_field, auto_id, timezone)
        )

    def import_file(self, path: Paths, **options: Unpack[ImportOptions]) -> ImportReport:
        """Store the documents of a CSV, Excel, JSON or other file, as `velocity import` does.

        All input is validated before the first write, and then stored in batches.

        Args:
            path: A file, a directory of Parquet files, or several of these.
            **options: See `ImportOptions`. Files of other programs require `id_field` or `auto_id`.

        Returns:
            The counts, the type of each column, and notes on values that may need an option.

        Raises:
            SchemaError: An option or the input is invalid or ambiguous.
            FileNotFoundError: A path does not exist.
        """
        check_write(self)
        run = load(IMPORT_FILE)
        report: ImportReport = run(self, path, options)
        return report

    @intercepted
    def export_file(
        self,
        path: str | os.PathLike[str],
        *,
        format: str | None = None,
        filter: Filter = None,
        id_field: str | None = None,
        schemas: bool = False,
    ) -> int:
        """Write documents to a file on the caller's machine, as `velocity export` does.

        A `UsageWarning` names the fields whose values the format cannot hold.

        Args:
            path: The file. `.gz`, `.bz2`, `.xz` and `.zst` are compressed. It is replaced only if
                the export succeeds, and an SQLite database keeps its other tables.
            format: A format such as `"csv"`, `"xlsx"` or `"parquet"`. None selects it by the
                extension, or else `"json"`.
            filter: A MongoDB-style filter. None matches all documents.
            id_field: Write plain documents with the id in this field. None selects export records
                for JSON and msgpack, and `_id` otherwise.
            schemas: Add the schema, consistency level and indexes to export records.

        Returns:
            The number of documents written.

        Raises:
            SchemaError: An argument is invalid, the file cannot be created, or the documents
                exceed a limit of the format.
        """
        check_paths(self, filter, None, None, None)  # the export reads through other handles
        export = load(EXPORT_FILE)
        return int(export(self, path, format, filter, id_field, schemas))

    def __arrow_c_stream__(self, requested_schema: Any = None) -> Any:
        """Export all documents as an Arrow stream, through the Arrow PyCapsule interface."""
        return self.to_arrow().__arrow_c_stream__(requested_schema)

    def _columnar(self, call: str, filter: Filter, fields: Any) -> tuple[ColumnSource, Filter]:
        """An engine's collection that has the matching documents, and the filter left to apply."""
        from velocity.py.api.dataframes import columns

        names = columns.names_needed(fields)
        if filter is None:
            return columns.in_memory(self.name, checked(self.scan()), names), None
        query = self._plain_filter(filter)

        def matches() -> ColumnsBase:
            with closing(self._stream(call, query, names=names)) as found:
                return columns.in_memory(self.name, checked(found), names)

        return self._repeatable(matches), None

    def _put_rows(self: Collection, load: Callable[[ColumnsBase], int]) -> int:
        """Store the rows that `load` puts into an engine's collection."""
        from velocity.py.api.dataframes import columns

        staged = columns.in_memory(self.name, ())
        count = load(staged)
        bulk.put_in_chunks(self, Scan(staged, b"", None))
        return count
