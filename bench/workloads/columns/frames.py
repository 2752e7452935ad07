"""put_arrow of tables of pyarrow, polars, pandas and DuckDB: a million rows in a second are asked for.

    python -m bench.workloads.columns.frames [--count N] [--rounds N] [--dir DIR]

The rows have five fields, of which one is the id. Each round stores them in a new database. Times are
medians by the clock, and include what a library needs to give its Arrow stream.
"""

import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from statistics import median
from typing import Any

import velocity
from bench.harness.command import data_folder, parser_for, say
from bench.harness.data import document, name_of
from bench.harness.tables import table
from bench.harness.timing import WrongAnswerError

MODES = ("memory-only", "persistent")
BATCH = 100_000

Source = Callable[[], Any]


def sources(count: int) -> Iterator[tuple[str, Source]]:
    """The same rows of each library that is installed. A result of DuckDB can be read once."""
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
        data_folder(parent) as folder,
        velocity.open(None if mode == "memory-only" else folder, storage_mode=mode) as db,
    ):
        users, data = db.create_collection("users"), source()
        begun = time.perf_counter()
        users.put_arrow(data, id_field="name")
        spent = time.perf_counter() - begun
        if len(users) != count or users[name_of(count - 1)].to_dict() != document(count - 1):
            raise WrongAnswerError("put_arrow: the documents are not the rows")
    return spent


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for(__spec__, __doc__)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args(arguments)
    rows = []
    for library, source in list(sources(options.count)):
        say(f"frames: {library}")
        for mode in MODES:
            each = (
                seconds(source, options.count, mode, options.dir) for _ in range(options.rounds)
            )
            spent = median(each)
            rows.append([library, mode, f"{spent:.2f}", f"{options.count / spent:,.0f}"])
    head = ["from", "into", "seconds", "rows/s"]
    print(f"**`put_arrow`** of {options.count:,} rows of five fields\n\n{table(head, rows)}")


if __name__ == "__main__":
    main()
