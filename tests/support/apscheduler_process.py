"""Runs a scheduler until it is killed. The arguments are DIRECTORY URL KIND LEASE."""

from __future__ import annotations

import asyncio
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


def start(directory, url, kind, lease):
    scheduler = KINDS[kind](jobstores={"default": JobStore(url, lease=lease)}, timezone="UTC")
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
