"""Measure the size of the wheel and of an empty database.

    python -m bench.workloads.storage.footprint [--dir DIRECTORY]

The wheel is the newest in dist/, where `make bench` puts one.
"""

import sys
from pathlib import Path
from typing import Any

import velocity
from bench.harness.command import ROOT, parser_for, progress, temporary_directory
from bench.harness.sizes import disk_bytes
from bench.harness.tables import table


def wheel_bytes() -> int | None:
    wheels = sorted((ROOT / "dist").glob("velocitydb-*.whl"), key=lambda path: path.stat().st_mtime)
    return wheels[-1].stat().st_size if wheels else None


def empty_bytes(mode: str, parent: Path | None) -> dict[str, int]:
    """Return the disk usage of a database with one empty collection, open and closed."""
    with temporary_directory(parent) as folder:
        place = folder / "data"
        with velocity.open(str(place), storage_mode=mode) as database:
            database.create_collection("users")
            database.flush()
            opened = disk_bytes(place)
        return {"open": opened, "closed": disk_bytes(place)}


def measure(parent: Path | None) -> dict[str, Any]:
    modes = ("memory-first", "hybrid", "persistent")
    return {
        "wheel": wheel_bytes(),
        "empty": {mode: empty_bytes(mode, parent) for mode in modes},
    }


def kib(size: int) -> str:
    return f"{size / 1024:,.0f} KiB"


def footprint_table(results: dict[str, Any]) -> str:
    wheel = results["wheel"]
    rows = [["Wheel", "", kib(wheel) if wheel else "none in dist/"]]
    for mode, sizes in results["empty"].items():
        rows.append(["Empty database, open", mode, kib(sizes["open"])])
        rows.append(["Empty database, closed", mode, kib(sizes["closed"])])
    return f"**Footprint**\n\n{table(['Item', 'Storage mode', 'Cost'], rows, labels=2)}"


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for(__spec__, __doc__, count=None)
    options = parser.parse_args(arguments)
    progress("footprint")
    print(footprint_table(measure(options.dir)))


if __name__ == "__main__":
    sys.exit(main())
