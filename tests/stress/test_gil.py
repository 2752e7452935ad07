"""A thread that returns from a wait gets the GIL from threads that are in database calls."""

import sys
import threading

import pytest

import velocity
from support.waiting import join, repeat_until, wait_until_set

CALLS = {
    "get": lambda users: users.get("a"),
    "[]": lambda users: users["a"],
    "in": lambda users: "a" in users,
    "get_many": lambda users: users.get_many(["a"]),
    "put": lambda users: users.put("a", {"n": 1}),
    "put_many": lambda users: users.put_many([("a", {"n": 1})]),
    "find_one": lambda users: users.find_one({"n": 1}),
    "scan": lambda users: next(users.scan()),
}


@pytest.mark.parametrize("call", CALLS)
def test_synced_writer_regains_the_gil_from_a_busy_loop(call, tmp_path):
    """On its own, Python takes the GIL from the loop only after the switch interval."""
    begin, made, done = threading.Event(), 0, False

    def loop():
        nonlocal made
        with velocity.open() as other:
            users = other.create_collection("users")
            users.create_index("n")
            users.put("a", {"n": 1})
            wait_until_set(begin)
            while not done:
                CALLS[call](users)
                made += 1

    with velocity.open(tmp_path, create=True, sync_writes=True) as db:
        jobs = db.create_collection("jobs")
        thread = threading.Thread(target=loop)
        thread.start()
        interval = sys.getswitchinterval()
        sys.setswitchinterval(60)
        try:
            begin.set()
            for _ in repeat_until(lambda: made):
                jobs.put("a", {})
            for n in range(5):
                jobs.put(f"b{n}", {})
        finally:
            done = True
            sys.setswitchinterval(interval)
            join(thread)
