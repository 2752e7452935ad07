"""A colony's requests and timers go on while another colony, or a stranger, floods the server."""

import asyncio
import json
import threading
import tracemalloc
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from functools import partial
from unittest.mock import patch

import pytest

from bench.colonyos.client import Identity
from support.colonyos.raw_http import post
from support.colonyos.removals import interrupt, put_records
from support.colonyos.sites import COLONY, spec, status_of
from support.colonyos.waits import error_of, held_once, waiting_site
from support.waiting import eventually, run_async, wait_until_set
from velocity._core.engine import before_commit_wait
from velocity.colonyos import APPROVED, FAILED, WAITING
from velocity.py.colonyos.server import bodies, results, time_shares, timers, workers
from velocity.py.colonyos.server.access import Request
from velocity.py.colonyos.server.colony_timer import ColonyTimer
from velocity.py.colonyos.server.dispatch import BULK_BODY, MODERATE_BODY
from velocity.py.colonyos.server.messages.costs import COSTS
from velocity.py.colonyos.server.messages.table import MESSAGE_TYPES
from velocity.py.colonyos.server.protocol.envelope import Envelope, read_envelope
from velocity.py.colonyos.server.protocol.errors import RequestError
from velocity.py.colonyos.server.request_reader import RequestReader
from velocity.py.colonyos.server.settings import ServerSettings
from velocity.py.colonyos.server.thread_pool import Lane, ThreadPool

FLOOD = workers.THREADS + 6
PAST = datetime(2001, 1, 1, tzinfo=UTC)
LARGE = {
    "env": dict.fromkeys(map(str, range(results.MANY_ATTRIBUTES)), "v"),
    "args": ["x" * results.LARGE_PROCESS],
}
LOOP = "velocity-colonyos-loop"


@pytest.fixture
def site(adapter):
    with waiting_site(adapter, pending_max=2 * FLOOD) as site:
        yield site


@contextmanager
def observed(slow=None):
    """Yield the name of each handler's thread. Those for `slow` last until the block ends."""
    authorize, released, threads = Request.authorize, threading.Event(), []

    def observe(request, *arguments):
        if slow is not None and request.caller == slow.id:
            before_commit_wait()
            wait_until_set(released)
        threads.append(threading.current_thread().name)
        authorize(request, *arguments)

    with patch.object(Request, "authorize", observe):
        try:
            yield threads
        finally:
            released.set()


@pytest.mark.parametrize("is_stranger", [False, True])
@pytest.mark.parametrize("type", ["getprocesshist", "getcolonystats", "getpausestatus"])
def test_a_flood_takes_neither_all_threads_nor_all_pending_calls(site, type, is_stranger):
    site.add_colony("busy")
    caller = Identity() if is_stranger else site.add_user("user", "busy")
    named = COLONY if is_stranger else "busy"
    with observed(slow=caller):
        clients = [site.send(caller, type, colonyname=named) for _ in range(FLOOD)]
        eventually(lambda: site.pending() == FLOOD)
        assert status_of(site, caller, type, colonyname=named) == 503
        assert error_of(site.socket().subscribe(caller, "subscribeprocesses").receive).status == 503
        assert status_of(site, site.user, type, colonyname=COLONY) == 200
        assert status_of(site, site.owner, "removeallprocesses", colonyname=COLONY) == 200
        assert status_of(site, site.server_owner, "getcolonies") == 200
        assert site.submit(args=["x" * BULK_BODY]) == site.assign()["processid"]
    statuses = {each.connection.getresponse().status for each in clients}
    assert statuses == {403 if is_stranger else 200}


def test_the_large_message_of_a_stranger_is_not_decoded(site):
    fields = {"colonyname": COLONY, "invalid": float("nan"), "padding": "x" * BULK_BODY}
    for known in (site.user, site.executor, site.owner, site.server_owner):
        assert status_of(site, known, "getcolony", **fields) == 400
    assert status_of(site, Identity(), "getcolony", **fields) == 403


def test_a_colony_cannot_hold_all_bytes_of_large_requests(adapter):
    padding = "x" * BULK_BODY  # a third larger in base64
    with waiting_site(adapter, bodies_max=5 * BULK_BODY) as site:
        site.add_colony("busy")
        executor, fields = site.add_executor("e", "busy"), {"colonyname": "busy", "pad": padding}
        polls = [site.poll(executor, **fields) for _ in range(2)]
        assert status_of(site, executor, "getcolony", **fields) == 503
        assert all(site.submit(args=[padding]) for _ in range(3))
        polls[0].close()
        eventually(lambda: status_of(site, executor, "getcolony", **fields) == 200)


