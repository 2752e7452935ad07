"""Jobs for the demo: synthetic, or from a trace in the Standard Workload Format 2.2."""

import random
from collections.abc import Callable, Iterator
from typing import Any

from velocity.py.tools.formats.compressions import decompressed
from velocity.py.tools.formats.errors import CorruptInputError

SEED = 20_051_120
QUEUES = ("short", "long", "gpu", "night")

# The zero-based trace columns that become fields. A value of -1 means unknown.
COLUMNS = {
    "number": 0,
    "submit_time": 1,
    "run_time": 3,
    "processors": 4,
    "user": 11,
    "group": 12,
    "queue": 14,
}
COLUMN_COUNT = 18

Body = dict[str, Any]


class TraceError(Exception):
    """The trace is unreadable or unusable."""


def synthetic_jobs(count: int) -> Iterator[Body]:
    """Generate synthetic jobs, deterministically."""
    chance = random.Random(SEED).random
    submit_time = 0.0
    for number in range(1, count + 1):
        submit_time += 14 * chance()
        yield {
            "number": number,
            "submit_time": int(submit_time),
            "run_time": int(10 ** (5 * chance())),  # one second to about a day
            "processors": 1 << int(8 * chance()),
            "user": int(200 * chance()),
            "group": int(20 * chance()),
            "queue": QUEUES[int(4 * chance())],
        }


def trace_jobs(path: str, report: Callable[[str], None]) -> Iterator[Body]:
    """Read the jobs of a trace, which may be compressed. Invalid lines are passed to `report`.

    Raises TraceError if the file cannot be read.
    """
    seen: set[int] = set()
    try:
        with open(path, "rb") as file:
            for line_number, line in enumerate(decompressed(file, path), 1):
                if not line.strip() or line.startswith(b";"):
                    continue
                try:
                    fields = _parse(line)
                    if fields["number"] in seen:
                        raise ValueError(f"duplicate job number {fields['number']}")
                except ValueError as error:
                    report(f"{path}:{line_number}: {error}")
                    continue
                seen.add(fields["number"])
                yield fields
    except (OSError, CorruptInputError) as error:
        raise TraceError(f"{path}: {getattr(error, 'strerror', None) or error}") from None


def _parse(line: bytes) -> Body:
    columns = line.split()
    if len(columns) != COLUMN_COUNT:
        raise ValueError(f"expected {COLUMN_COUNT} columns, got {len(columns)}")
    fields = {}
    for name, position in COLUMNS.items():
        try:
            fields[name] = int(columns[position])
        except ValueError:
            text = columns[position].decode(errors="replace")
            raise ValueError(f"{name} must be an integer, got {text!r:.80}") from None
    if fields["number"] < 0:
        raise ValueError(f"number must be a non-negative integer, got {fields['number']}")
    return fields
