"""Runs `velocity` with a disk whose state is set by lines on stdin.

The states are "full", "failed" (syncs fail for lack of space), "slow" and "good".
"""

import errno
import os
import sys
import threading
import time

from velocity._core import engine
from velocity.py.tools.cli import main

SLOW = 0.05  # seconds added to each sync


def slowly(point, path, to, done, error):
    if point == "sync" and not done:
        time.sleep(SLOW)


def obey():
    while state := os.read(0, 100).decode().strip():
        engine.file_watch(slowly if state == "slow" else None)
        if state == "full":
            engine.fault_set("allocate", 0, errno.ENOSPC)
        elif state == "failed":
            engine.fault_set("sync", 0, errno.ENOSPC)
        else:
            engine.fault_clear()
        print(state, flush=True)


if __name__ == "__main__":
    threading.Thread(target=obey, daemon=True).start()
    sys.exit(main(sys.argv[1:]))
