"""Measure put_arrow with tables from pyarrow, polars, pandas and DuckDB.

    python -m bench.workloads.columns.frames [--count N] [--rounds N] [--dir DIR]

The rows have five fields, one of which is the id. Each round loads a new database. The result is
the median wall time, including the time that the library takes to produce its Arrow stream.
"""

import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from statistics import median
from typing import Any

import velocity
from bench.harness.command import add_rounds, parser_for, progress, temporary_directory
from bench.harness.data import document, name_of
from bench.harness.tables import table
from bench.harness.timing import WrongAnswerError

MODES = ("memory-only", "persistent")
BATCH = 100_000

Source = Callable[[], Any]


def sources(count: int) -> Iterator[tuple[str, Source]]:
    """Yield the same rows from each installed library. A DuckDB result can be read only once."""
    import pyarrow

    rows = pyarrow.concat_tables(
        pyarrow.Table.from_pylist([document(n) for n in range(at, min(at + BATCH, count))])
        for at in range(0, count, BATCH)
    )
    yield "pyarrow", lambda: rows
    with suppress(ImportError):
        import polars

        of_polars = polars.DataFrame(rows)
        yield "polars", lambda: of_polars
    with suppress(ImportError):
        of_pandas = rows.to_pandas()
        yield "pandas", lambda: of_pandas
    with suppress(ImportError):
        import duckdb

        yield "DuckDB", lambda: duckdb.from_arrow(rows)


def seconds(source: Source, count: int, mode: str, parent: Path | None) -> float:
    with (
        temporary_directory(parent) as folder,
        velocity.open(None if mode == "memory-only" else folder, storage_mode=mode) as db,
    ):
        users, data = db.create_collection("users"), source()
        begun = time.perf_counter()
        users.put_arrow(data, id_field="name")
        spent = time.perf_counter() - begun
        if len(users) != count or users[name_of(count - 1)].to_dict() != document(count - 1):
            raise WrongAnswerError("put_arrow: the documents differ from the rows")
    return spent


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for(__spec__, __doc__)
    add_rounds(parser, 3)
    options = parser.parse_args(arguments)
    rows = []
    for library, source in list(sources(options.count)):
        progress(f"frames: {library}")
        for mode in MODES:
            each = (
                seconds(source, options.count, mode, options.dir) for _ in range(options.rounds)
            )
            spent = median(each)
            rows.append([library, mode, f"{spent:.2f}", f"{options.count / spent:,.0f}"])
    head = ["Source", "Storage mode", "Seconds", "Rows/s"]
    print(f"**`put_arrow`** of {options.count:,} rows\n\n{table(head, rows, labels=2)}")


if __name__ == "__main__":
    main()
