"""Parses the run manifest, the file RUNS (docs/internals/formats.md)."""

import struct
from pathlib import Path
from typing import NamedTuple

PAGE = 4096
TREES, MAPS = range(2)


class Run(NamedTuple):
    path: Path
    entries: int
    pages: int
    root: int


def listed(directory, family):
    """Return the runs of a run group, oldest first."""
    data = (directory / "RUNS").read_bytes()
    (count,) = struct.unpack_from("<I", data, 52)
    items = struct.iter_unpack("<Q8xQII4xI", data[64 : 64 + 40 * count])
    return [Run(directory / f"{id:010x}.run", *rest) for id, *rest, its in items if its == family]
