"""Idle watches, waiters, queues and collections add no work to writes and catalog changes."""

import random
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.python_calls import python_calls
from support.waiting import DEADLINE, eventually
from support.watching import drain
from velocity.py.api.methods import METHODS
from velocity.py.api.queue.documents import INDEXES, KEY_INDEX, SETTINGS
from velocity.py.api.reads.watch import SLICE
from velocity.py.cluster.raft import entries
from velocity.py.cluster.raft.members import Members
from velocity.py.cluster.raft.versions import VERSION
from velocity.py.cluster.state.checksum import Checksum
from velocity.py.cluster.state.machine import DocumentStateMachine
from velocity.py.cluster.state.outbox import Outbox
from velocity.py.wire.values import encoded

LEVELS = "strong", "eventual", "local"
WRITES, QUEUES = 400, 1000
POLLS_PER_SLICE = 8  # of a waiting watch, in its client and its server


class Machine:
    """A node's state, to which this thread applies calls."""

    def __init__(self, directory):
        self.members, self.index = Members(("n1", "n2"), version=VERSION), 1
        self.state = DocumentStateMachine(str(directory), {}, "n1", self.members, 1, self._applied)

    def _applied(self, batch, replies):
        self.replies = replies

    def close(self):
        self.state.close()

    def call(self, method, *args, on=None, **kwargs):
        call = {"method": METHODS[method].wire, "args": list(args), "kwargs": kwargs}
        if on is not None:
            call["collection"] = [on, self.state.replica.db[on]._number]
        return encoded(call)

    def apply(self, *calls):
        self.index += 1
        batch = entries.CallBatch(1, self.index, self.index, time.time_ns(), list(calls))
        data = entries.pack(batch)
        self.state.apply(self.index, 1, data, self.members)
        self.state.checksum()

    def run(self, *args, **kwargs):
        self.apply(self.call(*args, **kwargs))
        assert not hasattr(self.replies[0], "error"), self.replies

    def create(self, name, level="strong"):
        self.run("create_collection", name, None, consistency=level)

    def create_keyed_queue(self, name):
        self.create(name)
        for index, (fields, where) in INDEXES.items():
            self.run("create_index", on=name, fields=fields, where=where, name=index)
        self.run("create_index", on=name, **KEY_INDEX)

    def add_idle(self, count):
        for _ in range(count):
            self.create_keyed_queue(f"queue{self.index}")
            self.create(f"eventual{self.index}", "eventual")


@pytest.fixture
def machine(tmp_path):
    with closing(Machine(tmp_path)) as machine:
        yield machine


def in_thread(function, *args):
    """The main thread would leave the application of each entry to another."""
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(function, *args).result(DEADLINE)


def assert_independent(machine, work):
    """Python makes no more calls for `work` beside many idle collections than beside one."""
    counts = []
    for idle in (1, 15):
        machine.add_idle(idle)
        work()  # fills the caches
        counts.append(Counter(in_thread(python_calls, work)))
    assert (counts[1] - counts[0]).total() < 10, counts[1] - counts[0]


@pytest.mark.slow
def test_a_write_does_not_visit_idle_queues(tmp_path_factory):
    """The core would examine them without a call of Python, so this compares CPU time. The two
    machines take turns, so that a change of the load affects both."""

    def cost(machine):
        write, began = machine.call("put", "a", {}, on="orders"), time.thread_time()
        machine.apply(write)
        return time.thread_time() - began

    with ExitStack() as stack:
        machines = []
        for queues in (1, QUEUES):
            machine = stack.enter_context(closing(Machine(tmp_path_factory.mktemp("node"))))
            machine.create("orders")
            for n in range(queues):
                machine.create_keyed_queue(f"queue{n}")
            machines.append(machine)
        turns = in_thread(lambda: [list(map(cost, machines)) for _ in range(200)])
    beside_one, beside_many = map(min, zip(*turns))
    assert beside_many < 1.5 * beside_one


@pytest.mark.parametrize("level", ["strong", "eventual"])
def test_a_catalog_change_does_not_read_the_other_collections(machine, level):
    def change():
        machine.create("new", level)
        machine.run("create_index", "n", on="new")
        if level == "strong":
            machine.run("rename_collection", "new", "renamed")
        machine.run("drop_collection", "renamed" if level == "strong" else "new")

    assert_independent(machine, change)


