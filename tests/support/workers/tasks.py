"""What the applications have in common. The environment has their settings."""

import os
import sys

import velocity
from support.schedulers import hold, record

DIRECTORY, URL = os.environ["SITE_DIRECTORY"], os.environ["SITE_URL"]
LEASE = float(os.environ["SITE_LEASE"])
PADDING = 500  # bytes of a task's argument


def perform(name, padding):
    """The task "gate" waits for the test, and "write" writes. Results are larger than tasks."""
    if name == "gate":
        hold(DIRECTORY, "waiting")
    record(DIRECTORY, name)
    if name == "write":
        with velocity.from_url(URL) as db:
            db["filler"].put(name, {"x": os.urandom(1 << 18)})
    return os.urandom(2 * PADDING).hex()


def main(enqueue, work):
    """Be the worker, or a producer that enqueues the tasks which each line of input names."""
    if sys.argv[1] == "work":
        record(DIRECTORY, "loaded")
        sys.exit(work(*sys.argv[2:]))
    for line in sys.stdin:
        for name in line.split():
            enqueue(name, os.urandom(PADDING // 2).hex())
        print("enqueued", flush=True)
