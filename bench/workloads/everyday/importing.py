"""Measure `velocity import` of a CSV file with and without pyarrow.

    python -m bench.workloads.everyday.importing [--count N] [--rounds N] [--dir DIR]

The rows have five fields, one of which is the id. The cases are interleaved, and each loads a new
database. The result is the median CPU time of the process. "Reading" is everything before the first
write: parsing, inferring the types and building the documents.
"""

import csv
import io
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack, redirect_stdout
from pathlib import Path
from statistics import median
from unittest.mock import patch

import velocity
from bench.harness.command import add_rounds, parser_for, progress, temporary_directory
from bench.harness.data import document, name_of
from bench.harness.tables import table
from bench.harness.timing import WrongAnswerError
from velocity.py.tools.cli import main as command
from velocity.py.tools.formats.options import ReadOptions
from velocity.py.tools.formats.readers import read


def write_file(path: Path, count: int) -> None:
    with path.open("w", newline="", encoding="utf-8") as file:
        rows = csv.DictWriter(file, list(document(0)))
        rows.writeheader()
        rows.writerows(map(document, range(count)))


def reading(path: Path, directory: str) -> None:
    with path.open("rb") as file, ExitStack() as opened:
        for _ in read(file, str(path), ReadOptions(), opened).values:
            pass


def importing(path: Path, directory: str) -> None:
    with redirect_stdout(io.StringIO()):
        command(["import", "-d", directory, str(path), "-c", "users", "--id-field", "name"])


def put_arrow(path: Path, directory: str) -> None:
    """The lower bound: pyarrow infers types from the first block, and nothing is checked."""
    import pyarrow.csv

    with velocity.open(directory, storage_mode="persistent") as db:
        db.create_collection("users").put_arrow(pyarrow.csv.read_csv(path), id_field="name")


def seconds(case: Callable[[Path, str], None], path: Path, count: int, with_arrow: bool) -> float:
    with temporary_directory(path.parent) as folder, ExitStack() as stack:
        if not with_arrow:
            stack.enter_context(patch.dict(sys.modules, pyarrow=None))
        begun = time.process_time()
        case(path, str(folder))
        spent = time.process_time() - begun
        if case is not reading:
            users = stack.enter_context(velocity.open(folder, read_only=True))["users"]
            if len(users) != count or users[name_of(count - 1)].to_dict() != document(count - 1):
                raise WrongAnswerError("import: the documents differ from the rows")
    return spent


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for(__spec__, __doc__)
    add_rounds(parser, 3)
    options = parser.parse_args(arguments)
    cases = {
        "Reading, with pyarrow": (reading, True),
        "Reading, without pyarrow": (reading, False),
        "`import`, with pyarrow": (importing, True),
        "`import`, without pyarrow": (importing, False),
        "`pyarrow.csv.read_csv` and `put_arrow`": (put_arrow, True),
    }
    samples: dict[str, list[float]] = {title: [] for title in cases}
    with temporary_directory(options.dir) as folder:
        path = Path(folder, "users.csv")
        write_file(path, options.count)
        for _ in range(options.rounds):
            for title, (case, with_arrow) in cases.items():
                progress(f"importing: {title}")
                samples[title].append(seconds(case, path, options.count, with_arrow))
    rows = [
        [title, f"{median(each):.2f}", f"{options.count / median(each):,.0f}"]
        for title, each in samples.items()
    ]
    head = ["Case", "CPU seconds", "Rows/s"]
    print(f"**CSV import** of {options.count:,} rows\n\n{table(head, rows, labels=1)}")


if __name__ == "__main__":
    main()
