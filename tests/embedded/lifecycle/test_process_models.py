"""The setups in docs/reference/shared-directories.md, tested with the real programs.

They include web servers, reloaders, task queues and notebooks.
"""

import http.client
import json
import multiprocessing
import os
import shlex
import shutil
import signal
import subprocess
import sys
import urllib.request
from contextlib import ExitStack, contextmanager

import pytest

import velocity
from support.cluster.clusters import free_ports
from support.processes.owner import Owner
from support.processes.programs import Program
from support.waiting import DEADLINE, eventually, repeat_until

pytestmark = pytest.mark.slow

WSGI = """
import json, os
import velocity

db = None

def opened():
    global db
    if db is None or db[0] != os.getpid():
        db = os.getpid(), velocity.open(DIRECTORY, read_only=True)
    return db[1]

def application(environ, start_response):
    start_response("200 OK", [("Content-Type", "application/json")])
    return [json.dumps([os.getpid(), opened()["users"]["a"]["n"]]).encode()]
"""

SHARED = """
import json, os
import velocity

db = velocity.open(DIRECTORY, share=True)

def application(environ, start_response):
    db["users"].update("a", {"$inc": {"n": 1}})
    start_response("200 OK", [("Content-Type", "application/json")])
    return [json.dumps([os.getpid(), db["users"]["a"]["n"]]).encode()]
"""

ASGI = """
import json, os
from contextlib import asynccontextmanager
import velocity

db = None

async def application(scope, receive, send):
    global db
    if scope["type"] == "lifespan":
        await receive()
        db = velocity.open(DIRECTORY, **SETTINGS)
        await send({"type": "lifespan.startup.complete"})
        await receive()
        db.close()
        await send({"type": "lifespan.shutdown.complete"})
    else:
        await send({"type": "http.response.start", "status": 200, "headers": []})
        await send({"type": "http.response.body", "body": json.dumps([os.getpid(), db["users"]["a"]["n"]]).encode()})
"""


@pytest.fixture
def owner(tmp_path):
    with Owner(tmp_path / "data") as owner:
        owner.do('users = db.create_collection("users"); users.put("a", {"n": 0})')
        yield owner


def fill(tmp_path):
    with velocity.open(tmp_path / "data") as db:
        db.create_collection("users").put("a", {"n": 5})


def write_application(tmp_path, text, **settings):
    text = text.replace("DIRECTORY", repr(str(tmp_path / "data"))).replace(
        "SETTINGS", repr(settings)
    )
    (tmp_path / "web.py").write_text(text)


@contextmanager
def serving(tmp_path, *command):
    """Run a server in its own process group. Yield a function that sends it a request."""
    (port,) = free_ports(1)
    paths = os.pathsep.join([*sys.path, str(tmp_path)])
    log = tmp_path / "server.log"
    with open(log, "wb") as output:
        server = Program(
            [sys.executable, "-m", *(part.replace("PORT", str(port)) for part in command)],
            cwd=tmp_path,
            env={**os.environ, "PYTHONPATH": paths},
            start_new_session=True,
            stdout=output,
            stderr=subprocess.STDOUT,
        )

    def ask():
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{port}/", timeout=30) as answer:
                return json.load(answer)
        except OSError, http.client.HTTPException:  # a reloader may stop it mid-response
            assert server.poll() is None, log.read_text()
            return None

    try:
        eventually(ask)
        yield ask
    finally:
        os.killpg(server.pid, signal.SIGTERM)
        server.wait(DEADLINE)


def wait_for_reload(tmp_path, ask):
    """Change the application until another process answers. A reloader misses changes that are
    made before its first scan, and that scan may come after the first request."""
    first, n = ask()
    assert n == 5

    def reloaded():
        if (ask() or [first])[0] != first:
            return True
        with open(tmp_path / "web.py", "a") as file:
            file.write("# changed\n")
        return False

    eventually(reloaded, every=2)


with_and_without_preload = pytest.mark.parametrize(
    "preload", [[], ["--preload"]], ids=["", "preload"]
)


@with_and_without_preload
def test_gunicorn_with_shared_workers(tmp_path, preload):
    pytest.importorskip("gunicorn")
    fill(tmp_path)
    write_application(tmp_path, SHARED)
    with serving(
        tmp_path, "gunicorn", "-w", "2", *preload, "-b", "127.0.0.1:PORT", "web:application"
    ) as ask:
        _, begun = ask()
        workers = {ask()[0] for _ in range(50)}
        for _ in repeat_until(lambda: len(workers) >= 2):
            workers.add(ask()[0])
            begun += 1
        assert ask()[1] == begun + 51


