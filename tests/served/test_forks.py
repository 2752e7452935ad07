"""Handles keep working in a fork, whether or not Python's fork hooks run."""

import asyncio
import ctypes
import os
import sys
import sysconfig
import threading
import time
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass

import pytest

import velocity
from support.processes.children import run_in_fork
from support.processes.owner import Owner
from support.waiting import DEADLINE, eventually, join, repeat_until, run_async, wait_until_set
from velocity.py.embedded import metadata
from velocity.py.wire.frames import RESULT
from velocity.py.wire.values import encoded

pytestmark = pytest.mark.slow


def fork_without_hooks():
    """Fork as C code does. A pending GIL request of another thread would block the child."""
    interval = sys.getswitchinterval()
    sys.setswitchinterval(DEADLINE)
    time.sleep(0.001)  # releases the GIL to threads that began to wait with the shorter interval
    if pid := ctypes.PyDLL(None).fork():
        sys.setswitchinterval(interval)
    return pid


FORKS = {"os": os.fork, "libc": fork_without_hooks}


@pytest.fixture(params=FORKS)
def in_fork(request):
    if request.param == "libc" and sysconfig.get_config_var("Py_GIL_DISABLED"):
        pytest.skip("without its hooks, a free-threaded child waits for the threads of its parent")

    def run(call):
        assert run_in_fork(call, FORKS[request.param]) == ""

    return run


# For tests that fork while other Python threads wait, and start threads in the child. Without its
# hooks, CPython keeps pointers into the stacks of the waiting threads.
with_hooks = pytest.mark.parametrize("in_fork", ["os"], indirect=True)


@pytest.fixture(params=["owner", "client"])
def directory(request, tmp_path):
    """A directory that this process opens either as the owner or as a client."""
    with ExitStack() as stack:
        if request.param == "client":
            stack.enter_context(Owner(tmp_path / "data", share=True))
        yield tmp_path / "data"


@pytest.fixture
def db(directory):
    with velocity.open(directory, share=True, timeout=DEADLINE) as db:
        db.create_collection("users").put_many((f"u{n}", {"n": n}) for n in range(4))
        yield db


@dataclass
class Numbered:
    n: int


def commit(db):
    with db.transaction() as tx:
        tx.put("users", "t", {"n": tx.count("users")})
    return True


def test_any_call_may_be_the_first_in_a_fork(db, in_fork):
    users, get = db["users"], db.get
    typed = db.collection("users", Numbered)
    for first in (
        lambda: users["u1"]["n"] == 1,
        lambda: "u1" in users and "none" not in users,
        lambda: len(users) >= 4,
        lambda: "u1" in list(users),
        lambda: users.__setitem__("new", {"n": 9}) is None,
        lambda: users.__delitem__("new") is None,
        lambda: users.put("u0", {"n": 0}),
        lambda: users.add({"n": 5}),
        lambda: users.find_one({"n": 2}).id == "u2",
        lambda: users.count({"n": 2}) == 1,
        lambda: users.change_count,
        lambda: users.indexes == [] and users.schema is None,
        lambda: typed.get("u3").n == 3,
        lambda: get("users", "u3")["n"] == 3,
        lambda: "users" in db and db["users"].name == "users",
        lambda: db.owner != os.getpid(),
        lambda: db.stats().documents,
        lambda: commit(db),
        lambda: db.close() is None,
    ):

        def check(first=first):
            assert first()

        in_fork(check)
    assert "t" in users


def test_a_fork_does_not_use_the_connections_of_its_parent(tmp_path, in_fork):
    with (
        Owner(tmp_path / "data", share=True),
        velocity.connect(f"unix:{tmp_path}/data/velocity.sock") as db,
    ):
        users = db.create_collection("users")
        users.put("a", {"n": 1})
        inherited = db._backend.pool._idle[-1]

        def child():
            assert users["a"]["n"] == users.find_one()["n"] == 1
            assert not inherited.open

        in_fork(child)
        assert users["a"]["n"] == 1 and db._backend.pool._idle == [inherited]


@with_hooks
def test_asyncio_handles_work_in_a_fork(directory, in_fork):
    async def prepare():
        db = await velocity.aio.open(directory, share=True, timeout=DEADLINE)
        users = await db.create_collection("users")
        await users.put("a", {"n": 1})
        return db, users

    async def child():
        assert await users.count() == (await users.get("a"))["n"] == 1
        await db.close()

    db, users = run_async(prepare())
    try:
        in_fork(lambda: run_async(child()))
    finally:
        run_async(db.close())