def test_a_new_upload_displaces_the_oldest_slow_one(clock, monkeypatch):
    monkeypatch.setattr(bodies, "monotonic", lambda: clock.now)
    budget = bodies.Bodies(ServerSettings(bodies_max=2 * bodies.SMALL))
    request = post(bytes(2 * bodies.SMALL))

    def send(reader, data):
        reader.unparsed += data
        return reader.read()

    oldest, slow, early, late = (RequestReader(budget) for _ in range(4))
    assert send(oldest, request[:-1]) is send(slow, request[:-1]) is None
    assert send(early, request).error.status == 503
    clock.sleep(bodies.SLOW_UPLOAD)
    assert send(late, request).error is send(slow, request[-1:]).error is None
    assert send(oldest, request[-1:]).error.status == 503
    assert budget.total == 2 * bodies.SMALL


@pytest.mark.parametrize("key", [b"padding", b"Payload"])
@pytest.mark.parametrize(
    "padding",
    [
        b"[%b0]" % (b"[]," * 10**5),
        b"[%b0]" % ((b"[" * 90 + b"]" * 90 + b",") * 900),
        b'"%b"' % (rb"\ud800" * 10**5),
    ],
    ids=["wide", "deep", "escapes"],
)
def test_the_padding_of_an_envelope_is_not_decoded(key, padding):
    body = b'{"%b": %b}' % (key, padding)
    tracemalloc.start()
    try:
        with suppress(RequestError):
            read_envelope(body)
        assert tracemalloc.get_traced_memory()[1] < 2 * len(body)
    finally:
        tracemalloc.stop()


def test_a_large_envelope_may_have_other_fields_and_letter_cases():
    sent = {"PayloadType": "a", "PAYLOAD": "b" * BULK_BODY, "payload": None, "other": [1, {}]}
    assert read_envelope(json.dumps(sent).encode()) == Envelope("a", b"b" * BULK_BODY, "")


@pytest.mark.parametrize("waits", [False, True])
@pytest.mark.parametrize("field", LARGE)
def test_a_large_process_is_loaded_in_a_thread(site, field, waits, monkeypatch):
    load, threads = results.process_of, set()

    def observe(*arguments):
        threads.add(threading.current_thread().name)
        return load(*arguments)

    monkeypatch.setattr(results, "process_of", observe)
    receive = site.poll(site.executor).receive if waits else site.assign
    id = site.submit(**{field: LARGE[field]})
    assert receive()["spec"][field] == LARGE[field]
    assert site.call(site.user, "getprocess", processid=id)["spec"][field] == LARGE[field]
    assert threads == {"velocity-colonyos"}


def test_a_claim_is_undone_if_its_client_leaves_while_the_process_is_loaded(site):
    site.submit(**LARGE)
    with held_once(results, "process_of", after=True) as reached:
        poll = site.send_poll(site.executor)
        wait_until_set(reached)
        poll.close()
        site.call(site.user, "version")
    eventually(site.adapter.count_waiting_processes)


def test_queues_are_served_in_turn():
    async def order():
        pool, done = ThreadPool(1), asyncio.Queue()
        for name in "aaaabbc":
            pool.submit(Lane(name, 1), name.upper, done.put_nowait)
        try:
            return [await done.get() for _ in range(7)]
        finally:
            pool.close()

    assert "".join(run_async(order())) == "AABCABA"


def test_only_small_bounded_messages_run_on_the_event_loop(site):
    assert COSTS.keys() <= MESSAGE_TYPES.keys()

    def runs_inline():  # a background thread of the engine may hold a lock
        with observed() as threads:
            site.submit()
            site.call(site.executor, "closesuccessful", processid=site.assign()["processid"])
        return threads == [LOOP] * 3

    eventually(runs_inline)
    with observed() as threads:
        site.submit(args=["x" * MODERATE_BODY])
        site.call(site.user, "getprocesses", colonyname=COLONY, count=1)
    assert LOOP not in threads


def test_the_first_write_after_a_restart_does_not_wait_on_the_event_loop(site):
    db, sequence = site.adapter.db, site.adapter._data.sequence
    sequence.ready.clear()
    sequence._next = sequence._end
    with db._backend.lock_collections([db["processes"]]):
        submission = site.send(site.user, "submitfuncspec", spec=spec())
        eventually(lambda: sequence.ready)
        assert status_of(site, site.user, "getpausestatus", colonyname=COLONY) == 200
    assert submission.receive()


class Clock:
    """The wall time and the CPU time of one thread."""

    now = used = 0.0

    def sleep(self, seconds):
        self.now += seconds

    def work(self, seconds):
        self.now += seconds
        self.used += seconds


