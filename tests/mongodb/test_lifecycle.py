"""asyncio, forks, closing, and the threads of a connection."""

import asyncio
import gc
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

import velocity
from support.mongodb import TIMEOUT
from support.mongodb_relay import Fault, Relay, named
from support.processes.children import run_in_fork
from support.waiting import DEADLINE, eventually, run_async, wait_until_set
from velocity import DatabaseClosedError

INC = {"$inc": {"n": 1}}


@pytest.fixture
def counters(db):
    counters = db.create_collection("counters", shard=False)
    counters.put_many((id, {"n": 0}) for id in "ab")
    return counters


class Gate:
    """Delays commands of one name in a relay until `opened` is set."""

    def __init__(self, relay, name):
        self.reached, self.opened, self._matches = threading.Event(), threading.Event(), named(name)
        relay.fault = Fault(self._wait, "now")

    def _wait(self, command):
        if self._matches(command):
            self.reached.set()
            wait_until_set(self.opened)


def test_asyncio(url, counters):
    async def main():
        async with velocity.aio.connect(url, timeout=TIMEOUT) as db:
            c = await db.collection("counters")
            async with c.watch() as changes:
                versions = await asyncio.gather(*(c.update("a", INC) for _ in range(10)))
                async with db.transaction() as tx:
                    await tx.put("counters", "b", {"n": (await tx.get("counters", "a"))["n"]})
                events = [await changes.next() for _ in range(11)]
            assert sorted(versions) == [each.version for each in events[:10]] == list(range(2, 12))
            assert [(each.id, each["n"]) async for each in c.scan()] == [("a", 10), ("b", 10)]
            assert (await c.find_one_and_update({}, INC, sort="n"))["n"] == 11
        assert db.closed

    run_async(main())


@pytest.mark.parametrize(
    ("command", "call"),
    [
        ("find", lambda c: c.get("a")),
        ("findAndModify", lambda c: c.put("a", {})),
        ("findAndModify", lambda c: c.find_one_and_update({"n": 0}, INC)),
    ],
)
def test_a_waiting_call_does_not_block_the_event_loop(url, counters, command, call):
    async def main(relay):
        async with velocity.aio.connect(relay.url, timeout=TIMEOUT) as db:
            c = await db.collection("counters")
            gate = Gate(relay, command)
            task = asyncio.ensure_future(call(c))
            await asyncio.to_thread(wait_until_set, gate.reached)
            assert not task.done()
            gate.opened.set()
            assert await task

    with Relay(url) as relay:
        run_async(main(relay))


def test_forked_children_use_the_handles_of_their_parent(db, counters):
    def child():
        with counters.watch() as own:
            version = counters.update("a", INC)
            assert own.next(DEADLINE).version == version
        with db.transaction() as tx:
            tx.update("counters", "b", {"n": tx.get("counters", "a")["n"]})
        db.close()

    with counters.watch() as changes:
        assert changes.next(0) is None
        for n in (1, 2):
            assert run_in_fork(child) == ""
            assert counters["b"]["n"] == n
        assert [changes.next(DEADLINE).id for _ in range(4)] == list("abab")
    db.close()
    assert run_in_fork(lambda: counters.get("a")) == "DatabaseClosedError"


POOL = """
import multiprocessing, sys, threading, warnings, velocity
warnings.filterwarnings("ignore", "This process .* is multi-threaded")
counters = velocity.connect(sys.argv[1], timeout=float(sys.argv[2]))["counters"]
done = threading.Event()

def increment(_):
    return counters.update("a", {"$inc": {"n": 1}})

def read():
    while not done.is_set():
        counters.get("b")

reader = threading.Thread(target=read)
reader.start()
with multiprocessing.get_context("fork").Pool(3, maxtasksperchild=2) as pool:
    print(sorted(pool.map(increment, range(12), 1)))
done.set()
"""


def test_a_process_pool_forks_during_calls_and_exits_without_closing(url, counters):
    command = [sys.executable, "-W", "error", "-c", POOL, url, str(TIMEOUT)]
    result = subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE)
    assert (result.stderr, result.stdout) == ("", f"{list(range(2, 14))}\n")


@pytest.mark.parametrize(
    ("command", "is_applied"), [("update", False), ("commitTransaction", True)]
)
def test_a_batch_commits_or_aborts_when_the_database_is_closed(url, counters, command, is_applied):
    with Relay(url) as relay, ThreadPoolExecutor() as pool:
        db = velocity.connect(relay.url, timeout=TIMEOUT)
        gate = Gate(relay, command)
        call = pool.submit(db["counters"].put_many, [(id, {"n": 1}) for id in "ab"])
        wait_until_set(gate.reached)
        db.close()
        gate.opened.set()
        error = call.exception(DEADLINE)
        assert error is None if is_applied else isinstance(error, DatabaseClosedError)
        eventually(lambda: not relay.links)
    assert [counters.update(id, INC) for id in "ab"] == [2 + is_applied] * 2


@pytest.mark.parametrize("ending", ["close", "garbage", "failed connect"])
def test_no_thread_or_connection_is_left(url, counters, ending):
    with Relay(url) as relay:
        before = set(threading.enumerate())
        if ending == "failed connect":
            with pytest.raises(velocity.PermissionDeniedError):
                velocity.connect(relay.url.replace("://", "://ada:wrong@"), timeout=TIMEOUT)
        else:
            db = velocity.connect(relay.url, timeout=TIMEOUT)
            changes = db["counters"].watch()
            db["counters"].update("a", INC)
            assert changes.next(DEADLINE).version == 2
            if ending == "close":
                db.close()
            else:
                del db, changes

        def remaining():
            gc.collect()
            return {each for each in threading.enumerate() if "velocity" in each.name} - before

        eventually(lambda: not remaining() and not relay.links, every=0.2)
        eventually(lambda: set(threading.enumerate()) <= before)
