"""Memory that a server shares with its clients: whoever ends, forks or leaves garbage there."""

from __future__ import annotations

import gc
import os
import signal
import socket
import subprocess
import sys
import threading
from functools import partial

import pytest

import velocity
from support.processes.children import run_in_fork
from support.processes.programs import Program
from support.serving import MailCaller, Raw
from support.threads import running
from support.waiting import eventually, join, waitpid
from velocity._core.engine import WAITING
from velocity.py.client.pool import Connection
from velocity.py.wire.frames import APPLY, MAILBOX, READ, Channel


@pytest.fixture
def db():
    with velocity.open() as db:
        db.create_collection("users").put("a", {"n": 0})
        yield db


@pytest.fixture
def server(db, tmp_path):
    with velocity.serve(db, f"unix:{tmp_path}/s.sock", "127.0.0.1:0") as server:
        yield server


def mailbox_of(remote):
    """Of the connection that was used last."""
    return remote._backend.pool._idle[-1].mailbox


def test_clients_of_this_machine_have_one(db, server):
    for address, has_one in zip(server.addresses, [True, False]):
        with velocity.connect(address) as remote:
            assert remote["users"]["a"]["n"] == 0
            assert (mailbox_of(remote) is not None) == has_one


def test_a_connection_gets_one_at_most(db, server):
    """The second request is answered without a descriptor, as where there is no memory to share."""
    with MailCaller(server.addresses[0], db["users"]) as remote:
        remote.send(9, MAILBOX, b"")
        come, descriptors, _, _ = socket.recv_fds(remote.socket, 64, 1)
        assert (len(come), descriptors) == (12, [])
        assert remote.get("a")["n"] == 0


def test_what_does_not_fit_goes_over_the_connection(server):
    with velocity.connect(server.addresses[0]) as remote:
        users = remote["users"]
        for size in (60_000, 70_000, 300_000):
            users.put("large", {"data": "x" * size})
            users.update("large", {"n": size})
            found = users.compare_and_swap("large", {"n": size}, {"n": 0}).current_value
            assert users["large"].to_dict() == found == {"data": "x" * size, "n": 0}
        assert mailbox_of(remote) is not None


def test_a_fork_has_one_of_its_own(db, server):
    """Both go on at once, and each gets its own answers."""
    with velocity.connect(server.addresses[0]) as remote:
        users = remote["users"]

        def count(name):
            for n in range(300):
                users.put(name, {"n": n})
                assert users[name]["n"] == n

        count("parent")
        thread = threading.Thread(target=count, args=("parent",))
        thread.start()
        run_in_fork(lambda: count("child"))
        join(thread)
    assert db["users"]["child"]["n"] == db["users"]["parent"]["n"] == 299


@pytest.mark.parametrize(
    ("kind", "payload"),
    [(READ, b""), (APPLY, b"\xff" * 100), (4, b""), (0, b""), (255, b"x" * 1000)],
    ids=["empty", "garbage", "a call", "kind 0", "kind 255"],
)
def test_garbage_is_refused(kind, payload, db, server):
    with (
        MailCaller(server.addresses[0], db["users"]) as remote,
        MailCaller(server.addresses[0], db["users"]) as other,
    ):
        assert remote.ask(kind, payload) is WAITING
        assert b"no request of VelocityDB" in Raw.read_all(remote)
        assert other.get("a")["n"] == 0


def test_clients_that_go_leave_no_thread(db, server):
    threads = lambda: len(os.listdir("/proc/self/task"))  # noqa: E731
    before = threads()
    for _ in range(20):
        with MailCaller(server.addresses[0], db["users"]) as remote:
            assert remote.get("a")["n"] == 0
        del remote
    gc.collect()
    eventually(lambda: threads() <= before)


SERVE = """
import sys, velocity
db = velocity.open()
db.create_collection("users").put("a", {"n": 0})
print(velocity.serve(db, sys.argv[1]).addresses[0], flush=True)
sys.stdin.read()
"""


def test_a_server_that_is_killed_before_it_looks(db, tmp_path):
    """Nobody has taken the write: it goes to the next server."""
    first = Program(
        [sys.executable, "-c", SERVE, f"unix:{tmp_path}/a"],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    )
    assert first.stdout.readline()
    with velocity.serve(db, f"unix:{tmp_path}/b"):
        with velocity.connect(f"unix:{tmp_path}/a", f"unix:{tmp_path}/b", timeout=60) as remote:
            users = remote["users"]
            users.put("a", {"n": 1})
            mailbox = mailbox_of(remote)
            asked = mailbox.count
            os.kill(first.pid, signal.SIGSTOP)
            waitpid(first.pid, os.WUNTRACED)
            thread = threading.Thread(target=users.put, args=("a", {"n": 2}))
            thread.start()
            eventually(lambda: mailbox.count > asked)
            first.kill()
            join(thread)
            assert users["a"]["n"] == 2
    first.communicate()
    assert db["users"]["a"]["n"] == 2


def test_closing_while_clients_write(db, tmp_path):
    """What was acknowledged is there, and what was not taken is told as such."""
    written = [0] * 4
    with velocity.serve(db, f"unix:{tmp_path}/s") as server:

        def write(who):
            with velocity.connect(f"unix:{tmp_path}/s", timeout=1) as remote:
                users = remote["users"]
                try:
                    while True:
                        users.put(f"u{who}", {"n": written[who] + 1})
                        written[who] += 1
                except velocity.UnavailableError as error:
                    assert error.outcome == "not-applied"

        with running(*(partial(write, who) for who in range(4))):
            eventually(lambda: min(written) > 10)
            server.close()
    assert [db["users"][f"u{who}"]["n"] for who in range(4)] == written


def test_a_call_that_is_interrupted(db, server):
    """The answer that was not waited for is nobody else's."""

    class Stop(Exception):
        pass

    def stop(*_):
        raise Stop

    before = signal.signal(signal.SIGALRM, stop)
    try:
        with velocity.connect(server.addresses[0]) as remote:
            users = remote["users"]
            for n in range(30):
                try:
                    signal.setitimer(signal.ITIMER_REAL, 0.0005)
                    while True:
                        users.put("a", {"n": n})
                except Stop:
                    pass
                assert users.put("b", {"n": n}) == n + 1
                assert users["b"]["n"] == n
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, before)


def test_a_mailbox_that_was_not_waited_for(db, server, monkeypatch):
    """As when a signal comes while a new connection asks for one."""

    def put_back(connection, come):
        Channel.put_back(connection, come)
        raise KeyboardInterrupt

    db["users"].put("large", {"data": bytes(1 << 20)})
    with velocity.connect(server.addresses[0]) as remote:
        with monkeypatch.context() as changed, pytest.raises(KeyboardInterrupt):
            changed.setattr(Connection, "put_back", put_back)
            remote["users"].get("a")
        assert len(remote["users"]["large"]["data"]) == 1 << 20
