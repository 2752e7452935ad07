"""velocity.delegate_ownership: another process owns shared directories instead of the worker."""

import ctypes
import gc
import os
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

import velocity
from support.processes.children import TESTS, run_in_fork, worker_of
from support.processes.programs import Program
from support.waiting import DEADLINE, eventually
from velocity.py.integrations.databases import database
from velocity.py.shared.worker_commands import is_worker_command

PR_SET_CHILD_SUBREAPER = 36
WORKER = f"""
import sys, velocity
velocity.delegate_ownership()
db = velocity.open(sys.argv[1], share=True, timeout={DEADLINE}, flush_interval=3600)
db.create_collection("c").put("a", dict(n=1))
print(db.owner, flush=True)
sys.stdin.read()
"""


def delegated(path, **settings):
    velocity.delegate_ownership()
    return velocity.open(path, **{"share": True, "timeout": DEADLINE} | settings)


def test_a_delegate_owns_the_directory_with_the_settings_until_it_is_closed(tmp_path):
    with delegated(tmp_path / "é \"'", max_memory="8MB", default=str) as db:
        assert worker_of(owner := db.owner) == os.getpid()
        db.create_collection("c").put("a", {"path": tmp_path})
        with pytest.raises(velocity.MemoryLimitError):
            db["c"].put("b", {"data": bytes(10 << 20)})
    assert worker_of(owner) is None
    with velocity.open(tmp_path / "é \"'") as db:
        assert db["c"]["a"]["path"] == str(tmp_path)


def test_the_delegate_lasts_as_long_as_a_collection_is_referenced(tmp_path):
    db = delegated(tmp_path)
    owner, collection = db.owner, db.create_collection("c")
    del db
    gc.collect()
    assert worker_of(owner) == os.getpid()
    del collection
    gc.collect()
    velocity.open(tmp_path).close()


def test_signals_for_the_worker_and_its_forks_do_not_end_the_delegate(tmp_path):
    with delegated(tmp_path) as db:
        owner = db.owner
        for number in (
            signal.SIGINT,
            signal.SIGTERM,
            signal.SIGHUP,
            signal.SIGALRM,
            signal.SIGTSTP,
        ):
            os.kill(owner, number)
        assert run_in_fork(lambda: (db.create_collection("c"), db.close())) == ""
        assert (db.list_collections(), db.owner) == (["c"], owner)


@pytest.mark.slow
def test_errors_of_the_delegate_are_raised_by_open(tmp_path):
    with pytest.raises(velocity.NotFoundError, match="no database found"):
        delegated(tmp_path / "missing", create=False)
    with velocity.open(tmp_path), pytest.raises(velocity.DatabaseLockedError) as caught:
        delegated(tmp_path, timeout=0.1)
    assert str(caught.value).count("did not open it with share=True") == 1


@pytest.mark.slow
def test_a_killed_delegate_is_replaced_without_leaks(tmp_path):
    gc.collect()
    before, owners = len(os.listdir("/dev/fd")), []
    with delegated(tmp_path) as db, ThreadPoolExecutor(8) as threads:
        for _ in range(4):
            owners.append(db.owner)
            os.kill(owners[-1], signal.SIGKILL)
            eventually(lambda: owners[-1] not in list(threads.map(lambda _: db.owner, range(8))))
            assert worker_of(db.owner) == os.getpid()
    gc.collect()
    assert len(os.listdir("/dev/fd")) <= before
    assert not any(map(worker_of, owners))


def test_a_worker_can_wait_for_all_its_children(tmp_path):
    def work():
        with delegated(tmp_path) as db:
            assert worker_of(db.owner) == os.getpid()
            os.waitpid(-1, os.WNOHANG)  # no deadline: it does not block

    assert run_in_fork(work) == "ChildProcessError"


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has subreapers")
def test_a_worker_that_adopts_its_delegate_reaps_it(tmp_path):
    def work():
        assert ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) == 0
        delegated(tmp_path).close()
        os.waitpid(-1, os.WNOHANG)  # no deadline: it does not block

    assert run_in_fork(work) == "ChildProcessError"


