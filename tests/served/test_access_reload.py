"""Grants change while a server runs, and denied calls are logged."""

import contextlib
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import pytest

import velocity
from support.access import hashed, issue_certificates
from support.cluster.clusters import free_ports
from support.cluster.deployment import VELOCITY, environment_for
from support.processes.programs import Program
from support.waiting import DEADLINE, attempts, eventually
from velocity import ClusterConfig, ConfigError, Grant, PermissionDeniedError
from velocity.py.server import rejections

TOKEN = "the-secret-token"
OTHERS = [Grant("admin", ["n1"]), Grant("read-write", token_hashes=[hashed("other")])]


def grants(role, collections=None):
    return [*OTHERS, Grant(role, token_hashes=[hashed(TOKEN)], collections=collections)]


def denied():
    return pytest.raises(PermissionDeniedError)


@pytest.fixture(scope="module")
def tls(tmp_path_factory):
    return issue_certificates(tmp_path_factory.mktemp("tls"), "n1", "app")


@pytest.fixture(params=["unix", "shared", "tls", pytest.param("node", marks=pytest.mark.slow)])
def served(request, tls, tmp_path):
    """A database, and a function that connects to it."""
    secured = request.param in ("tls", "node")
    address = f"127.0.0.1:{free_ports(1)[0]}" if secured else f"unix:{tmp_path}/s"
    node = ClusterConfig("n1", address, tls=tls["n1"]) if request.param == "node" else None
    settings = {"cluster": node, "share": request.param == "shared", "timeout": DEADLINE}
    with contextlib.ExitStack() as stack:
        db = stack.enter_context(
            velocity.open(tmp_path / "db", access=grants("read-write"), **settings)
        )
        if node is None:
            stack.enter_context(velocity.serve(db, address, tls=tls["n1"]))
        db.create_collection("jobs", consistency="strong").put_many((id, {"n": 1}) for id in "abc")
        db.queue("mail", consistency="strong")
        options = {"tls": tls["app"] if secured else None, "timeout": DEADLINE}
        yield (
            db,
            lambda token=TOKEN: stack.enter_context(
                velocity.connect(address, token=token, **options)
            ),
        )


def test_every_path_of_an_open_connection_follows_the_grants(served):
    db, connect = served
    client, other = connect(), connect("other")
    jobs, mail = client["jobs"], client.queue("mail")
    reads = [lambda: jobs.get("a"), lambda: jobs.find({"n": 1}), lambda: list(jobs.scan())]
    writes = [
        lambda: jobs.put("b", {}),
        lambda: jobs.find_one_and_update({"n": 1}, {"$inc": {"m": 1}}),
        lambda: client.run_transaction(lambda tx: tx.put("jobs", "b", {})),
        lambda: mail.put(1),
        lambda: mail.claim().done(),
    ]
    calls = [client.health, *reads, *writes]
    for access, allowed in [
        (grants("read-write"), calls),
        (grants("read-only"), [client.health, *reads]),
        (grants("admin", ["else"]), [client.health]),
        (OTHERS, []),
        (grants("read-write", ["jobs", "mail"]), calls),
    ]:
        velocity.set_access(db, access)
        for call in calls * 5:  # the core takes over repeated queries
            with contextlib.nullcontext() if call in allowed else denied():
                call()
        other["jobs"].put("other", {})


def test_revoked_watch_receives_no_later_change(served):
    db, connect = served
    with connect()["jobs"].watch() as watch, ThreadPoolExecutor() as threads:
        db["jobs"].put("before", {})
        assert watch.next(DEADLINE).id == "before"
        waiting = threads.submit(watch.next, DEADLINE)
        connect("other").health()  # by now, its request usually waits on the server
        velocity.set_access(db, OTHERS)
        db["jobs"].put("after", {})
        with denied():
            waiting.result(DEADLINE)


@pytest.mark.parametrize("served", ["unix"], indirect=True)
def test_a_request_that_overlaps_the_revocation_receives_no_later_change(served, request):
    db, connect = served
    jobs = connect()["jobs"]
    request.addfinalizer(partial(sys.setswitchinterval, sys.getswitchinterval()))
    sys.setswitchinterval(1e-6)  # so that a revocation can follow the request's authorization
    # Another watch makes each write wake the revoked request, which would wait for its deadline.
    with ThreadPoolExecutor(1) as thread, db["jobs"].watch():
        for number in 3 * list(range(1000)):
            velocity.set_access(db, grants("read-only"))
            with jobs.watch() as watch:
                waiting = thread.submit(watch.next, DEADLINE)
                for _ in range(number):  # varies how far the request has come
                    db["jobs"].get("a")
                velocity.set_access(db, OTHERS)
                db["jobs"].put("after", {"n": number})
                with denied():
                    waiting.result(DEADLINE)


def test_busy_clients_lose_no_call_until_they_are_revoked(served):
    db, connect = served
    jobs = connect()["jobs"]

    def count_until_denied():
        for done, _ in enumerate(attempts()):
            try:
                jobs.update("a", {"$inc": {"n": 1}})
            except PermissionDeniedError:
                return done

    with ThreadPoolExecutor() as threads:
        counts = [threads.submit(count_until_denied) for _ in range(4)]
        for number in range(20):
            velocity.set_access(db, grants("read-write", ["jobs", f"c{number}"]))
            before = db["jobs"]["a"]["n"]
            eventually(lambda before=before: db["jobs"]["a"]["n"] > before)
        assert not any(each.done() for each in counts)
        velocity.set_access(db, OTHERS)
        assert sum(each.result(DEADLINE) for each in counts) == db["jobs"]["a"]["n"] - 1


