"""The tasks backend for Django, with the worker in this process."""

# ruff: noqa: E402

import contextlib
import io
import subprocess
import sys
from datetime import datetime, timedelta, timezone

import pytest

pytest.importorskip("django")

from support.django_site import HOUR, set_up, settings_for, url_of, using

set_up()

from django.conf import settings
from django.core.cache import cache
from django.core.exceptions import ImproperlyConfigured
from django.core.management import CommandError, call_command
from django.tasks import default_task_backend as backend
from django.tasks import signals, task_backends
from django.tasks.exceptions import TaskResultDoesNotExist
from django.test import override_settings

from support.backends import BACKENDS
from support.django_site import tasks
from support.manual import ROOT
from support.processes.children import run_in_fork
from support.queues import abandon
from support.waiting import DEADLINE, eventually, run_async
from velocity.django import TaskBackend, WorkerLostError


@pytest.fixture
def url(tmp_path):
    with using(url := url_of(tmp_path / "data")):
        yield url


@contextlib.contextmanager
def receiving(signal, receiver):
    signal.connect(receiver)
    try:
        yield
    finally:
        signal.disconnect(receiver)


def burst(*arguments):
    call_command("velocity_worker", "--burst", *arguments, stdout=(output := io.StringIO()))
    return output.getvalue()


def run(task, *args, **kwargs):
    result = task.enqueue(*args, **kwargs)
    assert backend.work_one()
    result.refresh()
    return result


def error_classes(result):
    return [error.exception_class for error in result.errors]


def test_a_task_goes_from_ready_to_successful(url):
    result = tasks.inspect_self.enqueue()
    assert backend.get_result(result.id) == result
    assert (result.status, result.attempts, result.started_at) == ("READY", 0, None)
    assert backend.work_one(worker_id="ada") and not backend.work_one()
    result.refresh()
    assert (result.status, result.worker_ids, result.errors) == ("SUCCESSFUL", ["ada"], [])
    assert result.return_value == [1, "RUNNING", "RUNNING", ["ada"]]
    assert result.enqueued_at <= result.started_at == result.last_attempted_at <= result.finished_at


def test_every_json_value_survives(url):
    values = [2**80, -0.5, float("inf"), "\udc80", None, {"$set": {"a.b": [True]}}]
    result = run(tasks.echo, *values, pair=(1, b"x"))
    assert result.return_value == [values, {"pair": [1, "x"]}]


def test_an_argument_that_is_not_json_enqueues_nothing(url):
    with pytest.raises(TypeError, match="Unsupported type"):
        tasks.echo.enqueue(object())
    assert not backend.work_one()


def test_coroutines_are_enqueued_and_run(url):
    result = run_async(tasks.echo_async.aenqueue(7))
    assert backend.work_one()
    assert run_async(backend.aget_result(result.id)).return_value == 7


@pytest.mark.parametrize(
    ("task", "args", "kind", "text"),
    [
        (tasks.fail, ["bad \udc80"], ValueError, "ValueError: bad \\udc80\n"),
        (tasks.fail, ["x" * 500_000 + "end"], ValueError, "xend\n"),
        (tasks.leave, [], SystemExit, "SystemExit: 3\n"),
        (tasks.unserializable, [], TypeError, "<class 'object'>\n"),
    ],
    ids=["exception", "long", "exit", "unserializable"],
)
def test_an_exception_fails_the_task_without_a_retry(url, task, args, kind, text, caplog):
    caplog.set_level("CRITICAL", "django.tasks")  # xdist cannot report a log with a surrogate
    result = run(task, *args)
    assert (result.status, error_classes(result)) == ("FAILED", [kind])
    assert result.errors[0].traceback.endswith(text) and len(result.errors[0].traceback) < 101_000
    assert not backend.work_one()


def test_a_return_value_that_does_not_fit_fails_the_task(tmp_path):
    with using(url_of(tmp_path) + "&max_memory=4MB", lease=4):  # it waits an eighth for space
        result = run(tasks.large, 5_000_000)
    assert result.status == "FAILED" and issubclass(error_classes(result)[0], MemoryError)


@pytest.mark.parametrize("path", ["support.django_site.tasks.removed", "os.getpid"])
def test_a_path_that_is_not_a_task_fails_and_spares_the_worker(url, path, caplog):
    broken, following = tasks.echo.enqueue(), tasks.echo.enqueue()
    backend.queue.jobs.update(broken.id, {"$set": {"body.task": path}})
    assert "Tasks run: 2" in burst()
    assert f"path={path} could not be loaded" in caplog.text
    assert backend.get_result(following.id).status == "SUCCESSFUL"
    with pytest.raises(ImportError):
        broken.refresh()
    backend.queue.jobs.update(broken.id, {"$set": {"body.task": tasks.echo.module_path}})
    broken.refresh()
    assert (broken.status, error_classes(broken)) == ("FAILED", [ImportError])