@pytest.fixture
def clock(monkeypatch):
    clock = Clock()
    monkeypatch.setattr(time_shares, "monotonic", lambda: clock.now)
    monkeypatch.setattr(time_shares, "thread_time", lambda: clock.used)
    monkeypatch.setattr(time_shares, "sleep", clock.sleep)
    return clock


def test_colonies_take_turns_on_the_event_loop(clock):
    async def order():
        queues, done = time_shares.InlineQueues(), asyncio.Queue()

        def call(name):
            clock.work(0.6 * time_shares.TURN)
            done.put_nowait(name)

        for name in "aaaaaabbbc":
            queues.run(name, partial(call, name))
        return [await done.get() for _ in range(10)]

    assert "".join(run_async(order())) == "aabbcaabaa"


@pytest.mark.parametrize(("active", "share"), [("a", 1), ("ab", time_shares.BULK_CPU_SHARE)])
def test_bulk_calls_pause_only_while_another_colony_is_active(clock, active, share):
    pacer = time_shares.BulkPacer()
    for _ in range(1000):
        for colony in active:
            pacer.note_call(colony)
        pacer.run("a", partial(clock.work, 0.1))
    assert clock.used / clock.now == pytest.approx(share, rel=0.05)


def test_a_write_waits_for_a_lock_in_a_thread_and_happens_once(site):
    db = site.adapter.db
    site.submit()
    with db._backend.lock_collections([db["processes"]]):
        submission = site.send(site.user, "submitfuncspec", spec=spec())
        poll = site.send_poll(site.executor)
        eventually(lambda: site.pending() == 2)
        assert status_of(site, site.user, "getpausestatus", colonyname=COLONY) == 200
    assert submission.receive()["processid"] != poll.receive()["processid"]
    assert (site.adapter.count_processes(), site.adapter.count_running_processes()) == (2, 1)


def make_due(site, timer, user, colony):
    workflow = json.dumps({"colonyname": colony, "functionspecs": [spec(colony)]})
    fields = {"colonyname": colony, "name": "due", "workflowspec": workflow}
    if timer == "timeout":
        site.call(user, "submitfuncspec", spec=spec(colony, maxwaittime=1))
    elif timer == "cron":
        site.call(user, "addcron", cron={**fields, "interval": 1})
    else:
        id = site.call(user, "addgenerator", generator={**fields, "trigger": 1})["generatorid"]
        site.call(user, "packgenerator", generatorid=id, arg="a")


@pytest.mark.slow
@pytest.mark.parametrize("timer", ["timeout", "cron", "generator"])
def test_a_timer_serves_a_colony_while_it_is_busy_with_another(adapter, timer):
    def was_served(colony):
        state = FAILED if timer == "timeout" else WAITING
        return adapter.db["processes"].count({"colonyname": colony, "state": state})

    with waiting_site(adapter, **{f"{timer}_period": 0.02}) as site:
        site.add_colony("busy")
        with held_once(ColonyTimer, "_take_turn", after=False) as reached:
            make_due(site, timer, site.add_user("user", "busy"), "busy")
            wait_until_set(reached)
            make_due(site, timer, site.user, COLONY)
            eventually(lambda: was_served(COLONY))
            assert not was_served("busy")
        eventually(lambda: was_served("busy"))


def old_log(site, colony):
    site.adapter.add_log("p", colony, "executor", 0, "")
    site.adapter.db["logs"].update_where({"colonyname": colony}, {"added": PAST})
    return lambda: site.adapter.db["logs"].count({"colonyname": colony})


def stale_executor(site, colony):
    own = {"executorid": site.add_executor("stale", colony).id, "state": APPROVED}
    site.adapter.db["executors"].update_where(own, {"lastheardfromtime": PAST})
    return lambda: site.adapter.db["executors"].count(own)


def interrupted_removal(site, colony):
    adapter, record = site.adapter, {"arguments.colony": colony}
    put_records(adapter, "functions", colonyname=colony)
    interrupt(adapter.remove_executors_by_colony_name, colony)
    adapter.db["security"].update_where(record, {"renewed": PAST})
    return lambda: adapter.db["security"].count(record)


@pytest.mark.slow
@pytest.mark.parametrize("add", [old_log, stale_executor, interrupted_removal])
def test_cleanup_serves_a_colony_while_it_is_busy_with_another(adapter, add, monkeypatch):
    monkeypatch.setattr(timers, "RESUMPTION_PERIOD", 0.02)
    with waiting_site(adapter, cleanup_period=0.02, retention=3600, stale_executor_age=1) as site:
        site.add_colony("busy")
        with held_once(ColonyTimer, "_take_turn", after=False) as reached:
            busy_remains = add(site, "busy")
            wait_until_set(reached)
            other_remains = add(site, COLONY)
            eventually(lambda: not other_remains())
            assert busy_remains()
        eventually(lambda: not busy_remains())