@pytest.mark.skipif(sys.platform != "linux", reason="the benchmarks read /proc")
def test_benchmarks_count_the_cpu_time_of_a_delegate(tmp_path):
    processes = pytest.importorskip("bench.harness.processes")
    pipes = dict.fromkeys(["stdin", "stdout"], subprocess.PIPE)
    with Program([sys.executable, "-c", WORKER, tmp_path], cwd=TESTS.parent, **pipes) as worker:
        owner = int(worker.stdout.readline())
        total, own = (processes.tree_cpu_ns([pid]) for pid in (worker.pid, owner))
        with velocity.open(tmp_path, share=True) as db:
            db["c"].put_many((str(n), {}) for n in range(20_000))
        used = processes.tree_cpu_ns([owner]) - own
        assert processes.tree_cpu_ns([worker.pid]) - total >= used > 0
        worker.communicate()


@pytest.mark.slow
@pytest.mark.parametrize("end", ["exit", "kill", "gevent"])
def test_the_delegate_closes_the_database_when_the_worker_ends(tmp_path, end):
    source = WORKER
    if end == "gevent":
        pytest.importorskip("gevent")
        source = "from gevent import monkey; monkey.patch_all()" + source
    pipes = dict.fromkeys(["stdin", "stdout", "stderr"], subprocess.PIPE)
    with Program([sys.executable, "-c", source, tmp_path], cwd=TESTS.parent, **pipes) as worker:
        assert worker_of(int(worker.stdout.readline())) == worker.pid
        if end == "kill":
            worker.kill()
        assert worker.communicate() == (b"", b"")
    with velocity.open(tmp_path, lock_timeout=DEADLINE if end == "kill" else 0) as db:
        assert db["c"]["a"]["n"] == 1


@pytest.mark.slow
def test_the_handle_of_an_integration_is_handed_over_during_writes(tmp_path):
    def count():
        written = 0
        while db.owner == os.getpid():
            counters.update("a", {"$inc": {"n": 1}}, upsert=True)
            written += 1
        return written

    with ThreadPoolExecutor(3) as threads:
        with database(f"velocity://{tmp_path}?timeout={DEADLINE}") as db:
            counters = db.create_collection("counters")
            writers = [threads.submit(count) for _ in range(3)]
            eventually(lambda: "a" in counters)
            velocity.delegate_ownership()
            assert sum(each.result(DEADLINE) for each in writers) == counters["a"]["n"]


@pytest.mark.parametrize("delegates", [False, True])
def test_the_handle_of_an_integration_can_be_served(tmp_path, delegates):
    url = f"velocity://{tmp_path}?timeout={DEADLINE}"
    if delegates:
        velocity.delegate_ownership()
    with database(f"{url}&create=true") as first, database(url) as db:
        first.create_collection("c").put("a", {"n": 1})
        (address,) = velocity.serve(db, "127.0.0.1:0").addresses
        velocity.delegate_ownership()
        with velocity.connect(address, timeout=DEADLINE) as client:
            client["c"].update("a", {"$inc": {"n": 1}})
        assert (first["c"]["a"]["n"], db.owner) == (2, os.getpid())
    velocity.open(tmp_path).close()


def test_a_worker_cannot_serve_the_directory_of_another_process(tmp_path):
    def serve():
        with pytest.raises(velocity.ConfigError, match="that this process owns"):
            velocity.serve(db, "127.0.0.1:0")

    with delegated(tmp_path) as db:
        owner = db.owner
        assert run_in_fork(serve) == ""
        assert db.owner == owner


def test_an_embedded_handle_stays_the_owner_with_a_warning(tmp_path, caplog):
    with velocity.open(tmp_path, share=True), delegated(tmp_path) as second:
        assert second.owner == os.getpid()
    assert f"{tmp_path}: this worker already owns the directory" in caplog.text


@pytest.mark.parametrize("broken", ["missing", "failing"])
def test_without_an_interpreter_the_worker_owns_it(tmp_path, monkeypatch, caplog, broken):
    if broken == "missing":
        monkeypatch.setattr(sys, "executable", str(tmp_path / "python"))
    else:
        monkeypatch.setenv("PYTHONHOME", str(tmp_path))
    with delegated(tmp_path) as db:
        assert db.owner == os.getpid()
    assert "cannot start a process to own the directory" in caplog.text


def test_worker_commands_are_recognized():
    workers = "/bin/celery -A a worker", "celery/__main__.py worker", "./manage.py run_huey -w 2"
    others = "", "/bin/celery beat", "gunicorn worker", "manage.py help velocity_worker"
    assert all(is_worker_command(each.split()) for each in workers)
    assert not any(is_worker_command(each.split()) for each in others)
