"""Runs `velocity worker` under deployments, with jobs that hang, crash or exhaust their memory.

Each healthy job must take effect once, only faulty ones may be dead, and no process may be left.
"""

import argparse
import ctypes
import itertools
import json
import os
import random
import resource
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path

import velocity
from support.cluster.deployment import VELOCITY, environment_for
from support.processes.programs import Program
from support.waiting import DEADLINE, eventually

FAULTS = "sleep", "spin", "freeze", "subprocess", "segfault", "exit", "out_of_memory", "kill"
FAULTY_SHARE = 0.01
TIME_LIMIT, GRACE = 3, 2  # seconds
MEMORY = 256 << 20  # bytes that a job may allocate before it is killed
DRAIN = 600  # seconds for the last jobs


# --- the workers ---


def open_queue():
    global db
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    db = velocity.open("data", share=True, timeout=DEADLINE)
    return db.queue("jobs")


def handle(job):
    with open("starts", "a") as file:
        file.write(f"{job.id}\n")
    time.sleep(job.body["seconds"])
    match job.body["fault"]:
        case "sleep":
            time.sleep(3600)
        case "spin":
            for _ in itertools.count():
                pass
        case "freeze":
            ctypes.PyDLL(None).sleep(3600)
        case "subprocess":
            subprocess.run(["sleep", "3600"], timeout=3600)
        case "segfault":
            ctypes.string_at(0)
        case "exit":
            os._exit(0)
        case "out_of_memory":
            bytearray(1 << 50)
        case "kill":  # as the kernel does at a memory limit
            _ = b"x" * MEMORY
            os.kill(os.getpid(), signal.SIGKILL)
    with db.transaction() as tx:
        tx.put("effects", f"{job.id} {job.fence}", {"job": job.id})
        tx.done(job)


def start_worker(root, log):
    app = "support.worker_soak"
    options = f"--processes 2 --concurrency 4 --grace {GRACE} --log-level warning".split()
    command = [*VELOCITY, "worker", f"{app}:handle", "--queue-from", f"{app}:open_queue", *options]
    environment = environment_for(sys.executable)
    return Program(command, cwd=root, env=environment, stdout=log, stderr=log)


def processes_in(root):
    """Return those whose working directory this is. Requires Linux."""
    links = Path("/proc").glob("[0-9]*/cwd")
    return [link.parent.name for link in links if os.path.realpath(link) == str(root.resolve())]


# --- the run ---


def produce(queue, choices, seconds, rate, deploy, every):
    """Put jobs, and call `deploy` in between. Return the fault of each by id."""
    faults, began, deployed = {}, time.monotonic(), time.monotonic()
    while (now := time.monotonic()) < began + seconds:
        while len(faults) < (now - began) * rate:
            is_faulty = len(faults) % round(1 / FAULTY_SHARE) == 0
            fault = FAULTS[sum(map(bool, faults.values())) % len(FAULTS)] if is_faulty else None
            key = f"account {choices.randrange(500)}" if choices.random() < 0.2 else None
            body = {"fault": fault, "seconds": min(choices.expovariate(20), 1)}
            faults[queue.put(body, key=key)] = fault
        if now > deployed + every:
            deploy()
            deployed = now
        time.sleep(0.02)
    return faults


def soak(root, seed, seconds, rate, every):
    """Return a summary, or raise AssertionError."""
    with velocity.open(root / "data", share=True, timeout=DEADLINE) as db:
        effects, queue = db.create_collection("effects"), db.queue("jobs")
        queue.configure(lease=15, max_attempts=2, backoff=0.5, time_limit=TIME_LIMIT)
        with open(root / "log", "w") as log:
            workers = [start_worker(root, log), start_worker(root, log)]

            def deploy():
                workers.append(start_worker(root, log))
                workers[-3].terminate()

            def is_drained():
                counts = queue.counts()
                return not (counts["delayed"] or counts["ready"] or counts["held"])

            try:
                faults = produce(queue, random.Random(seed), seconds, rate, deploy, every)
                end = time.monotonic() + DRAIN
                while not is_drained() and time.monotonic() < end:
                    time.sleep(0.1)
                assert [worker.poll() for worker in workers[-2:]] == [None, None]
            finally:
                for worker in workers:
                    worker.terminate()
                statuses = Counter(worker.wait(DEADLINE) for worker in workers)
        assert is_drained(), queue.counts()
        applied = Counter(effect["job"] for effect in effects.scan())
        dead = {job.id: job for job in queue.list("dead", limit=len(faults))}
    healthy = [id for id, fault in faults.items() if fault is None]
    assert applied == Counter(healthy), {id: applied[id] for id in faults if applied[id] != 1}
    assert dead.keys() == faults.keys() - set(healthy), dead.keys() & set(healthy)
    assert statuses.keys() == {0}, statuses
    eventually(lambda: not processes_in(root))
    starts = Counter((root / "starts").read_text().splitlines())
    return {
        "healthy": len(healthy),
        "restarted": sum(starts[id] > 1 for id in healthy),
        "dead": Counter(f"{faults[id]}: {job.error}" for id, job in dead.items()),
        "deployments": len(workers) - 2,
    }


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=float, default=20)
    parser.add_argument("--rate", type=float, default=20, help="jobs per second")
    parser.add_argument("--every", type=float, default=30, help="seconds between deployments")
    parser.add_argument("--seed", type=int, default=0)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory:
        root = Path(directory)
        try:
            summary = soak(root, options.seed, 60 * options.minutes, options.rate, options.every)
        except AssertionError:
            print((root / "log").read_text(), file=sys.stderr)
            raise
    print(json.dumps(summary, indent=2))


if __name__ == "__main__":
    main()
