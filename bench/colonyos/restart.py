"""Measure the CPU time of opening a database with many ColonyOS processes.

python -m bench.colonyos.restart [--count N] [--dir DIRECTORY]
"""

import subprocess
import sys
import time
from pathlib import Path

import velocity
from bench.colonyos.interface import COLONY, process, process_id
from bench.colonyos.velocitydb import Velocity
from bench.harness.command import ROOT, parser_for, progress, temporary_directory
from velocity.colonyos import ColonyOSAdapter


def open_and_query(directory: Path, count: int) -> float:
    """Return the milliseconds to open the database, get a process and find waiting ones."""
    start = time.process_time()
    adapter = ColonyOSAdapter(velocity.Config(data_dir=str(directory)))
    if adapter.get_process_by_id(process_id(count // 2)) is None:
        raise RuntimeError("a process is missing")
    if not adapter.find_waiting_processes(
        COLONY, process(0).spec.conditions.executortype, "", "", 10
    ):
        raise RuntimeError("no waiting process was found")
    return 1e3 * (time.process_time() - start)


def main() -> None:
    parser = parser_for(__spec__, __doc__)
    parser.add_argument("--open", type=Path, help="open this existing data directory instead")
    options = parser.parse_args()
    if options.open:
        print(f"{open_and_query(options.open, options.count):.1f} ms")
        return
    with temporary_directory(options.dir) as folder:
        progress(f"colonyos: adding {options.count:,} processes")
        side = Velocity(ColonyOSAdapter(velocity.Config(data_dir=str(folder))))
        side.load(range(options.count))
        side.close()
        command = [sys.executable, "-m", "bench.colonyos.restart", "--open", str(folder)]
        subprocess.run([*command, "--count", str(options.count)], cwd=ROOT, check=True)


if __name__ == "__main__":
    main()
