"""Runs a scheduler until a signal ends it. The arguments are DIRECTORY URL KIND LEASE RERUN."""

import asyncio
import signal
import sys
import time

from apscheduler.events import EVENT_SCHEDULER_STARTED
from apscheduler.schedulers.asyncio import AsyncIOScheduler
from apscheduler.schedulers.background import BackgroundScheduler
from apscheduler.schedulers.blocking import BlockingScheduler

from support.schedulers import record
from support.waiting import DEADLINE, run_async
from velocity.apscheduler import JobStore

KINDS = {
    "background": BackgroundScheduler,
    "blocking": BlockingScheduler,
    "asyncio": AsyncIOScheduler,
}


def start(directory, url, kind, lease, rerun):
    def leave(*_):
        """Exit without a shutdown, as a web worker does."""
        record(directory, "exiting")
        sys.exit()

    signal.signal(signal.SIGTERM, leave)
    store = JobStore(url, lease=lease, rerun=rerun)
    scheduler = KINDS[kind](jobstores={"default": store}, timezone="UTC")
    scheduler.add_listener(lambda _: record(directory, kind), EVENT_SCHEDULER_STARTED)
    scheduler.start()


async def start_in_loop():
    start(*sys.argv[1:])
    await asyncio.sleep(DEADLINE)


if __name__ == "__main__":
    if sys.argv[3] == "asyncio":
        run_async(start_in_loop())
    else:
        start(*sys.argv[1:])
        time.sleep(DEADLINE)
