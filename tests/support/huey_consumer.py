"""A Huey application. As a program: its consumer, with the arguments DIRECTORY URL LEASE KIND."""

import sys

if __name__ == "__main__" and sys.argv[-1] == "greenlet":
    from gevent import monkey

    monkey.patch_all()

import time
from types import SimpleNamespace

from support.schedulers import hold, record
from velocity.huey import VelocityHuey


def application(directory, url, lease):
    # A worker that needs its read_timeout to notice a task, or blocks other greenlets, hangs.
    huey = VelocityHuey("app", url=url, lease=float(lease), max_attempts=None, read_timeout=3600)

    def note(event):
        time.sleep(0.001)  # switches to the other greenlets
        record(directory, event)
        return event

    @huey.lock_task("long")
    def long():
        hold(directory, "long")
        return "finished"

    note.__module__ = long.__module__ = "app"  # the same names in the program as in the test
    huey.on_startup("ready")(lambda: record(directory, "ready"))
    retried = huey.task(retries=10**6, retry_delay=0.05)
    return SimpleNamespace(huey=huey, note=huey.task()(note), long=retried(long))


if __name__ == "__main__":
    application(*sys.argv[1:4]).huey.create_consumer(workers=2, worker_type=sys.argv[4]).run()
