"""SIGKILL while a large batch is suspended, after small writes have interleaved with it.

The acknowledged writes survive, and the large batch survives if it has passed its commit point.
"""

import os
from concurrent.futures import ThreadPoolExecutor

import pytest

import velocity
from support.crash.files import segments
from support.crash.interleaved import COMMITTED, UNCOMMITTED, History
from support.processes.owner import Owner
from support.waiting import DEADLINE

IMPORTS = """
import threading
from support.crash.interleaved import *
from support.suspension import on_suspension
from support.waiting import wait_until_set
"""
# Holds the next batch of a client that reaches a phase.
HOLD = """
reached = threading.Event()
def hold(current):
    if current == {phase!r} and not reached.is_set():
        reached.set()
        wait_until_set(threading.Event())
(holding := on_suspension(hold, 7)).__enter__()
"""


def cases(phases, fast):
    return [each if each in fast else pytest.param(each, marks=pytest.mark.slow) for each in phases]


def start(store, segment_size=0, **settings) -> Owner:
    settings = store.settings(**settings)
    owner = Owner(settings.pop("data_dir"), **settings)
    owner.do(f"{IMPORTS}\nengine.segment_size_set({segment_size}); create(db)")
    return owner


def check_recovery(store, history, has_large):
    """Check the state after the kill, and that the history can be continued from it."""
    store.verify()
    db = store.open()
    assert history.state(db) == (has_large, history.steps)
    history.write_small(db, 2)
    if not has_large:
        history.write_large(db)
    assert history.state(store.reopen()) == (True, history.steps)


def check_kill(store, phase, sync, rolls, large_padding=100, small_padding=3000):
    arguments = (phase, large_padding, small_padding)
    with start(store, 16384 if rolls else 0, sync_writes=sync) as owner:
        owner.do(f"history = History{arguments}; (holding := history.suspended(db)).__enter__()")
        manifest, files = (store.path / "MANIFEST").read_bytes(), segments(store.path)
        owner.do("history.write_small(db, 40); without_waiting(db.flush)")
        owner.do("history.write_small(db, 4)")
        owner.kill()
    if rolls:
        assert len(segments(store.path)) > len(files)
        assert (store.path / "MANIFEST").read_bytes() != manifest
    history = History(*arguments)
    history.steps = 44
    check_recovery(store, history, has_large=phase in COMMITTED)


@pytest.mark.parametrize("rolls", [False, True], ids=["one segment", "many segments"])
@pytest.mark.parametrize("sync", [False, True], ids=["", "sync"])
@pytest.mark.parametrize("phase", cases((*UNCOMMITTED, "publish", "notes"), fast=["publish"]))
def test_kill_in_each_phase(durable, phase, sync, rolls):
    check_kill(durable, phase, sync, rolls)


@pytest.mark.slow
@pytest.mark.parametrize("rolls", [False, True], ids=["one segment", "many segments"])
@pytest.mark.parametrize("sync", [False, True], ids=["", "sync"])
def test_kill_while_the_batch_evicts(persistent, sync, rolls):
    """The small writes fill the margin of the segment that was prepared for the batch."""
    check_kill(persistent, "evict", sync, rolls, large_padding=10_000, small_padding=30_000)


# The segment size, and the file operation after which the process is killed.
PREPARATIONS = [
    pytest.param(0, "allocate", 0, id="active-allocated", marks=pytest.mark.slow),
    pytest.param(0, "write", 5, id="active-filling", marks=pytest.mark.slow),
    pytest.param(1 << 20, "open", 0, id="next-created", marks=pytest.mark.slow),
    pytest.param(1 << 20, "write", 40, id="next-filling", marks=pytest.mark.slow),
    pytest.param(1 << 20, "map", 0, id="next-mapped"),
]


@pytest.mark.parametrize("sync", [False, True], ids=["", "sync"])
@pytest.mark.parametrize(("segment_size", "point", "after"), PREPARATIONS)
def test_kill_while_the_log_is_prepared(durable, segment_size, point, after, sync):
    history, count = History("prepare"), 2 if segment_size else 1
    file = f"{count}.seg"
    with start(durable, segment_size, sync_writes=sync) as owner:
        owner.do("history = History('prepare')")
        owner.do(f"holding = preparing(lambda: history.write_large(db), *{point, after, file})")
        owner.do("holding.__enter__(); history.write_small(db, 3); without_waiting(db.flush)")
        owner.kill()
    history.steps = 3
    assert len(segments(durable.path)) == count
    check_recovery(durable, history, has_large=False)


@pytest.mark.parametrize("sync", [False, True], ids=["", "sync"])
@pytest.mark.parametrize(
    "phase", cases(("resolve", "plan", "blocks", "publish", "notes"), ("blocks",))
)
def test_client_learns_the_outcome_of_its_suspended_batch(persistent, phase, sync):
    """The frames of another client follow the request, so only its own mark can decide."""
    history = History(phase)
    with (
        start(persistent, share=True, sync_writes=sync) as owner,
        velocity.open(**persistent.settings(share=True, timeout=DEADLINE)) as db,
        ThreadPoolExecutor(1) as pool,
    ):
        owner.do(HOLD.format(phase=phase))
        large = pool.submit(history.write_large, db)
        owner.do("wait_until_set(reached)")
        history.write_small(db, 5)
        owner.kill()
        error = large.exception(DEADLINE)
        if phase in COMMITTED:
            assert isinstance(error, velocity.UnavailableError) and error.outcome == "unknown"
        else:
            assert error is None  # it was not applied, so the client has sent it again
        assert db.owner == os.getpid()
    db = persistent.open()
    assert history.state(db) == (True, 5)
    if "d100" in db["large"]:
        assert db["large"]["d100"].version == 1