def test_tasks_run_by_priority_and_then_in_order(url, tmp_path):
    for line, priority in [("last", -100), ("second", 0), ("first", 100.0), ("third", 0)]:
        tasks.note.using(priority=priority).enqueue(str(tmp_path / "log"), line)
    burst()
    assert tasks.lines_of(tmp_path / "log") == ["first", "second", "third", "last"]


@pytest.mark.parametrize("zone", [timezone(timedelta(hours=-9)), None], ids=["aware", "naive"])
def test_run_after_delays_a_task(url, zone):
    with override_settings(USE_TZ=zone is not None):
        now, hour = datetime.now(zone), timedelta(hours=1)
        later = tasks.echo.using(run_after=now + hour, queue_name="mail", priority=3).enqueue()
        due = run(tasks.echo.using(run_after=now - hour))
        assert now <= due.finished_at < now + hour
        assert not backend.work_one()
        assert backend.get_result(later.id) == later


@pytest.mark.parametrize("id", ["unknown", "", "x" * 100_000, "\udc80", 7], ids=range(5))
def test_an_unknown_id_has_no_result(url, id):
    with pytest.raises(TaskResultDoesNotExist):
        backend.get_result(id)


@pytest.mark.parametrize("task", [tasks.echo, tasks.fail], ids=["successful", "failed"])
def test_results_are_removed_after_keep(tmp_path, task):
    with using(url_of(tmp_path), keep=0.05):
        result = task.enqueue("x")
        assert backend.work_one()
        eventually(lambda: backend.queue.get(result.id) is None)
        with pytest.raises(TaskResultDoesNotExist):
            result.refresh()


@pytest.mark.parametrize(("options", "kept"), [({}, timedelta(days=1)), ({"keep": None}, None)])
def test_results_are_kept_for_a_day_or_forever(tmp_path, options, kept):
    with using(url_of(tmp_path), **options):
        job = backend.queue.jobs[run(tasks.echo).id]
    assert job.expires == (kept and pytest.approx(job.modified + kept, abs=timedelta(hours=1)))


def test_signals_report_each_stage_and_a_broken_receiver_loses_nothing(url):
    seen = []

    def record(sender, task_result, **_):
        stored = backend.get_result(task_result.id)
        seen.append((sender, task_result.status, stored == task_result, sys.exc_info()[0]))

    def broken(**_):
        raise RuntimeError

    with contextlib.ExitStack() as stack:
        for signal in (signals.task_started, signals.task_finished):
            stack.enter_context(receiving(signal, broken))
        for signal in (signals.task_enqueued, signals.task_started, signals.task_finished):
            stack.enter_context(receiving(signal, record))
        run(tasks.echo)
        run(tasks.fail, "x")
    begun = [(TaskBackend, "READY", True, None), (TaskBackend, "RUNNING", True, None)]
    ends = (TaskBackend, "SUCCESSFUL", True, None), (TaskBackend, "FAILED", True, ValueError)
    assert seen == [*begun, ends[0], *begun, ends[1]]


def test_an_interrupted_task_is_ready_again_and_uses_no_attempt(tmp_path):
    with using(url_of(tmp_path), max_attempts=1):
        result = tasks.interrupted_once.enqueue()
        with pytest.raises(KeyboardInterrupt):
            backend.work_one(worker_id="ada")
        assert backend.get_result(result.id).status == "READY"
        assert backend.work_one(worker_id="bob")
        result.refresh()
    assert (result.status, result.worker_ids) == ("SUCCESSFUL", ["ada", "bob"])
    assert error_classes(result) == [WorkerLostError] and "ada" in result.errors[0].traceback
    assert result.started_at < result.last_attempted_at


def test_a_task_without_attempts_left_is_failed_until_it_is_revived(tmp_path):
    with using(url_of(tmp_path), max_attempts=1):
        result = tasks.echo.enqueue()
        abandon(backend.queue)
        result.refresh()
        assert (result.status, error_classes(result)) == ("FAILED", [WorkerLostError])
        assert result.finished_at and not backend.work_one()
        assert backend.queue.revive(result.id) and backend.work_one()
        assert backend.get_result(result.id).status == "SUCCESSFUL"


def test_a_worker_that_lost_its_lease_cannot_overwrite_the_result(url, caplog):
    finished = []

    def take_over(task_result, **_):
        if task_result.attempts == 1:
            backend.queue.jobs.update(task_result.id, {"due": 0})  # ends the lease
            backend.work_one(worker_id="bob")

    def record(task_result, **_):
        finished.append(task_result.worker_ids)

    result = tasks.inspect_self.enqueue()
    with receiving(signals.task_started, take_over), receiving(signals.task_finished, record):
        assert backend.work_one(worker_id="ada")
    result.refresh()
    assert result.return_value[0] == 2 and finished == [result.worker_ids] == [["ada", "bob"]]
    assert "lost its lease" in caplog.text


