"""Three processes share one APScheduler job store, as web workers would. Each job runs once.

Run: python examples/apscheduler_shared.py
It requires pip install ".[apscheduler]", and creates the directory scheduler-data.
"""

import multiprocessing
import os

from apscheduler.schedulers.background import BackgroundScheduler

import velocity
from velocity.apscheduler import JobStore

URL = "velocity://./scheduler-data"
SCHEDULERS, JOBS = 3, 10


def report(number):
    with velocity.from_url(URL) as db:
        db["runs"].add({"job": number, "process": os.getpid()})


def new_scheduler():
    return BackgroundScheduler(jobstores={"default": JobStore(URL)})


def worker(finished):
    scheduler = new_scheduler()
    scheduler.start()
    finished.wait()
    scheduler.shutdown()


def main():
    context = multiprocessing.get_context("spawn")
    finished = context.Event()
    workers = [context.Process(target=worker, args=(finished,)) for _ in range(SCHEDULERS)]
    with velocity.from_url(URL) as db:
        runs = db.create_collection("runs", if_not_exists=True)
        runs.clear()
        for process in workers:
            process.start()

        client = new_scheduler()
        client.start(paused=True)  # it adds jobs, but runs none
        with runs.watch() as changes:
            for number in range(JOBS):
                client.add_job(report, args=[number], misfire_grace_time=None)
            for _ in range(JOBS):
                next(changes)
        client.shutdown()

        finished.set()
        for process in workers:
            process.join()
        print(f"{SCHEDULERS} schedulers, {JOBS} jobs, {len(runs)} runs")


if __name__ == "__main__":
    main()
