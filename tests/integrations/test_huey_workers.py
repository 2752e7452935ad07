"""Real consumers of Huey, killed in mid-task."""

import contextlib
import subprocess
import sys

import pytest

pytest.importorskip("huey")

from huey import chord

from support.cluster.deployment import ROOT, Deployment, environment_for, retried
from support.huey_consumer import application
from support.processes.children import worker_of
from support.queues import counted
from support.schedulers import events, kill_group, open_gate, running
from support.waiting import DEADLINE, attempts, eventually

pytestmark = pytest.mark.slow


def growing_leases(tmp_path):
    """A stalled machine may lose any lease, so each further attempt has a longer one."""
    directory = tmp_path
    for number, _ in enumerate(attempts(lambda: f"tasks ran too often: {events(directory)}")):
        (directory := tmp_path / str(number)).mkdir()
        yield directory, 0.5 * 2**number


def outcome(result):
    return result.get(blocking=True, timeout=DEADLINE)


@pytest.mark.parametrize("kind", ["thread", "process", "greenlet"])
def test_tasks_and_locks_survive_a_kill_of_the_consumer_that_owns_the_database(tmp_path, kind):
    if kind == "greenlet":
        pytest.importorskip("gevent")
    expected = {"ready": 4, "first": 1, "long": 2, "delayed": 1, "two leases later": 1}
    for directory, lease in growing_leases(tmp_path):
        if run_with_a_kill(directory, lease, kind) == expected:
            break


def run_with_a_kill(directory, lease, kind):
    settings = directory, f"velocity://{directory}/db?timeout=150", lease
    app = application(*settings)

    def wait_for(condition, runs):
        """After a lost lease, both workers may be held in the long task."""
        eventually(lambda: condition() or events(directory)["long"] > runs)

    with contextlib.ExitStack() as stack:
        first = stack.enter_context(running("support.huey_consumer", *settings, kind))
        eventually(lambda: events(directory)["ready"] == 2)
        assert worker_of(stack.enter_context(app.huey.storage.db).owner) == first.pid
        outcome(app.note("first"))
        long = app.long()
        eventually(lambda: events(directory)["long"])
        delayed = app.note.schedule(("delayed",), delay=2 * lease)
        wait_for(lambda: app.huey.scheduled_count() or events(directory)["delayed"], runs=1)
        kill_group(first)

        stack.enter_context(running("support.huey_consumer", *settings, kind))
        eventually(lambda: events(directory)["long"] >= 2)  # so its lock was freed
        wait_for(app.note.schedule(("two leases later",), delay=2 * lease).is_ready, runs=2)
        open_gate(directory)
        assert (outcome(long), outcome(delayed)) == ("finished", "delayed")
        eventually(lambda: not counted(app.huey.storage.queue))
    return events(directory)


def test_a_consumer_on_a_cluster(tmp_path):
    with Deployment(tmp_path) as cluster:
        cluster.start()
        settings = tmp_path, f"velocity://{','.join(cluster.addresses.values())}?timeout=150", 10
        app = application(*settings)
        open_gate(tmp_path)
        with retried(lambda: app.huey.storage.db):
            retried(app.huey.flush)  # creates the collections
            with running("support.huey_consumer", *settings, "process"):
                assert retried(lambda: each_kind_of_task(app)) == ["finished", "c", ["a", "b"]]


def each_kind_of_task(app):
    joined = app.huey.enqueue(chord([app.note.s("a"), app.note.s("b")], app.note))
    return [outcome(each) for each in (app.long(), app.note.schedule(("c",), delay=0.2), joined)]


def test_the_example(tmp_path):
    done = subprocess.run(
        [sys.executable, ROOT / "examples" / "huey_tasks.py"],
        cwd=tmp_path,
        env=environment_for(sys.executable),
        capture_output=True,
        text=True,
        timeout=DEADLINE,
    )
    assert (done.returncode, done.stdout) == (0, "3\n7\n14\n"), done.stderr
