"""One table of conditions, for every kind of worker."""

import contextlib
import os
import random
import subprocess
import sys
import time
from signal import SIGINT, SIGTERM

import pytest

import velocity
from support.processes.serve import ServeProcess
from support.schedulers import open_gate
from support.waiting import DEADLINE, attempts, eventually, repeat_until
from support.workers.site import QUEUES, Site
from velocity.py.runtime.stop_signals import COPY_INTERVAL

for package in ("apscheduler", "celery", "django", "huey"):
    pytest.importorskip(package)

pytestmark = pytest.mark.slow
every_worker = pytest.mark.parametrize("kind", QUEUES)


@contextlib.contextmanager
def served(site):
    with velocity.open() as db, velocity.serve(db, site.address):
        yield db


@contextlib.contextmanager
def served_with_little(resource, site):
    config, launcher = 'storage_mode = "memory-first"\n', []
    if resource == "memory":
        config += 'max_memory = "2MB"'
    else:
        (data := site.directory / "data").mkdir()
        launcher = ["unshare", "--user", "--map-root-user", "--mount", "sh", "-c"]
        launcher += ['mount -t tmpfs -o size=8m none "$0" && exec "$@"', data]
        if sys.platform != "linux" or subprocess.call([*launcher, "true"], timeout=DEADLINE):
            pytest.skip("cannot mount a small file system on this machine")
    with ServeProcess(site.directory, "unix", config, launcher=launcher) as server:
        with velocity.from_url(f"{server.url}&timeout={DEADLINE}") as db:
            db.create_collection("filler")
            yield db


def fill(db):
    """Add documents until even the smallest is refused."""
    filler = db["filler"]
    generator = random.Random(len(filler))
    for size in (1 << bits for bits in range(16, 1, -2)):
        with pytest.raises((velocity.MemoryLimitError, velocity.StorageError)):
            for _ in attempts():
                filler.put(generator.randbytes(8).hex(), {"x": generator.randbytes(size)})


def stop(site):
    site.worker.terminate()
    assert site.worker.wait(DEADLINE) == 0


def assert_drained(site, db, names):
    site.await_events(*names)
    eventually(lambda: not site.unfinished(db) or site.worker.poll() is not None, every=0.02)
    stop(site)
    assert not site.unfinished(db)
    assert {name: site.events[name] for name in names} == dict.fromkeys(names, 1)


@every_worker
@pytest.mark.parametrize("resource", ["memory", "disk"])
def test_a_worker_starts_on_a_full_database_and_drains_it(tmp_path, kind, resource):
    """The database fills again while a task runs. The results exceed the queue's headroom."""
    names = [f"task-{number}" for number in range(120)]
    names.insert(5, "gate")
    # A result waits for space for an eighth of the lease.
    with Site(kind, tmp_path, lease=16) as site, served_with_little(resource, site) as db:
        site.enqueue(*names)
        fill(db)
        site.start_worker()
        site.await_events("waiting")
        fill(db)
        open_gate(tmp_path)
        assert_drained(site, db, names)


@pytest.mark.parametrize(
    ("kind", "result"),
    [
        ("celery", ("celery_results", "celery-task-meta-first")),
        ("huey", ("huey_site_data", "first")),
    ],
)
def test_results_and_successors_get_the_headroom(tmp_path, kind, result):
    with Site(kind, tmp_path) as site, served_with_little("memory", site) as db:
        site.enqueue("first", "flow")
        fill(db)
        site.start_worker()
        assert_drained(site, db, ["first", *(f"flow-{number}" for number in range(4))])
        assert db.get(*result) is not None


@pytest.mark.parametrize(
    ("kind", "results"), [("celery", "celery_results"), ("huey", "huey_site_data")]
)
def test_a_worker_drains_a_database_without_space_for_a_collection(tmp_path, kind, results):
    """A producer of an older release has not created it."""
    with Site(kind, tmp_path, lease=16) as site, served_with_little("memory", site) as db:
        site.enqueue("first", "second")
        db.drop_collection(results)
        fill(db)
        site.start_worker()
        assert_drained(site, db, ["first", "second"])


