"""Runs `velocity` with a wall clock that is ahead by the seconds in the last line on stdin."""

import os
import sys
import threading
import time

from velocity._core import engine

real_time_ns = time.time_ns


def obey():
    while line := os.read(0, 100):
        seconds = int(line)
        engine.clock_shift(seconds)
        time.time_ns = lambda seconds=seconds: real_time_ns() + seconds * 10**9
        time.time = lambda: time.time_ns() / 1e9
        print(seconds, flush=True)


if __name__ == "__main__":
    from velocity.py.tools.cli import main

    threading.Thread(target=obey, daemon=True).start()
    sys.exit(main(sys.argv[1:]))