def test_invalid_grants_change_nothing(served):
    db, connect = served
    for target, access in (db, None), (db, []), (db, [{"role": "admin"}]), (connect(), OTHERS):
        with pytest.raises(ConfigError):
            velocity.set_access(target, access)
    connect()["jobs"].put("b", {})
    with denied():
        connect(None)


def test_first_grants_restrict_connected_clients():
    with velocity.open() as db, velocity.serve(db, "127.0.0.1:0") as server:
        with velocity.connect(*server.addresses, timeout=DEADLINE) as client:
            jobs = client.create_collection("jobs")
            velocity.set_access(db, OTHERS)
            with denied():
                jobs.get("a")


def test_denied_calls_are_logged_at_a_limited_rate(served, caplog, monkeypatch):
    monkeypatch.setattr(rejections, "PERIOD", 3600)
    db, connect = served
    velocity.set_access(db, grants("read-only"))
    client = connect()
    for _ in range(20):
        with denied():
            client["jobs"].put("secret id", {"secret": 1})
    assert caplog.text.count("call denied") == rejections.REPEATS_MAX
    for number in range(150):
        with denied():
            client.drop_collection(f"c\n{number}")
    lines = [each for each in caplog.messages if "call denied" in each]
    assert len(lines) == rejections.MESSAGES_MAX
    assert "'jobs'" in lines[0] and hashed(TOKEN)[:15] in lines[0]
    assert not any(text in "".join(lines) for text in ("secret", "\n", hashed(TOKEN)))
    for server in db._backend.for_serving().admin.servers:
        server._clients.denials._period_end = 0
    connect()
    eventually(lambda: f"{170 - rejections.MESSAGES_MAX} more calls were denied" in caplog.text)


# --- SIGHUP ---


def toml(token, table="access"):
    return f'[[{table}]]\nrole = "read-write"\ntoken_hashes = ["{hashed(token)}"]\n'


class Serve(Program):
    """`velocity serve` with a grant for TOKEN, and with a web console that has the token "page"."""

    def __init__(self, directory):
        self.config, self.page_token = directory / "server.toml", directory / "token"
        self.config.write_text(toml(TOKEN))
        self.page_token.write_text("page")
        flags = "-d data --config server.toml --http 127.0.0.1:0 --http-token token".split()
        super().__init__(
            [*VELOCITY, "serve", *flags],
            cwd=directory,
            env=environment_for(sys.executable),
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )
        self.url, self.log = self.stdout.readline().split()[-1], ""

    def __exit__(self, *error):
        self.kill()
        self.log += self.stderr.read()

    def reload(self, expected):
        self.send_signal(signal.SIGHUP)
        for _ in attempts():
            self.log += (line := self.stderr.readline())
            assert line, self.log
            if expected in line:
                return

    def status(self, token):
        request = Request(
            f"{self.url}health?t={token}", headers={"Authorization": f"Bearer {token}"}
        )
        try:
            with urlopen(request, timeout=DEADLINE) as response:
                return response.status
        except HTTPError as error:
            error.close()
            return error.code


@pytest.mark.slow
def test_sighup_loads_only_a_valid_file(tmp_path):
    address = f"unix:{tmp_path}/data/velocity.sock"
    with Serve(tmp_path) as server, velocity.connect(address, token=TOKEN) as old:
        jobs = old.create_collection("jobs")
        for text in [
            "",
            "access = []",
            toml("new")[:-9],
            f"token: {TOKEN}\n{toml('new')}",
            toml("new") + toml(TOKEN, "acess"),
            toml("new").replace(hashed("new"), TOKEN),
            "access = " + "[" * 5000,
            "timeout = " + "9" * 5000,
            None,
        ]:
            server.config.unlink() if text is None else server.config.write_text(text)
            server.reload("warning: the previous grants stay in use: server.toml")
            jobs.put("a", {})
            assert old.health().checks["access"].startswith("warning")
            assert server.status("new") == 401

        server.config.write_text(toml("new"))
        server.reload("reloaded the grants")
        with denied():
            jobs.get("a")
        with velocity.connect(address, token="new") as new:
            eventually(lambda: new.health().checks["access"] == "ok")
    assert "call denied" in server.log and TOKEN not in server.log


@pytest.mark.slow
@pytest.mark.parametrize("only_console", [False, True])
def test_sighup_reloads_the_tokens_of_the_web_ui(tmp_path, only_console):
    owner = (
        velocity.open(tmp_path / "data", share=True) if only_console else contextlib.nullcontext()
    )
    with owner, Serve(tmp_path) as server:
        tokens = TOKEN, "new", "page", "next"
        assert list(map(server.status, tokens)) == [200, 401, 200, 401]
        server.config.write_text(toml("new"))
        server.page_token.write_text("")
        server.reload("previous token stays in use")
        assert list(map(server.status, tokens)) == [401, 200, 200, 401]
        server.page_token.write_text("next")
        server.reload("reloaded the token")
        assert list(map(server.status, tokens)) == [401, 200, 401, 200]
    assert "request denied" in server.log and TOKEN not in server.log
