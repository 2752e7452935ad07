"""Queues with a real build of release 0.2.0, as the client and as the owner. `make upgrade` runs it."""

import os
import subprocess

import pytest

import velocity
from support.processes.programs import Program
from support.queues import HOUR, LARGE, bodies, counted
from support.waiting import DEADLINE

OLD = os.environ.get("VELOCITY_0_2_PYTHON")
pytestmark = [pytest.mark.slow, pytest.mark.skipif(not OLD, reason="run it with `make upgrade`")]

START = """
import sys, velocity
assert not hasattr(velocity.Queue, "pause")
db = velocity.from_url(sys.argv[1], timeout=180)
queue = db.queue("jobs", lease=3600)
"""


@pytest.fixture
def url(tmp_path):
    return f"velocity://{tmp_path}"


@pytest.fixture
def queue(url):
    with velocity.from_url(url) as db:
        yield db.queue("jobs", lease=HOUR)


@pytest.fixture
def old(url):
    def run(code):
        command = [OLD, "-I", "-c", START + code, url]
        ended = subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE)
        return (ended.stdout + ended.stderr).strip()

    return run


def test_an_old_client_follows_keys_and_pauses(queue, old):
    queue.put("paused", topic="paused")
    queue.pause("paused")
    for n in range(5):
        queue.put(n, id=str(n), key="k")
    code = """
[job] = queue.claim_many(9)
assert job.fail() and queue.cancel("1") and queue.counts()["dead"] == 1
while jobs := queue.claim_many(9):
    assert not queue.revive("0") or queue.claim() is None
    print([job.body for job in jobs], end="")
    with db.transaction() as tx:
        tx.done(*jobs)
"""
    assert old(code) == "[2][3][4][0]" and counted(queue) == {"ready": 1}


def test_an_old_client_follows_settings_and_schedules(queue, old):
    queue.configure(backoff=HOUR, max_attempts=2, keep_dead=HOUR, time_limit=HOUR / 2)
    dead, delayed = queue.put(1, topic="a"), queue.put(2)
    assert not old("assert queue.claim('a').retry(0.001) and queue.claim('a', wait=180).retry()")
    assert not old("assert queue.claim().retry()") and queue.get(delayed).state == "delayed"
    assert queue.get(dead).state == "dead" and queue.jobs[dead].expires
    assert not old(f"assert queue.revive({dead!r}) and not queue.claim('other')")
    assert queue.jobs[dead].expires is None
    assert not old("assert queue.claim().extend()") and not queue.put(3, id=dead, replace=True)
    assert (queue.get(dead).due - queue.get(dead).started).total_seconds() == HOUR / 2
    queue.schedule("often", "scheduled", every=0.1)
    assert old("print(queue.claim(wait=180).body)") == "scheduled"


@pytest.mark.parametrize("setting", [{"keep": 1}, {"max_attempts": 6}, {"max_attempts": None}])
def test_an_old_worker_is_rejected_if_it_would_bypass_a_setting(queue, old, setting):
    queue.configure(**setting)
    assert "Upgrade the worker" in old("queue.put(1); queue.claim()") and bodies(queue) == [1]


def test_an_old_client_sees_and_completes_a_large_job(queue, old):
    queue.put(LARGE)
    code = f"print(queue.counts()['held'], queue.job({queue.claim().receipt!r}).done())"
    assert old(code) == "1 True" and queue.claim() is None and not len(queue.jobs)


def test_an_old_owner_opens_a_queue_only_without_rules(url, old):
    with velocity.from_url(url) as db:
        db.queue("jobs").put_many([1, 2])
    assert old("print(queue.claim().body)") == "1"
    with velocity.from_url(url) as db:
        db.queue("jobs").pause()
    assert "newer version" in old("queue.claim()")
    with velocity.from_url(url) as db:
        assert counted(db.queue("jobs")) == {"held": 1, "ready": 1}


def test_a_new_client_of_an_old_owner_has_all_but_the_rules(url):
    command = [OLD, "-I", "-c", START + "print(flush=True); sys.stdin.read()", url]
    with Program(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as owner:
        owner.stdout.readline()
        with velocity.from_url(url, timeout=DEADLINE) as db:
            queue = db.queue("jobs", lease=HOUR, keep=None)
            queue.put_many(range(5))
            a, b, c, d, e = queue.claim_many(5)
            with db.transaction() as tx:
                tx.done(a)
            assert queue.done_many([b]) == [True] and c.extend() and c.retry(HOUR) and d.fail()
            assert queue.revive(d.id) and queue.cancel(c.id) and e.release()
            first, second = queue.claim_many(2)
            assert first.release(keep_position=True) and second.release(delay=HOUR)
            assert (queue.get(second.id).state, queue.get(second.id).attempts) == ("delayed", 0)
            for rule in (queue.pause, queue.configure, lambda: queue.put(1, key="k")):
                with pytest.raises(velocity.ConfigError, match="after 0.2.0"):
                    rule()
        with velocity.from_url(url, timeout=DEADLINE) as db:
            assert counted(db.queue("jobs")) == {"delayed": 1, "done": 2, "ready": 1}
        owner.communicate()
