"""Schedulers in separate processes, which exit or are killed in mid-job."""

import contextlib
import itertools
import signal
import subprocess
import sys
from datetime import UTC, datetime

import pytest

pytest.importorskip("apscheduler")

from apscheduler.schedulers.background import BackgroundScheduler

from support.apscheduler_process import KINDS
from support.cluster.deployment import ROOT, Deployment, environment_for, retried
from support.processes.children import worker_of
from support.processes.serve import ServeProcess
from support.schedulers import events, hold, kill_group, open_gate, record, running
from support.waiting import DEADLINE, eventually
from velocity.apscheduler import JobStore
from velocity.py.integrations.databases import database

pytestmark = pytest.mark.slow


@contextlib.contextmanager
def client_of(url):
    """A paused scheduler, which only manages the jobs."""
    defaults = {"misfire_grace_time": 3600}
    client = BackgroundScheduler(jobstores={"default": JobStore(url)}, job_defaults=defaults)
    with database(url):
        client.start(paused=True)
        try:
            yield client
        finally:
            client.shutdown()


def start(stack, directory, url, kind, lease=0.5, rerun=False):
    program = stack.enter_context(
        running("support.apscheduler_process", directory, url, kind, lease, rerun)
    )
    eventually(lambda: events(directory)[kind])
    return program


def run_jobs(client, directory, numbers):
    names, now = [f"job {number}" for number in numbers], datetime.now(UTC)
    for number, name in enumerate(names):
        trigger = {"trigger": "interval", "hours": 1, "next_run_time": now} if number % 2 else {}
        client.add_job(record, args=(directory, name), **trigger)
    eventually(lambda: set(names) <= set(events(directory)))


@pytest.mark.parametrize("killed", KINDS)
def test_three_schedulers_fire_each_job_once_although_the_owner_is_killed(tmp_path, killed):
    url = f"velocity://{tmp_path}/db?timeout=150"
    with contextlib.ExitStack() as stack:
        first = start(stack, tmp_path, url, killed)
        client = stack.enter_context(client_of(url))
        assert worker_of(database(url).owner) == first.pid
        client.add_job(hold, args=(tmp_path, "interrupted"))
        eventually(lambda: events(tmp_path)["interrupted"])
        for kind in KINDS.keys() - {killed}:
            start(stack, tmp_path, url, kind)
        run_jobs(client, tmp_path, range(50))
        kill_group(first)
        run_jobs(client, tmp_path, range(50, 100))
        assert len(client.get_jobs()) == 50
    names = [*KINDS, "interrupted", *(f"job {number}" for number in range(100))]
    assert events(tmp_path) == dict.fromkeys(names, 1)


@pytest.mark.parametrize("rerun", [False, True])
def test_a_kill_loses_no_run_that_waits_for_a_thread(tmp_path, rerun):
    url, names = f"velocity://{tmp_path}/db", [f"job {number}" for number in range(30)]
    with contextlib.ExitStack() as stack:
        client = stack.enter_context(client_of(url))
        first = start(stack, tmp_path, url, "background", 5, rerun)
        for name in names:
            client.add_job(hold, args=(tmp_path, name))
        eventually(lambda: not client.get_jobs() and len(events(tmp_path).keys() & names) == 10)
        kill_group(first)
        started = events(tmp_path)
        open_gate(tmp_path)
        start(stack, tmp_path, url, "blocking", 5, rerun)
        expected = [1 + rerun * started[name] for name in names]
        eventually(lambda: [events(tmp_path)[name] for name in names] == expected)


@pytest.mark.parametrize("kind", KINDS)
def test_a_leader_that_exits_is_replaced_while_its_last_job_runs(tmp_path, kind):
    url = f"velocity://{tmp_path}/db"
    with contextlib.ExitStack() as stack:
        client = stack.enter_context(client_of(url))
        first = start(stack, tmp_path, url, kind, lease=3600)
        client.add_job(hold, args=(tmp_path, "long"))
        eventually(lambda: events(tmp_path)["long"])
        start(stack, tmp_path, url, min(KINDS.keys() - {kind}), lease=3600)
        first.terminate()
        eventually(lambda: events(tmp_path)["exiting"])
        run_jobs(client, tmp_path, range(50))
        open_gate(tmp_path)
        assert first.wait(DEADLINE) == 0
    assert set(events(tmp_path).values()) == {1}


@pytest.mark.parametrize("kind", KINDS)
def test_an_exit_releases_the_lock(tmp_path, kind):
    url = f"velocity://{tmp_path}/db"
    with contextlib.ExitStack() as stack:
        leader = start(stack, tmp_path, url, kind, lease=3600)
        run_jobs(stack.enter_context(client_of(url)), tmp_path, [0])
        leader.terminate()
        assert leader.wait(DEADLINE) == 0
        assert not database(url).lock("apscheduler:apscheduler_jobs").locked()


def test_kills_of_the_server_neither_lose_nor_repeat_a_run(tmp_path):
    names = [f"job {number}" for number in range(2000)]
    with ServeProcess(tmp_path, "tcp") as server, contextlib.ExitStack() as stack:
        with client_of(server.url) as client:
            for name in names:
                client.add_job(record, args=(tmp_path, name))
        start(stack, tmp_path, server.url, "background", lease=3)
        for count in range(100, len(names), 250):
            eventually(lambda count=count: len(events(tmp_path)) > count)
            server.restart(signal.SIGKILL)
        eventually(lambda: len(events(tmp_path)) > len(names))
    assert events(tmp_path) == dict.fromkeys(["background", *names], 1)


def test_schedulers_on_a_cluster(tmp_path):
    with Deployment(tmp_path) as cluster, contextlib.ExitStack() as stack:
        cluster.start()
        url = f"velocity://{','.join(cluster.addresses.values())}?timeout=150"
        client, numbers = retried(lambda: stack.enter_context(client_of(url))), itertools.count()
        for kind in ("background", "asyncio"):
            start(stack, tmp_path, url, kind, lease=3600)
        retried(lambda: run_jobs(client, tmp_path, itertools.islice(numbers, 10)))
    assert set(events(tmp_path).values()) == {1}


@pytest.mark.races("examples/apscheduler_shared.py")
def test_the_example(tmp_path):
    done = subprocess.run(
        [sys.executable, ROOT / "examples" / "apscheduler_shared.py"],
        cwd=tmp_path,
        env=environment_for(sys.executable),
        capture_output=True,
        text=True,
        timeout=DEADLINE,
    )
    assert (done.returncode, done.stdout) == (0, "3 schedulers, 10 jobs, 10 runs\n"), done.stderr
