"""What a database with many ColonyOS processes takes to open: CPU time of a new process, in ms.

python -m bench.colonyos.restart [--count N] [--dir DIRECTORY]
"""

import subprocess
import sys
import time
from pathlib import Path

import velocity
from bench.colonyos.interface import COLONY, process, process_id
from bench.colonyos.velocitydb import Velocity
from bench.harness.command import ROOT, data_folder, parser_for, say
from velocity.colonyos import ColonyOSAdapter


def answer(directory: Path, count: int) -> float:
    """Until it has found a process by its id, and some that wait."""
    start = time.process_time()
    adapter = ColonyOSAdapter(velocity.Config(data_dir=str(directory)))
    if adapter.get_process_by_id(process_id(count // 2)) is None:
        raise RuntimeError("a process is missing")
    if not adapter.find_waiting_processes(
        COLONY, process(0).spec.conditions.executortype, "", "", 10
    ):
        raise RuntimeError("nothing waits")
    return 1e3 * (time.process_time() - start)


def main() -> None:
    parser = parser_for(__spec__, __doc__)
    parser.add_argument("--open", type=Path, help="what the new process opens")
    options = parser.parse_args()
    if options.open:
        print(f"{answer(options.open, options.count):.1f} ms")
        return
    with data_folder(options.dir) as folder:
        say(f"colonyos: {options.count:,} processes are added")
        side = Velocity(ColonyOSAdapter(velocity.Config(data_dir=str(folder))))
        side.load(range(options.count))
        side.close()
        command = [sys.executable, "-m", "bench.colonyos.restart", "--open", str(folder)]
        subprocess.run([*command, "--count", str(options.count)], cwd=ROOT, check=True)


if __name__ == "__main__":
    main()