def test_a_celery_worker_survives_a_task_whose_own_write_is_refused(tmp_path):
    with Site("celery", tmp_path) as site, served_with_little("memory", site) as db:
        site.enqueue("write", "next")
        fill(db)
        site.start_worker()
        site.await_events("write", "next")
        eventually(lambda: site.unfinished(db).keys() <= {"dead"}, every=0.02)
        stop(site)
        assert db.get("filler", "write") is None


def test_celery_drains_a_full_database_without_acks_late(tmp_path, monkeypatch):
    monkeypatch.setenv("SITE_ACKS_EARLY", "1")
    names = [f"task-{number}" for number in range(20)]
    with Site("celery", tmp_path) as site, served_with_little("memory", site) as db:
        site.enqueue(*names)
        fill(db)
        site.start_worker()
        assert_drained(site, db, names)


@every_worker
def test_a_worker_outlasts_outages_at_its_start_and_at_the_end_of_a_task(tmp_path, kind):
    with Site(kind, tmp_path, lease=60, timeout=0.5) as site, velocity.open() as db:
        with velocity.serve(db, site.address):
            site.enqueue("gate")
        site.start_worker()
        site.await_events("loaded")
        site.outlast_a_call()
        with velocity.serve(db, site.address):
            site.await_events("waiting")
        open_gate(tmp_path)
        site.await_events("gate")
        site.outlast_a_call()
        with velocity.serve(db, site.address):
            site.enqueue("next")
            assert_drained(site, db, ["gate", "next"])


@every_worker
def test_a_worker_that_has_lost_a_lease_leaves_the_job_alone_and_continues(tmp_path, kind):
    with Site(kind, tmp_path, lease=2, timeout=0.5) as site, velocity.open() as db:
        with velocity.serve(db, site.address):
            site.enqueue("gate")
            site.start_worker()
            site.await_events("waiting")
        taken_over = site.queue(db).claim(wait=DEADLINE)
        with velocity.serve(db, site.address):
            open_gate(tmp_path)
            site.enqueue("next")
            site.await_events("next")
            stop(site)
        assert taken_over.done()


def send_once(worker, number):
    worker.send_signal(number)


def send_with_copies(worker, number):
    """A terminal signals the group. Many copies follow, because the kernel may merge some."""
    end = time.monotonic() + COPY_INTERVAL / 3
    (os.killpg if number == SIGINT else os.kill)(worker.pid, number)
    for _ in repeat_until(lambda: time.monotonic() > end):
        worker.send_signal(number)
        time.sleep(0.002)


@every_worker
@pytest.mark.parametrize(
    ("send", "number"),
    [(send_once, SIGTERM), (send_with_copies, SIGTERM), (send_with_copies, SIGINT)],
    ids=["once", "copied-SIGTERM", "copied-SIGINT"],
)
def test_one_request_to_stop_lets_the_running_task_finish(tmp_path, kind, send, number):
    with Site(kind, tmp_path) as site, served(site) as db:
        site.enqueue("gate")
        site.start_worker(number)
        site.await_events("waiting")
        send(site.worker, number)
        open_gate(tmp_path)
        status = 1 if (kind, number) == ("celery", SIGINT) else 0
        assert site.worker.wait(DEADLINE) == status
        assert (site.events["gate"], site.unfinished(db)) == (1, {})


@pytest.mark.parametrize("kind", [each for each in QUEUES if each != "apscheduler"])
def test_a_second_request_returns_the_running_task_to_the_queue(tmp_path, kind):
    """APScheduler cannot interrupt a run."""
    with Site(kind, tmp_path) as site, served(site) as db:
        site.enqueue("gate")
        site.start_worker(SIGINT)
        site.await_events("waiting")
        for _ in repeat_until(lambda: site.worker.poll() is not None):
            site.worker.send_signal(SIGINT)
            with contextlib.suppress(subprocess.TimeoutExpired):
                site.worker.wait(1.5 * COPY_INTERVAL)
        assert (site.events["gate"], site.unfinished(db)) == (0, {"ready": 1})
        assert site.queue(db).claim().attempts == 1
        assert kind != "django" or site.worker.returncode == 130
