"""share=True: several processes read and write, and continue after the owner exits or is killed."""

import os
import subprocess
import sys
from multiprocessing import get_context

import velocity

SETTINGS = {"share": True, "storage_mode": "persistent", "timeout": 60}
OWNER = f"""
import sys, velocity
db = velocity.open("data", **{SETTINGS})
db.create_collection("jobs", if_not_exists=True).put(sys.argv[1], {{"state": "owner"}})
print("ready", flush=True)
sys.stdin.read()
db.close()
"""


def owner(name):
    process = subprocess.Popen(
        [sys.executable, "-c", OWNER, name],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    )
    assert process.stdout.readline() == "ready\n"
    return process


def claim(worker):
    with velocity.open("data", **SETTINGS) as db:
        claimed = []
        while job := db["jobs"].find_one_and_update(
            {"state": "waiting"}, {"state": "claimed", "by": worker}
        ):
            claimed.append(job.id)
        return claimed


if __name__ == "__main__":
    first = owner("first")
    try:
        velocity.open("data", lock_timeout=0.1)
    except velocity.DatabaseLockedError as error:
        assert error.pid == first.pid
    else:
        raise AssertionError("opened without share")
    with first, velocity.open("data", **SETTINGS) as db:
        jobs = db["jobs"]
        assert db.owner == first.pid and db.config.share and "first" in jobs
        jobs.put_many((f"j{n:02}", {"state": "waiting"}) for n in range(40))
        with get_context("spawn").Pool(2) as pool:
            claimed = [id for ids in pool.map(claim, ["a", "b"]) for id in ids]
        assert sorted(claimed) == [f"j{n:02}" for n in range(40)]
        with jobs.watch() as changes:
            jobs.put("before", {})
            first.kill()
            first.wait()
            assert jobs.count({"state": "claimed"}) == 40 and db.owner == os.getpid()
            jobs.put("after", {})
            assert [changes.next(timeout=60).id for _ in range(2)] == ["before", "after"]

    with owner("second") as second, velocity.open("data", **SETTINGS) as db:
        assert db.owner == second.pid
        second.stdin.close()
        assert (
            second.wait() == 0
            and len(db["jobs"]) == 44
            and db["jobs"].update("second", {"seen": True}) == 2
        )

    with owner("third") as third:
        third.stdin.close()
        with velocity.open("data", lock_timeout=60, create=False) as db:
            assert db.config.lock_timeout == 60 and "third" in db["jobs"]
