"""A process that shares a directory: it writes, reads and claims until it is told to stop, or killed.

Run by test_share.py. Each line that it prints is one thing that has happened:
    inc N       counter N was raised, and the call returned
    maybe N     the same, but whether it took effect is unknown
    claim ID    a job was claimed
    lost        a claim may have been made
"""

from __future__ import annotations

import os
import sys
import time

import velocity


def work(db, name: str, say) -> None:
    counters, jobs, own, n = db["counters"], db["jobs"], db["own"], 0
    while True:  # no deadline: the test stops or kills this process
        n += 1
        try:
            counters.update("all", {"$inc": {"n": 1}})
            say("inc all")
        except velocity.UnavailableError as error:
            assert error.outcome == "unknown", error
            say("maybe all")
        try:
            own.put(f"{name}-{n}", {"n": n})
            say(f"put {name}-{n}")
        except velocity.UnavailableError as error:
            assert error.outcome == "unknown", error
        try:
            job = jobs.find_one_and_update({"state": "waiting"}, {"state": "taken", "by": name})
            if job is not None:
                say(f"claim {job.id}")
        except velocity.UnavailableError as error:
            assert error.outcome == "unknown", error
            say("lost")
        assert own.get(f"{name}-{n}") is not None or n == 1 or own.get(f"{name}-{n - 1}") is not None
        if n % 64 == 0 and os.path.exists(os.path.join(db.config.data_dir, "..", "stop")):
            return
        time.sleep(0)


def main(directory: str, name: str, mode: str) -> None:
    with open(os.path.join(directory, "..", f"{name}.log"), "a", buffering=1) as log:
        with velocity.open(directory, share=True, timeout=60, storage_mode=mode) as db:
            print("ready", flush=True)
            work(db, name, lambda line: log.write(f"{line}\n"))


if __name__ == "__main__":
    main(*sys.argv[1:])
