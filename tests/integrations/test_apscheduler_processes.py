"""Schedulers in separate processes, killed in mid-job."""

from __future__ import annotations

import contextlib
import itertools
import subprocess
import sys
from datetime import datetime, timezone

import pytest

pytest.importorskip("apscheduler")

from apscheduler.schedulers.background import BackgroundScheduler

from support.apscheduler_process import KINDS
from support.cluster.deployment import ROOT, Deployment, environment_for, retried
from support.schedulers import events, hold, kill_group, record, running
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


def start(stack, directory, url, kind, lease=0.5):
    program = stack.enter_context(
        running("support.apscheduler_process", directory, url, kind, lease)
    )
    eventually(lambda: events(directory)[kind])
    return program


def run_jobs(client, directory, numbers):
    names, now = [f"job {number}" for number in numbers], datetime.now(timezone.utc)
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
        assert database(url).owner == first.pid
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
