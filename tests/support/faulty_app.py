"""Handlers for `velocity worker` that misbehave as the body of a job says.

A body is a name and the steps to take, as in "a after:b crash". Each run is recorded in a file.
"""

import asyncio
import ctypes
import functools
import json
import multiprocessing
import os
import signal
import socket
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

import velocity
from support.processes.programs import Program
from support.waiting import DEADLINE, run_async, waitpid

HOUR = 3600


class Run(NamedTuple):
    name: str
    pid: int
    attempt: int
    fence: int
    survivors: list[int]  # the processes of all earlier runs that still existed


def runs(name=None):
    lines = Path("runs").read_text().split("\n")[:-1] if Path("runs").exists() else []
    return [run for run in (Run(*json.loads(line)) for line in lines) if name in (None, run.name)]


def is_alive(pid):
    """A zombie is not."""
    command = ["ps", "-o", "stat=", "-p", str(pid)]
    found = subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE)
    return found.stdout.strip()[:1] not in ("", "Z")


def _record(name, job, pid):
    survivors = [each for each in {run.pid for run in runs()} - {pid} if is_alive(each)]
    with open("runs", "a") as file:
        file.write(json.dumps([name, pid, job.attempts, job.fence, survivors]) + "\n")


def _sleep_until(condition):
    end = time.monotonic() + HOUR
    while not condition() and time.monotonic() < end:
        time.sleep(0.01)


def handle(job):
    name, *steps = job.body.split()
    is_first = not runs(name)
    _record(name, job, os.getpid())
    for step, _, argument in (each.partition(":") for each in steps):
        if step == "once" and not is_first:
            break
        elif step == "after":
            _sleep_until(functools.partial(runs, argument))
        elif step == "gate":
            _sleep_until(Path("gate").exists)
        elif step == "hang":
            time.sleep(HOUR)
        elif step == "freeze":  # a C call that holds the GIL
            ctypes.PyDLL(None).sleep(int(argument or HOUR))
        elif step == "pool":
            ThreadPoolExecutor(1).submit(time.sleep, HOUR).result(HOUR)
        elif step == "spawn":
            sleeper = Program([sys.executable, "-c", f"import time; time.sleep({HOUR})"])
            _record("sleeper", job, sleeper.pid)
        elif step == "done":
            job.done()
        elif step == "terminate":
            for _ in range(20):
                fork = multiprocessing.get_context("fork").Process(target=time.sleep, args=[HOUR])
                fork.start()
                fork.terminate()
                fork.join(HOUR)
        elif step == "fork":
            if not (pid := os.fork()):
                sys.exit(3)
            assert os.waitstatus_to_exitcode(waitpid(pid)[1]) == 3
        elif step == "exit":
            os._exit(int(argument))
        elif step == "signal":
            os.kill(os.getpid(), signal.Signals[argument])
    return job.lost


async def handle_in_task(job):
    if job.body.endswith("cancellable"):
        _record(job.body.split()[0], job, os.getpid())
        await asyncio.sleep(HOUR)
    return await asyncio.to_thread(handle, job)


async def freeze_at_once(job):
    if job.body == "guilty":
        ctypes.PyDLL(None).sleep(HOUR)


@functools.wraps(handle_in_task)
def decorated_async(job):
    return handle_in_task(job)


@functools.wraps(handle_in_task)
def decorated_sync(job):
    return run_async(handle_in_task(job))


def unshared():
    return velocity.open("data").queue("jobs")


def in_memory():
    queue = velocity.open().queue("jobs", max_attempts=1)
    queue.configure(time_limit=0.5)
    queue.put("hung hang")
    queue.put("late", delay=4)
    return queue


def with_port():
    """Like a module that exports metrics, it works in only one process at a time."""
    global listener
    listener = socket.create_server(("127.0.0.1", int(Path("port").read_text())))
    return velocity.open("data", share=True).queue("jobs")


def with_signal_handler():
    signal.signal(signal.SIGUSR1, lambda *_: Path("signalled").touch())
    return velocity.open("data", share=True).queue("jobs")


def killed_at_start():
    """The file "kills" has a byte for each start that is to fail."""
    if kills := Path("kills").read_bytes():
        Path("kills").write_bytes(kills[1:])
        os.kill(os.getpid(), signal.SIGKILL)
    return velocity.open("data", share=True).queue("jobs")


def in_another_directory():
    os.chdir("app")
    return velocity.connect("unix:socket").queue("jobs")