@with_and_without_preload
def test_gunicorn_with_read_only_workers(owner, tmp_path, preload):
    pytest.importorskip("gunicorn")
    write_application(tmp_path, WSGI)
    with serving(
        tmp_path, "gunicorn", "-w", "2", *preload, "-b", "127.0.0.1:PORT", "web:application"
    ) as ask:
        for n in range(3):
            owner.do(f'users.put("a", {{"n": {n}}})')
            workers = set()
            for _ in repeat_until(lambda workers=workers: len(workers) >= 2):
                workers.add(ask()[0])
            eventually(lambda n=n: ask()[1] == n)


@pytest.mark.parametrize("settings", [{"read_only": True}, {"share": True}], ids=["read", "share"])
def test_uvicorn_with_workers(tmp_path, settings):
    pytest.importorskip("uvicorn")
    fill(tmp_path)
    write_application(tmp_path, ASGI, **settings)
    with serving(tmp_path, "uvicorn", "--workers", "2", "--port", "PORT", "web:application") as ask:
        with velocity.open(tmp_path / "data", share="share" in settings) as db:
            db["users"].put("a", {"n": 7})
            eventually(lambda: ask()[1] == 7)


def test_uvicorn_with_reloader(tmp_path):
    pytest.importorskip("uvicorn")
    fill(tmp_path)
    write_application(tmp_path, ASGI, share=True)
    with serving(tmp_path, "uvicorn", "--reload", "--port", "PORT", "web:application") as ask:
        wait_for_reload(tmp_path, ask)


def test_flask_with_reloader(tmp_path):
    pytest.importorskip("flask")
    fill(tmp_path)
    (tmp_path / "web.py").write_text(f"""
import os
import flask, velocity
app = flask.Flask("web")
db = velocity.open({str(tmp_path / "data")!r}, share=True)
@app.get("/")
def index():
    return [os.getpid(), db["users"]["a"]["n"]]
""")
    with serving(tmp_path, "flask", "--app", "web", "--debug", "run", "--port", "PORT") as ask:
        wait_for_reload(tmp_path, ask)


def test_celery(tmp_path):
    pytest.importorskip("celery")
    fill(tmp_path)
    (tmp_path / "jobs.py").write_text(f"""
import velocity
from celery import Celery
from celery.signals import worker_process_init

app = Celery("jobs", broker="filesystem://", backend="file://{tmp_path}/results")
app.conf.broker_transport_options = {{
    "data_folder_in": "{tmp_path}/queue", "data_folder_out": "{tmp_path}/queue", "control_folder": "{tmp_path}/control",
}}

@worker_process_init.connect
def begin(**_):
    global db
    db = velocity.open({str(tmp_path / "data")!r}, share=True)

@app.task
def count():
    db["users"].update("a", {{"$inc": {{"n": 1}}}})
    return db["users"]["a"]["n"]
""")
    (tmp_path / "queue").mkdir()
    (tmp_path / "results").mkdir()
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join([*sys.path, str(tmp_path)])}
    worker = Program(
        [
            sys.executable,
            "-m",
            "celery",
            "-A",
            "jobs",
            "worker",
            "-c",
            "2",
            "--without-gossip",
            "--without-mingle",
        ],
        cwd=tmp_path,
        env=environment,
        start_new_session=True,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
    )
    try:
        program = "import jobs; assert {each.get(60) for each in [jobs.count.delay(), jobs.count.delay()]} >= {7}"
        subprocess.run(
            [sys.executable, "-c", program],
            cwd=tmp_path,
            env=environment,
            check=True,
            timeout=DEADLINE,
        )
    finally:
        worker.terminate()  # only the worker, which stops its own pool
        worker.communicate()


def count_users(directory):
    with velocity.open(directory, read_only=True) as db:
        db.refresh()
        return len(db["users"])


def add_user(directory, id):
    with velocity.open(directory, share=True) as db:
        db["users"].insert(id, {})


@pytest.mark.parametrize("method", multiprocessing.get_all_start_methods())
def test_multiprocessing(method, tmp_path):
    with velocity.open(tmp_path / "data", share=True) as db:
        db.create_collection("users").put_many((str(n), {}) for n in range(100))
        with multiprocessing.get_context(method).Pool(2) as pool:
            assert pool.map_async(count_users, [tmp_path / "data"] * 4).get(DEADLINE) == [100] * 4
            pool.starmap_async(add_user, [(tmp_path / "data", id) for id in "abcd"]).get(DEADLINE)
        db["users"].put("new", {})
        assert len(db["users"]) == 105


