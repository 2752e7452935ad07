"""Handlers for `velocity worker`. A job's body names a file, which it waits for."""

import asyncio
import multiprocessing
import os
import time

import velocity
from support.waiting import DEADLINE, attempts, eventually, wait_until_set


def in_thread(job):
    os.write(1, f"{job.body}\n".encode())
    return eventually(lambda: os.path.exists(job.body))


async def in_task(job):
    os.write(1, f"{job.body}\n".encode())
    for _ in attempts():
        if os.path.exists(job.body):
            return True
        await asyncio.sleep(0.005)


def unstorable_in_thread(job):
    return object()


async def unstorable_in_task(job):
    return object()


def terminate_a_child(job):
    context = multiprocessing.get_context("fork")
    started = context.Event()
    child = context.Process(target=lambda: started.set() or time.sleep(DEADLINE))
    child.start()
    wait_until_set(started)
    child.terminate()
    child.join(DEADLINE)
    return child.exitcode


def open_queue():
    global db
    db = velocity.from_url(os.environ["APP_URL"])
    queue = db.queue("jobs", lease=1, max_attempts=None)
    queue.schedule("tick", None, every=0.02)
    return queue


async def open_async_queue():
    global db
    db = await velocity.aio.from_url(os.environ["APP_URL"])
    queue = await db.queue("jobs", lease=1, max_attempts=None)
    await queue.schedule("tick", None, every=0.02)
    return queue


def record_in_thread(job):
    with db.transaction() as tx:
        tx.put("runs", f"{job.id} {job.fence}", {"job": job.id, "pid": os.getppid()})
        tx.done(job)


async def record_in_task(job):
    async with db.transaction() as tx:
        await tx.put("runs", f"{job.id} {job.fence}", {"job": job.id, "pid": os.getppid()})
        await tx.done(job)
