"""The examples for web and task frameworks, run by concurrent workers."""

import subprocess
import sys
from uuid import uuid4

import pytest

import velocity
from support.claims import sources
from support.cluster.deployment import environment_for
from support.manual import ROOT
from support.queues import counted
from support.races import ROUNDS, TOTAL, WORKERS
from support.schedulers import events, kill_group, record, running
from support.threads import run_threads
from support.waiting import DEADLINE, eventually, run_async
from velocity.py.integrations.databases import database


@pytest.mark.races("docs/integrations/huey.md#exactly-once-effects")
def test_huey_workers_apply_each_deposit_once(example):
    pytest.importorskip("huey")
    with database("velocity://./data"):
        example.race(example.prepare('deposit("ada"', "huey.execute"))
        assert example["accounts"]["ada"]["credit"] == 10 * TOTAL
        assert not counted(example["huey"].storage.queue)


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["thread", "process"])
def test_huey_consumers_apply_each_deposit_once_while_the_owner_is_killed(
    kind, tmp_path, monkeypatch
):
    pytest.importorskip("huey")
    monkeypatch.chdir(tmp_path)
    source, count = sources()["docs/integrations/huey.md#exactly-once-effects"], 1000
    settings = f'./data?timeout={DEADLINE}", lease=2, max_attempts=None'
    task = source.code[source.code.index("@huey.task") : source.code.index('deposit("ada"')]
    preamble = source.preamble.replace('./data"', settings)
    (tmp_path / "bank.py").write_text(f"{preamble}db = huey.storage.db\n{task}")
    exec(preamble + source.code, bank := {"__name__": "bank"})
    with bank["db"]:
        for _ in range(count):
            bank["deposit"]("ada", 1)

    def consumer():
        return running("huey.bin.huey_consumer", "bank.huey", "-q", "-w", WORKERS, "-k", kind)

    with velocity.open("data", read_only=True) as reader, consumer() as owner:
        eventually(lambda: reader["accounts"]["ada"]["credit"] > 10)
        with consumer():
            eventually(lambda: len(reader["huey_app_queue"]) < count / 2)
            kill_group(owner)
            eventually(lambda: not len(reader["huey_app_queue"]))
        reader.refresh()
        assert reader["accounts"]["ada"]["credit"] == 10 + count


@pytest.mark.races("docs/integrations/apscheduler.md")
def test_schedulers_share_one_job_and_fire_each_once(example, tmp_path):
    pytest.importorskip("apscheduler")
    start, stop = (
        example.step("from apscheduler", "scheduler.add_job"),
        example.step("scheduler.shutdown"),
    )

    def work():
        start(names := {}, print=print)
        for _ in range(ROUNDS):
            names["scheduler"].add_job(record, args=[tmp_path, uuid4()], misfire_grace_time=None)
        eventually(lambda: len(events(tmp_path)) == TOTAL)
        eventually(lambda: [job.id for job in names["scheduler"].get_jobs()] == ["backup"])
        stop(names)

    with database("velocity://./data"):
        example.race(work, rounds=1)
    assert list(events(tmp_path).values()) == [1] * TOTAL


@pytest.mark.races("docs/integrations/django.md#cache")
def test_the_django_cache_loses_no_increment(example, tmp_path):
    pytest.importorskip("django")
    from support.django_site import set_up, using

    set_up()
    with using(f"velocity://{tmp_path}/data"):
        example.step("from django", "cache.set")(example.names)
        assert set(example.race(example.step("print("))) == {f"{n + 1} False" for n in range(TOTAL)}


@pytest.mark.slow
@pytest.mark.races("examples/django_site.py")
def test_django_workers_count_each_message_once(tmp_path):
    pytest.importorskip("django")

    def run(*arguments):
        command = [sys.executable, ROOT / "examples" / "django_site.py", *arguments]
        options = {"cwd": tmp_path, "env": environment_for(sys.executable), "text": True}
        return subprocess.check_output(command, timeout=DEADLINE, **options)

    def shell(code):
        return run("shell", "-c", f"from __main__ import cache, send_welcome\n{code}")

    shell("cache.set('sent', 0, None)\nfor _ in range(1000): send_welcome.enqueue('a@b')")
    run_threads(lambda _: run("velocity_worker", "--burst"), WORKERS)
    assert shell("print(cache.get('sent'))").split()[-1] == "1000"


@pytest.mark.races("docs/guides/multiple-processes.md#a-web-application")
def test_flask_workers_start_together(example):
    pytest.importorskip("flask")
    start = example.step("import velocity", "def residents")

    def work():
        start(names := dict(example.names))
        with names["db"], names["app"].test_client() as client:
            assert (
                client.put(f"/users/{(name := uuid4().hex)}", json={"city": "Oslo"}).status_code
                == 204
            )
            assert name in client.get("/cities/Oslo").json
        return [name]

    assert sorted(example.race(work, rounds=2)) == list(velocity.open("data")["users"])


@pytest.mark.races("docs/integrations/fastapi.md")
def test_fastapi_workers_start_together(example):
    fastapi = pytest.importorskip("fastapi")
    example.run()

    async def work():
        async with example["lifespan"](example["app"]) as state:
            request = fastapi.Request({"type": "http", "state": state})
            link = example["Link"](name=uuid4().hex, url="https://example.com")
            await example["save"](link, request)
            assert await example["read"](link.name, request) == link
        return [link.name]

    names = example.race(lambda: run_async(work()), rounds=2)
    assert sorted(names) == list(velocity.open("data")["links"])


@pytest.mark.races("docs/integrations/celery.md#exactly-once-effects")
def test_repeated_celery_tasks_apply_each_deposit_once(example):
    pytest.importorskip("celery")
    step = example.prepare("for id in")
    example["app"].finalize()  # as a worker does before it starts its threads
    example.race(step)
    assert example["accounts"]["ada"]["balance"] == 60
