"""Runs the soak test for a given time: `make soak ARGS="--minutes 60 --mode persistent"`."""

import argparse
import sys
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from multiprocessing import get_context
from pathlib import Path

from support.backends import MODES
from support.soak.long import run
from support.soak.run import Load


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m support.soak", description=__doc__)
    parser.add_argument("--minutes", type=float, default=60, help="duration per mode")
    parser.add_argument("--mode", choices=MODES, action="append", help="default: all, one by one")
    parser.add_argument("--together", action="store_true", help="run the modes at the same time")
    parser.add_argument("--seed", default=Load.seed)
    parser.add_argument("--ids", type=int, default=Load.ids, help="ids per writer")
    parser.add_argument("--steps", type=int, default=Load.steps, help="per thread and round")
    parser.add_argument("--dir", type=Path, help="data directory; default: the temporary directory")
    options = parser.parse_args()
    loads = [
        Load(mode, options.seed, ids=options.ids, steps=options.steps)
        for mode in options.mode or MODES
    ]
    processes = len(loads) if options.together else 1
    with ProcessPoolExecutor(processes, mp_context=get_context("spawn")) as pool:
        return not all(list(pool.map(partial(run, options.minutes, options.dir), loads)))


if __name__ == "__main__":
    sys.exit(main())