def test_an_eventual_write_does_not_read_the_other_feeds(machine):
    machine.create("logs", "eventual")
    outbox = Outbox(machine.state.merger)

    def write():
        machine.state.eventual["logs"].put("a", {})
        assert [group[0] for group in outbox.pack()[1]] == ["logs"]
        outbox.mark_sent()

    assert_independent(machine, write)


@pytest.mark.parametrize("seed", range(3), indirect=True)
def test_the_maintained_checksum_is_that_of_the_stored_state(machine, seed):
    """The last entry has more catalog changes than the engine remembers."""
    draw, names = random.Random(seed), "abcdef"
    for step in range(60):
        db, name = machine.state.replica.db, draw.choice(names)
        calls = [
            machine.call("create_collection", name, None, consistency=draw.choice(LEVELS[:2])),
            machine.call("rename_collection", name, draw.choice(names)),
            machine.call("drop_collection", draw.choice(names)),
        ]
        if name in db:
            calls += [machine.call("create_index", draw.choice("xy"), on=name)]
            calls += [machine.call("put", str(step), {"x": step}, on=name)] * 2
        machine.apply(*draw.choices(calls, k=draw.randint(1, 4)))
        assert machine.state.checksum() == Checksum(machine.state.replica.engine).value()
        eventual = {it for it in db if db[it].consistency == "eventual"}
        assert machine.state.eventual.numbers == {it: db[it]._number for it in eventual}
    repeated = machine.call("create_collection", "z", None, consistency="strong")
    machine.apply(machine.call("drop_collection", min(set(db) & set(names))), *[repeated] * 300)
    maintained = machine.state.checksum()
    machine.state.reload()
    assert machine.state.checksum() == maintained


@contextmanager
def counting(*functions):
    """Count the calls of these functions in all threads that start within the block."""
    calls = []

    def profile(frame, event, _):
        if event == "call" and frame.f_code.co_name in functions:
            calls.append(None)

    threading.setprofile(profile)
    try:
        yield calls
    finally:
        threading.setprofile(None)


@pytest.mark.slow
@pytest.mark.parametrize("level", LEVELS)
@pytest.mark.parametrize("is_client", [False, True], ids=["in-process", "client"])
def test_writes_do_not_wake_the_watches_of_other_collections(tmp_path, level, is_client):
    with counting("_poll") as polls, Cluster(tmp_path, 1) as cluster, ExitStack() as stack:
        db = watching = cluster.nodes["n1"]
        orders, settings = (db.create_collection(name, consistency=level) for name in "ab")
        if is_client:
            watching = stack.enter_context(velocity.connect(cluster.addresses["n1"]))
        watches = [stack.enter_context(watching["b"].watch()) for _ in range(5)]
        threads = stack.enter_context(ThreadPoolExecutor(len(watches)))
        began = time.monotonic()
        events = [threads.submit(watch.next, DEADLINE) for watch in watches]
        for n in range(WRITES):
            orders.put("a", {"n": n})
            time.sleep(0.0005)  # a woken thread could run
        slices = (time.monotonic() - began) / SLICE + 1
        assert len(polls) <= len(watches) * slices * POLLS_PER_SLICE
        settings.put("changed", {})
        assert {each.result(DEADLINE).id for each in events} == {"changed"}


@pytest.mark.parametrize("level", LEVELS)
def test_an_unread_watch_continues_after_the_history_is_discarded(tmp_path, level):
    with Cluster(tmp_path, 1) as cluster:
        db = cluster.nodes["n1"]
        orders, settings = (db.create_collection(name, consistency=level) for name in "ab")
        with settings.watch() as watch:
            for id in ("first", "second"):
                start = watch.resume_token
                for n in range(20):
                    orders.put("a", {"n": n})

                def is_discarded(start=start):
                    db.compact()
                    try:
                        settings.watch(since=start).close()
                    except velocity.HistoryLostError:
                        return True

                eventually(is_discarded)
                settings.put(id, {})
                assert [event.id for event in drain(watch)] == [id]


def test_opening_a_queue_builds_the_index_that_its_key_limit_lacks(tmp_path):
    """Release 0.3.0 stores it so."""
    with Cluster(tmp_path, 1) as cluster:
        queue = cluster.nodes["n1"].queue("jobs")
        queue.put("later", key="k", delay=3600)
        queue.put("now", key="k")
        assert queue.claim() is None
        cluster.nodes["n1"]["jobs"].update(SETTINGS, {"$set": {"key_limit": 2}})
        with velocity.connect(cluster.addresses["n1"], timeout=DEADLINE) as client:
            assert client.queue("jobs").claim(wait=DEADLINE).body == "now"
