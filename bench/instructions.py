"""Instructions per call in the working tree, compared with another version. Requires valgrind.

    python -m bench.instructions OTHER [--count N]

OTHER is a commit, or a directory that contains a built `velocity` package. Callgrind counts the
instructions between two marks that the program sets. Only the calling thread is compared, because
background threads run on timers. Both versions must be release builds for this interpreter.
"""

import os
import re
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import velocity
from bench.against import built
from bench.harness.command import ROOT, parser_for, progress, temporary_directory
from bench.harness.data import pairs
from bench.harness.tables import table

MARK = "getppid"  # callgrind writes its counts before each call of this function
CALLS: dict[str, Callable[[velocity.Collection, str, dict[str, object]], object]] = {
    "get": lambda users, id, fields: users.get(id),
    "put": lambda users, id, fields: users.put(id, fields),
    "compare_and_swap": lambda users, id, fields: users.compare_and_swap(id, {}, fields),
    "find": lambda users, id, fields: users.find({"email": fields["email"]}),
}


def work(settings: dict[str, object], count: int) -> None:
    """The program that is measured: each call, `count` times."""
    documents = list(pairs(range(count)))
    with velocity.open(**settings) as database:
        users = database.create_collection("users")
        indexed = database.create_collection("indexed")
        indexed.create_index("email")
        for each in users, indexed:
            each.put_many(documents)
        CALLS["find"](indexed, *documents[0])  # caches the plan
        database.flush()
        for name, call in CALLS.items():
            collection = indexed if name == "find" else users
            os.getppid()
            for id, fields in documents:
                call(collection, id, fields)
        os.getppid()


def instructions(
    library: Path,
    settings: dict[str, object],
    count: int,
    parent: Path | None,
    all_threads: bool = False,
) -> list[float]:
    """Return the instructions per call for the package in `library`, run in a new directory."""
    program = (
        f"import sys; sys.path[:0] = [{str(library)!r}]; import velocity\n"
        f"sys.path[0] = {str(ROOT)!r}\n"
        f"from bench.instructions import work; work({settings!r}, {count})"
    )
    command = [
        "valgrind",
        "-q",
        "--tool=callgrind",
        f"--dump-before={MARK}",
        "--callgrind-out-file=counts",
    ]
    command += [] if all_threads else ["--separate-threads=yes"]
    with temporary_directory(parent) as folder:
        environment = {**os.environ, "PYTHONHASHSEED": "0"}
        subprocess.run(
            [*command, sys.executable, "-c", program], cwd=folder, env=environment, check=True
        )
        suffix = "" if all_threads else "-01"
        # The first dump is the setup.
        dumps = [folder / f"counts.{2 + number}{suffix}" for number in range(len(CALLS))]
        return [
            int(re.findall(r"^totals: (\d+)", dump.read_text(), re.M)[0]) / count for dump in dumps
        ]


def compared(first: list[float], second: list[float]) -> list[list[str]]:
    """Return a table row for each call."""
    return [
        [name, f"{one:,.0f}", f"{other:,.0f}", f"{other / one - 1:+.1%}"]
        for name, one, other in zip(CALLS, first, second)
    ]


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for(__spec__, __doc__, 20_000)
    parser.add_argument("other", help="a commit, or a directory that contains a built package")
    options = parser.parse_args(arguments)
    other = (
        Path(options.other).resolve()
        if Path(options.other, "velocity").is_dir()
        else built(options.other)
    )
    rows = []
    for mode, settings in {"memory-only": {}, "default mode": {"data_dir": "data"}}.items():
        progress(f"instructions: {mode}")
        counts = [
            instructions(library, settings, options.count, options.dir) for library in (other, ROOT)
        ]
        rows += [[f"{name}, {mode}", *cells] for name, *cells in compared(*counts)]
    print(table(["Instructions per loop iteration", options.other, "Working tree", "Change"], rows))


if __name__ == "__main__":
    main()
