"""Resumes a scheduler that was killed during one run, while another waited for a thread."""

from datetime import UTC

from apscheduler.executors.pool import ThreadPoolExecutor
from apscheduler.schedulers.background import BackgroundScheduler

from support.waiting import eventually
from velocity.apscheduler import JobStore

runs = []


def record(name: str) -> None:
    runs.append(name)


def resume(url: str, stored: dict) -> list[str]:
    scheduler = BackgroundScheduler(
        jobstores={"default": JobStore(url, lease=600, rerun=True)},
        executors={"default": ThreadPoolExecutor(1)},
        timezone=UTC,
    )
    scheduler.start()
    eventually(lambda: len(runs) >= 2)
    scheduler.shutdown()
    return runs
