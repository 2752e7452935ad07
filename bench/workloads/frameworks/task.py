"""The settings and the task of every application. deployment.py sets the environment."""

import os
import time

URL = os.environ.get("BENCH_VELOCITY_URL")  # None on Redis
SOCKET = os.environ.get("BENCH_REDIS_SOCKET")

_starts = os.open(os.environ["BENCH_STARTS"], os.O_WRONLY | os.O_APPEND)

now = time.monotonic_ns  # the same clock in all processes


def run(number: int, enqueued: int) -> int:
    """Append the task's number, and the ns since it was enqueued, to the file of starts."""
    os.write(_starts, b"%d %d\n" % (number, now() - enqueued))
    return number