def test_notebook_alongside_a_service(tmp_path):
    pytest.importorskip("ipykernel")
    from jupyter_client import KernelManager

    fill(tmp_path)
    manager = KernelManager(
        transport="ipc", ip=str(tmp_path / "k"), connection_file=str(tmp_path / "kernel.json")
    )
    paths = {"PYTHONPATH": os.pathsep.join(sys.path), "IPYTHONDIR": str(tmp_path / "ipython")}
    manager.start_kernel(cwd=tmp_path, env={**os.environ, **paths})
    notebook = manager.blocking_client()

    def cell(code):
        reply = notebook.execute_interactive(code, output_hook=id)["content"]
        assert reply["status"] == "ok", reply

    try:
        notebook.start_channels()
        notebook.wait_for_ready()
        with velocity.open(tmp_path / "data", share=True) as service:
            for _ in range(2):  # users often rerun a cell
                cell(
                    "import velocity; db = velocity.open('data', read_only=True); db['users'].find()"
                )
            service["users"].put("a", {"n": 6})
            cell("db.refresh(); assert db['users']['a']['n'] == 6")
            cell("db = velocity.open('data', share=True); db['users'].put('a', {'n': 7})")
            assert service["users"]["a"]["n"] == 7
        cell("db['users'].put('a', {'n': 8})")  # it outlives the service
    finally:
        notebook.stop_channels()
        manager.shutdown_kernel(now=True)
    with velocity.open(tmp_path / "data") as db:
        assert db["users"]["a"]["n"] == 8


@pytest.mark.parametrize("setting", ["share=True", "lock_timeout=600"])
def test_cron_jobs_that_overlap(tmp_path, setting):
    """Start the jobs as cron does: from a shell, with no terminal and a minimal environment."""
    fill(tmp_path)
    (tmp_path / "job.py").write_text(f"""
import velocity
with velocity.open("data", {setting}) as db:
    db["users"].update("a", {{"$inc": {{"n": 1}}}})
""")
    line = (
        f"PYTHONPATH={shlex.quote(os.pathsep.join(sys.path))} {shlex.quote(sys.executable)} job.py"
    )
    environment = {"PATH": "/usr/bin:/bin", "HOME": str(tmp_path)}
    jobs = [
        Program(
            line,
            shell=True,
            cwd=tmp_path,
            env=environment,
            stdin=subprocess.DEVNULL,
            start_new_session=True,
        )
        for _ in range(3)
    ]
    assert [job.wait(DEADLINE) for job in jobs] == [0, 0, 0]
    with velocity.open(tmp_path / "data", read_only=True) as db:
        assert db["users"]["a"]["n"] == 8


CONTAINED = """
import sys, velocity
db = velocity.open("/mnt", share=True)
db["users"].update("a", {"$inc": {"n": 1}})
print("written", flush=True)
sys.stdin.read()
"""


def test_containers_that_share_a_volume(tmp_path):
    """Each container has its own pid, mount and network namespaces, and mounts the volume at a
    different path from the host's.
    """
    fill(tmp_path)
    inside = [
        "unshare",
        "--user",
        "--map-root-user",
        "--pid",
        "--mount",
        "--net",
        "--ipc",
        "--kill-child",
    ]
    inside += ["sh", "-c", 'mount --bind "$0" /mnt && exec "$@"', str(tmp_path / "data")]
    if (
        not shutil.which("unshare")
        or subprocess.run([*inside, "true"], capture_output=True, timeout=DEADLINE).returncode
    ):
        pytest.skip("cannot create namespaces on this machine")
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)}
    with ExitStack() as ending:
        containers = []
        for _ in range(2):
            pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
            containers.append(
                Program([*inside, sys.executable, "-c", CONTAINED], env=environment, **pipes)
            )
            assert ending.enter_context(containers[-1]).stdout.readline() == b"written\n"
        with velocity.open(tmp_path / "data", read_only=True) as reader:
            assert reader["users"]["a"]["n"] == 7
        with velocity.open(tmp_path / "data", share=True, timeout=600) as db:
            assert db.owner == 1  # the pid inside its container
            containers[0].kill()
            eventually(lambda: db.owner == os.getpid())
            assert db["users"]["a"]["n"] == 7
