"""The frameworks use their data after an export without schemas and an import."""

from contextlib import contextmanager

import pytest

from support.queues import HOUR
from velocity.py.integrations.databases import database
from velocity.py.tools.cli import main


@pytest.fixture
def old(tmp_path):
    with database(url := f"velocity://{tmp_path}/old"):
        yield url


@contextmanager
def imported(tmp_path):
    """Yield the URL of a database that has the documents of `old`."""
    path = str(tmp_path / "all.jsonl")
    assert main(["export", "-d", str(tmp_path / "old"), "-o", path]) == 0
    assert main(["import", "-d", str(tmp_path / "new"), path]) == 0
    with database(url := f"velocity://{tmp_path}/new"):
        yield url


def test_huey(old, tmp_path):
    pytest.importorskip("huey")
    from velocity.huey import VelocityStorage

    storage = VelocityStorage("app", url=old)
    storage.enqueue(b"task")
    storage.put_data("key", b"result")
    with imported(tmp_path) as url:
        storage = VelocityStorage("app", url=url)
        assert storage.enqueued_items() == [b"task"]
        assert storage.peek_data("key") == b"result"


def test_django_cache(old, tmp_path):
    pytest.importorskip("django")
    from support.django_site import set_up
    from velocity.django import Cache

    set_up()
    Cache(old, {"TIMEOUT": HOUR}).set("key", [1])
    with imported(tmp_path) as url:
        cache = Cache(url, {})
        assert cache.get("key") == [1]
        assert cache.entries[cache.make_key("key")].expires is not None


def test_apscheduler(old, tmp_path):
    background = pytest.importorskip("apscheduler.schedulers.background")
    from velocity.apscheduler import JobStore

    @contextmanager
    def paused(url):
        scheduler = background.BackgroundScheduler(jobstores={"default": JobStore(url)})
        scheduler.start(paused=True)
        try:
            yield scheduler
        finally:
            scheduler.shutdown()

    with paused(old) as scheduler:
        scheduler.add_job(print, "interval", hours=1, id="hourly")
    with imported(tmp_path) as url, paused(url) as scheduler:
        assert [job.id for job in scheduler.get_jobs()] == ["hourly"]
