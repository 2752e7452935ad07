"""What sharing costs an owner whom nobody asks: instructions of its own calls. It needs valgrind.

    python -m bench.unasked [--count N]

Callgrind counts the instructions of all threads between two marks that the program sets. Other work
on the machine does not change them.
"""

import os
import re
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import velocity
from bench.command import data_folder, parser_for, say
from bench.data import pairs
from bench.tables import table

MARK = "getppid"  # callgrind writes its counts before each call of this function
CALLS: dict[str, Callable[[velocity.Collection, str, dict[str, object]], object]] = {
    "get": lambda users, id, fields: users.get(id),
    "put": lambda users, id, fields: users.put(id, fields),
    "compare_and_swap": lambda users, id, fields: users.compare_and_swap(id, {}, fields),
}


def work(directory: str, share: bool, count: int) -> None:
    """What is counted: each call, `count` times."""
    documents = list(pairs(range(count)))
    with velocity.open(directory, share=share) as database:
        users = database.create_collection("users")
        users.put_many(documents)
        database.flush()
        for call in CALLS.values():
            os.getppid()
            for id, fields in documents:
                call(users, id, fields)
        os.getppid()


def instructions(folder: Path, share: bool, count: int) -> list[float]:
    """Of one call of each kind."""
    program = f"from bench.unasked import work; work({str(folder / 'data')!r}, {share}, {count})"
    command = ["valgrind", "-q", "--tool=callgrind", f"--dump-before={MARK}"]
    subprocess.run(
        [*command, f"--callgrind-out-file={folder}/counts", sys.executable, "-c", program],
        env={**os.environ, "PYTHONHASHSEED": "0"},
        check=True,
    )
    parts = sorted(folder.glob("counts.*"), key=lambda part: int(part.suffix[1:]))[-len(CALLS) :]
    return [int(re.findall(r"^totals: (\d+)", part.read_text(), re.M)[0]) / count for part in parts]


def main(arguments: list[str] | None = None) -> None:
    options = parser_for("unasked", __doc__, 20_000).parse_args(arguments)
    counts = []
    for share in (False, True):
        say(f"unasked: share={share}")
        with data_folder(options.dir) as folder:
            counts.append(instructions(folder, share, options.count))
    rows = [
        [name, f"{alone:,.0f}", f"{shared:,.0f}", f"{shared / alone - 1:+.1%}"]
        for name, alone, shared in zip(CALLS, *counts)
    ]
    print(table(["instructions of a call and its loop", "alone", "share=True", "more"], rows))


if __name__ == "__main__":
    main()