def test_the_command_selects_queues_and_counts_tasks(url):
    results = [tasks.echo.using(queue_name=name).enqueue() for name in ["default", "mail"] * 3]

    def finished():
        return [n for n, result in enumerate(results) if backend.get_result(result.id).is_finished]

    assert "Tasks run: 2" in burst("mail", "--max-tasks", "2") and finished() == [1, 3]
    assert "Tasks run: 1" in burst("mail") and finished() == [1, 3, 5]
    assert burst("--verbosity", "0") == "" and len(finished()) == 6


def test_aliases_in_one_database_have_their_own_tasks(url):
    config = settings_for(url)["TASKS"]["default"]
    with override_settings(TASKS={"default": config, "other": config}):
        result = tasks.echo.using(backend="other").enqueue()
        assert "Tasks run: 0" in burst() and "Tasks run: 1" in burst("--backend", "other")
        result.refresh()
    assert (result.status, result.backend) == ("SUCCESSFUL", "other")


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["mial"], "unknown queue 'mial'. Expected one of default, mail"),
        (["--max-tasks", "0"], "--max-tasks must be at least 1, got 0"),
        (["--backend", "missing"], "'missing' doesn't exist"),
        (["--backend", "dummy"], "must be 'velocity.django.TaskBackend', got DummyBackend"),
        (["--backend", "negative"], "lease must be from"),
    ],
)
def test_the_command_rejects_bad_input(url, arguments, message):
    aliases = {
        "default": settings_for(url)["TASKS"]["default"],
        "negative": settings_for(url, lease=-HOUR)["TASKS"]["default"],
        "dummy": {"BACKEND": "django.tasks.backends.dummy.DummyBackend"},
    }
    with override_settings(TASKS=aliases), pytest.raises(CommandError, match=message):
        burst(*arguments)


@pytest.mark.parametrize(
    ("options", "message"),
    [({}, "must be a URL"), ({"url": "/data"}, "must be a URL"), ({"URL": ""}, "unknown option")],
)
def test_bad_options_are_rejected(options, message):
    config = {"BACKEND": "velocity.django.TaskBackend", "OPTIONS": options}
    with override_settings(TASKS={"default": config}):
        with pytest.raises(ImproperlyConfigured, match=message):
            task_backends["default"]


def test_the_backport_is_rejected(url, monkeypatch):
    monkeypatch.setattr(settings, "INSTALLED_APPS", [*settings.INSTALLED_APPS, "django_tasks"])
    with pytest.raises(ImproperlyConfigured, match="Import from django.tasks"):
        TaskBackend("default", {"OPTIONS": {"url": url}})


def test_a_forked_child_uses_the_inherited_backends(url):
    result = tasks.echo.enqueue(1)
    cache.set("n", 1)
    assert run_in_fork(lambda: (backend.work_one(), cache.incr("n"), tasks.echo.enqueue(2))) == ""
    assert backend.get_result(result.id).return_value == [[1], {}]
    assert cache.get("n") == 2 and backend.work_one()


@pytest.mark.parametrize("name", ["served", pytest.param("strong-client", marks=pytest.mark.slow)])
def test_both_backends_work_on_a_server_and_a_cluster(name, tmp_path):
    with BACKENDS[name].deploy({"data_dir": str(tmp_path / "n1")}) as endpoint:
        address = endpoint.open.args[0]
        location = f"?socket={address[5:]}&" if name == "served" else f"{address}?"
        with using(f"velocity://{location}timeout={DEADLINE}"):
            assert run(tasks.inspect_self).return_value[:3] == [1, "RUNNING", "RUNNING"]
            assert error_classes(run(tasks.fail, "x")) == [ValueError]
            if name != "served":  # the limit of a cluster's writes
                assert run(tasks.large, 9 << 20).status == "FAILED"
            assert cache.add("n", 1) and not cache.add("n", 5)
            assert (cache.incr("n"), cache.incr("n", 0.5)) == (2, 2.5)
            assert cache.touch("n", HOUR) and cache.touch("n", None)
            cache.set_many({f"k{n}": n for n in range(300)})
            assert len(cache.entries) == 201 and cache.get_many(["n", "k299"]) == {"k299": 299}


def test_a_missing_framework_is_reported_with_the_extra():
    hidden = "sys.modules['django'] = None"
    command = [sys.executable, "-c", f"import sys; {hidden}; from velocity.django import *"]
    done = subprocess.run(command, capture_output=True, text=True, cwd=ROOT, timeout=DEADLINE)
    assert "ImportError" in done.stderr and 'pip install ".[django]"' in done.stderr
