"""Writes are applied once and jobs are handed out once, whatever happens to the owner."""

from importlib.util import find_spec
from signal import SIGHUP, SIGKILL, SIGSTOP, SIGTERM, SIGUSR1

import pytest

from support.exactly_once.harness import Run, run_processes, run_server

APP = "support.exactly_once.web"
GUNICORN = f"-m gunicorn {APP}:wsgi --bind fd://FD --workers 3 --timeout 180"
UWSGI = f"-m support.exactly_once.uwsgi --module {APP}:wsgi --http-socket fd://FD --master --processes 3"
# Name: the modules that it requires, its command, and the signal that stops a worker gracefully.
SERVERS = {
    "gunicorn-sync": ("gunicorn", GUNICORN, SIGTERM),
    "gunicorn-threads": ("gunicorn", f"{GUNICORN} --threads 3", SIGTERM),
    "gunicorn-gevent": ("gunicorn gevent", f"{GUNICORN} --worker-class gevent", SIGTERM),
    "gunicorn-preload": ("gunicorn", f"{GUNICORN} --preload", SIGTERM),
    "gunicorn-preload-gevent": (
        "gunicorn gevent",
        f"{GUNICORN} --preload --worker-class gevent",
        SIGTERM,
    ),
    "uvicorn": ("uvicorn", f"-m uvicorn {APP}:asgi --fd FD --workers 3 --lifespan off", SIGTERM),
    "uwsgi": ("pyuwsgi", f"{UWSGI} --max-requests 5 --min-worker-lifetime 0", SIGHUP),
    "uwsgi-threads": ("pyuwsgi", f"{UWSGI} --threads 3", SIGHUP),
    "uwsgi-lazy": ("pyuwsgi", f"{UWSGI} --lazy-apps", SIGHUP),
}


def test_graceful_exits_and_pauses_leave_no_outcome_unknown(tmp_path):
    with Run(tmp_path) as run:
        run_processes(run, [SIGUSR1, SIGUSR1, SIGTERM, SIGSTOP], count=12, seed=1)
    assert run.audit().keys() <= {"ok", "not-applied"}


@pytest.mark.parametrize("mode", ["memory-first", "persistent"])
def test_writes_apply_once_when_owners_close_exit_crash_or_pause(tmp_path, mode):
    with Run(tmp_path, mode) as run:
        run_processes(run, [SIGUSR1, SIGTERM, SIGKILL, SIGKILL, SIGSTOP], count=12, seed=mode)
    run.audit()


@pytest.mark.slow
def test_gunicorn_worker_recycling_leaves_no_outcome_unknown(tmp_path):
    pytest.importorskip("gunicorn")
    with Run(tmp_path) as run:
        run_server(run, f"{GUNICORN} --max-requests 4", [SIGSTOP], count=8, seed=1)
    assert run.audit().keys() <= {"ok", "not-applied"}


@pytest.mark.slow
@pytest.mark.parametrize("server", SERVERS)
def test_web_servers_under_faults(tmp_path, server):
    modules, command, graceful = SERVERS[server]
    for module in modules.split():
        if find_spec(module) is None:
            pytest.skip(f"{module} is not installed")
    with Run(tmp_path) as run:
        run_server(run, command, [graceful, SIGKILL, SIGSTOP], count=10, seed=server)
    run.audit()