@with_hooks
def test_asyncio_watch_that_waited_in_the_parent_works_in_a_fork(tmp_path, in_fork):
    async def prepare():
        db = await velocity.aio.connect(f"unix:{tmp_path}/data/velocity.sock")
        users = await db.create_collection("users")
        watch = users.watch()
        assert await watch.next(0.05) is None
        return db, users, watch

    async def child():
        waiting = asyncio.ensure_future(watch.next(DEADLINE))
        await asyncio.to_thread(eventually, lambda: watch._has_thread and watch._future)
        await users.put("a", {})
        assert (await asyncio.wait_for(waiting, DEADLINE / 2)).id == "a"

    with Owner(tmp_path / "data", share=True):
        db, users, watch = run_async(prepare())
        try:
            in_fork(lambda: run_async(child()))
        finally:
            run_async(watch.close())
            run_async(db.close())


def test_a_fork_leaves_the_multiplexed_connection_to_its_parent(tmp_path, in_fork):
    from support.cluster.nodes import Nodes

    with Nodes(tmp_path) as nodes:
        nodes.start("n1")
        with nodes.connect() as db:
            shared = db._backend.multiplexer._connect(time.monotonic() + DEADLINE)
            in_fork(db._backend.multiplexer.close)
            with db._backend.multiplexer._pooled_call:  # the next call must share the connection
                assert (
                    db._backend.multiplexer.exchange(encoded({"method": "owner"}), True).kind
                    == RESULT
                )
            assert db._backend.multiplexer._shared is shared and not shared.stopping


@contextmanager
def another_thread_in(block):
    """Park a thread inside `block`, which takes a function and calls it at the parking point."""
    arrived, leave = threading.Event(), threading.Event()

    def stay():
        arrived.set()
        wait_until_set(leave)

    thread = threading.Thread(target=block, args=(stay,))
    thread.start()
    wait_until_set(arrived)
    try:
        yield
    finally:
        leave.set()
        join(thread)


@with_hooks
def test_fork_resets_locks_held_by_another_thread(db, in_fork):
    users, unlocked = db["users"], db.create_collection("unlocked")

    def hold(stay):
        with metadata._metadata_lock, users._upsert_lock():
            stay()

    def child():
        with velocity.open() as own, db["users"]._upsert_lock():
            c = own.create_collection("c")
            c.create_index("n")
            assert c.update_where({"n": 1}, {"$set": {"m": 2}}, upsert=True) == 1

    with another_thread_in(hold):
        in_fork(lambda: unlocked.add({}))  # the owner makes a write to users wait for the lock
        in_fork(child)


def test_fork_can_use_watches_and_scans_locked_by_another_thread(tmp_path, in_fork):
    with Owner(tmp_path / "data", share=True), velocity.open(tmp_path / "data", share=True) as db:
        users = db.create_collection("users")
        with users.watch() as watch:
            users.put("a", {})
            scan = users.scan()

            def hold(stay):
                with watch._lock, watch._reader._lock, scan._lock:
                    stay()

            def read_watch():
                assert watch.next(DEADLINE).id == "a"

            with another_thread_in(hold):
                in_fork(read_watch)
                in_fork(lambda: next(scan))


def test_fork_recomputes_a_memoized_result_in_progress(db, in_fork):
    pause = []

    @db.memoize(collection="results")
    def double(n):
        if pause:
            pause.pop()()
        return 2 * n

    def compute(stay):
        pause.append(stay)
        double(4)

    def child():
        assert double(4) == 8

    with another_thread_in(compute):
        in_fork(child)


FORK_WITHOUT_GIL = """
import ctypes, os
from support.waiting import waitpid
fork = ctypes.CDLL(None).fork
for n in range(20):
    if (pid := fork()) == 0:
        os._exit(db["c"].put(f"child{n}", {}) != 1)
    assert waitpid(pid)[1] == 0
"""


def test_busy_owner_can_fork_without_the_gil(tmp_path):
    """As the master of uWSGI does. A child hangs if a server thread held the GIL at that moment."""
    with (
        Owner(tmp_path, share=True) as owner,
        velocity.open(tmp_path, share=True, timeout=DEADLINE) as db,
    ):
        c = db.create_collection("c")
        c.put_many((str(n), {"n": n}) for n in range(200))
        owner.start(FORK_WITHOUT_GIL)
        for _ in repeat_until(lambda: "child19" in c):
            c.aggregate([{"$project": {"twice": {"$add": ["$n", "$n"]}}}])
        owner.ended()


def test_a_child_has_its_own_transaction_blocks(db, in_fork):
    users = db["users"]

    def write():
        users.put("child", {})
        with db.transaction(), pytest.raises(velocity.VelocityError, match="transaction"):
            users.put("bypassed", {})

    with db.transaction():
        in_fork(write)
    assert "child" in users and "bypassed" not in users
