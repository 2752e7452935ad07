"""Mailboxes: memory shared between a server and a client, which may exit, fork or corrupt it."""

import gc
import itertools
import os
import signal
import socket
import struct
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest

import velocity
from support.interrupts import interrupting_signal
from support.processes.children import run_in_fork
from support.processes.owner import Owner
from support.processes.programs import Program
from support.serving import MailCaller, Raw
from support.threads import running, thread_ids
from support.waiting import DEADLINE, eventually, join, waitpid
from velocity._core.engine import ENDED, WAITING, Mailbox
from velocity.py.client.pool import Connection
from velocity.py.wire.frames import APPLY, CALL, ERROR, MAILBOX, READ, RESULT, FramedSocket

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="only Linux has mailboxes")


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
    """Return the mailbox of the most recently used connection."""
    return remote._backend.pool._idle[-1].mailbox


def test_only_unix_socket_clients_get_a_mailbox(db, server):
    for address, has_one in zip(server.addresses, [True, False]):
        with velocity.connect(address) as remote:
            assert remote["users"]["a"]["n"] == 0
            assert (mailbox_of(remote) is not None) == has_one


def test_connection_gets_at_most_one_mailbox(db, server):
    """The reply to a second request has no descriptor, as if shared memory were unavailable."""
    with MailCaller(server.addresses[0], db["users"]) as remote:
        remote.send(9, MAILBOX, b"")
        come, descriptors, _, _ = socket.recv_fds(remote.socket, 64, 1)
        assert (len(come), descriptors) == (12, [])
        assert remote.get("a")["n"] == 0


def test_large_messages_go_over_the_connection(server):
    with velocity.connect(server.addresses[0]) as remote:
        users = remote["users"]
        for size in (60_000, 70_000, 300_000):
            users.put("large", {"data": "x" * size})
            users.update("large", {"n": size})
            found = users.compare_and_swap("large", {"n": size}, {"n": 0}).current_value
            assert users["large"].to_dict() == found == {"data": "x" * size, "n": 0}
        assert mailbox_of(remote) is not None


@pytest.mark.parametrize("kind", [RESULT, 0], ids=["in the mailbox", "as a frame"])
def test_request_after_a_crash_does_not_get_an_earlier_reply(kind, tmp_path):
    """The server can die between a reply frame and its notice in the mailbox. The client has its
    result then, and reuses the connection."""
    client, peer = socket.socketpair()
    with client, peer, open(tmp_path / "mailbox", "w+b") as memory:
        memory.truncate(69_632 + 262_144)
        mailbox = Mailbox(memory.fileno(), client.fileno(), DEADLINE)
        ask = partial(mailbox.exchange, kind=CALL, payload=b"", check_alive=pytest.fail)
        os.pwrite(memory.fileno(), struct.pack("<4I", 1, 0, 3, kind), 64)  # reply 1, to id 3
        assert ask(3) == (b"" if kind else WAITING)
        os.pwrite(memory.fileno(), struct.pack("<I", 2), 132)  # request 2 is accepted
        peer.close()
        assert ask(4) is WAITING
        assert ask(5) is ENDED


def test_fork_has_its_own_mailbox(db, server):
    """Parent and child run concurrently, and each gets its own replies."""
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
    [(READ, b""), (APPLY, b"\xff" * 100), (RESULT, b""), (0, b""), (255, b"x" * 1000)],
    ids=["empty", "garbage", "a reply", "kind 0", "kind 255"],
)
def test_invalid_request_in_the_mailbox_is_rejected(kind, payload, db, server):
    with (
        MailCaller(server.addresses[0], db["users"]) as remote,
        MailCaller(server.addresses[0], db["users"]) as other,
    ):
        assert remote.ask(kind, payload) is WAITING
        assert b"received an invalid request" in Raw.read_all(remote)
        assert other.get("a")["n"] == 0


def test_invalid_call_in_the_mailbox_gets_an_error_as_on_the_socket(db, server):
    with MailCaller(server.addresses[0], db["users"]) as remote:
        assert remote.ask(CALL, b"") is WAITING
        reply = remote.channel.receive()
        with Raw(server.addresses[0]) as raw:
            raw.greet()
            raw.send(7, CALL, b"")
            assert reply.kind == ERROR and reply == raw.channel.receive()
        assert remote.get("a")["n"] == 0


def test_disconnected_clients_leave_no_threads(db, server):
    before = thread_ids()
    for _ in range(20):
        with MailCaller(server.addresses[0], db["users"]) as remote:
            assert remote.get("a")["n"] == 0
        del remote
    gc.collect()
    eventually(lambda: thread_ids() <= before)


SERVE = """
import sys, velocity
db = velocity.open()
db.create_collection("users").put("a", {"n": 0})
print(velocity.serve(db, sys.argv[1]).addresses[0], flush=True)
sys.stdin.read()
"""


def test_write_is_resent_if_the_server_is_killed_before_reading_it(db, tmp_path):
    """No server has taken the write from the mailbox, so it goes to the next server."""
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


def test_server_close_reports_accurate_outcomes_to_writers(db, tmp_path):
    """Acknowledged writes are stored, and the others are reported as not applied."""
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


def test_reply_to_an_interrupted_call_is_discarded(db, server):
    """The abandoned reply must not reach a later call."""

    class Stop(Exception):
        pass

    def stop(*_):
        raise Stop

    with interrupting_signal(stop, signal.SIGALRM), velocity.connect(server.addresses[0]) as remote:
        users = remote["users"]
        for n in range(30):
            try:
                signal.setitimer(signal.ITIMER_REAL, 0.0005)
                while True:
                    users.put("a", {"n": n})
            except Stop:
                pass
            finally:
                signal.setitimer(signal.ITIMER_REAL, 0)
            assert users.put("b", {"n": n}) == n + 1
            assert users["b"]["n"] == n


def test_interrupted_mailbox_setup_leaves_the_client_usable(db, server, monkeypatch):
    """As when a signal arrives while a new connection requests its mailbox."""

    def put_back(connection, come):
        FramedSocket.put_back(connection, come)
        raise KeyboardInterrupt

    db["users"].put("large", {"data": bytes(1 << 20)})
    with velocity.connect(server.addresses[0]) as remote:
        with monkeypatch.context() as changed, pytest.raises(KeyboardInterrupt):
            changed.setattr(Connection, "put_back", put_back)
            remote["users"].get("a")
        assert len(remote["users"]["large"]["data"]) == 1 << 20


@pytest.mark.slow
@pytest.mark.parametrize("fate", ["paused", "killed"])
def test_frequent_signals_do_not_hide_the_loss_of_the_server(tmp_path, fate):
    """Signals of a profiler or an interval timer interrupt each wait for the reply."""
    ticks, caller, done = itertools.count(), threading.get_ident(), threading.Event()
    end = time.monotonic() + DEADLINE

    def handle(number, frame):
        if next(ticks) == 20 and fate == "killed":
            owner.stop(signal.SIGKILL)

    def send_signals():
        while not done.wait(0.002) and time.monotonic() < end:
            signal.pthread_kill(caller, number)

    with (
        Owner(tmp_path, share=True) as owner,
        velocity.connect(f"unix:{tmp_path}/velocity.sock", timeout=1) as db,
        interrupting_signal(handle) as number,
        ThreadPoolExecutor(1) as pool,
    ):
        users = db.create_collection("users")
        users.put("a", {})
        owner.pause()
        pool.submit(send_signals)
        try:
            with pytest.raises(velocity.UnavailableError):
                users.put("a", {})
        finally:
            done.set()
        assert time.monotonic() < end
