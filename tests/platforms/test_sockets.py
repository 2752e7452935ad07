"""Sockets behave alike on Linux and macOS. These tests also run under support/imitation."""

import os
import socket
import struct
import subprocess
import sys
import tempfile
from contextlib import ExitStack

import pytest

import velocity
from support.processes.children import run_in_fork
from support.threads import run_threads
from support.waiting import DEADLINE, accept, eventually, receive
from velocity.py.platform import sockets
from velocity.py.wire.addresses import reachable
from velocity.py.wire.tcp import configure_tcp


@pytest.fixture
def deep(tmp_path):
    """A directory whose path is too long for a socket."""
    (directory := tmp_path / ("d" * 200)).mkdir()
    return directory


@pytest.fixture
def connected():
    """The two ends of a TCP connection."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        with socket.create_connection(listener.getsockname(), DEADLINE) as ours:
            with accept(listener) as theirs:
                yield ours, theirs


@pytest.mark.parametrize("temporary", ["short", "long", "missing"])
def test_threads_of_another_process_share_a_long_path(deep, monkeypatch, temporary):
    def put(number):
        with velocity.from_url(f"velocity://{deep}", timeout=DEADLINE) as db:
            db.queue("jobs").put(number)

    with tempfile.TemporaryDirectory(dir="/tmp") as short:
        paths = {"short": short, "long": str(deep), "missing": f"{short}/none"}
        monkeypatch.setenv("TMPDIR", paths[temporary])
        with velocity.from_url(f"velocity://{deep}") as db:
            assert run_in_fork(lambda: run_threads(put, 8)) == ""
            assert db.queue("jobs").counts()["ready"] == 8
        assert os.listdir(short) == []
    assert list(deep.glob("*sock*")) == []


def test_a_short_path_is_private_and_temporary(deep):
    (file := deep / ("n" * sockets.NAME_MAX)).touch()
    with reachable(str(file)) as path:
        assert len(path) <= sockets.PATH_MAX and file.samefile(path)
        assert os.stat(os.path.dirname(os.path.dirname(path))).st_mode & 0o077 == 0
    assert file.exists() and not os.path.exists(path)


@pytest.mark.other_user
@pytest.mark.skipif(os.getuid() != 0, reason="needs root to switch users")
def test_a_short_path_needs_no_access_to_the_temporary_directory(deep, monkeypatch):
    def reach():
        os.seteuid(65534)
        with reachable(str(file)) as path:
            assert file.samefile(path)

    deep.chmod(0o755)
    (file := deep / "file").touch()
    with tempfile.TemporaryDirectory(dir="/tmp") as private:
        monkeypatch.setenv("TMPDIR", private)
        assert run_in_fork(reach) == ""


OLD_HEADERS = """
import os, socket
option = vars(socket).pop("TCP_USER_TIMEOUT", None)
vars(os).pop("O_PATH", None)
import velocity
from velocity.py.platform.sockets import set_send_timeout

with velocity.open(sys.argv[1], share=True), socket.socket() as connection:
    set_send_timeout(connection, 3)
    assert option is None or connection.getsockopt(socket.IPPROTO_TCP, option) == 3000
"""


def test_python_may_have_been_built_with_old_headers(deep):
    program = f"import sys; sys.path[:] = {sys.path!r}\n{OLD_HEADERS}"
    subprocess.run([sys.executable, "-c", program, deep], check=True, timeout=DEADLINE)


def test_a_name_that_cannot_be_shortened_is_rejected(deep):
    with pytest.raises(velocity.ConfigError, match="socket path must be at most"):
        velocity.connect(f"unix:{deep}/{'n' * 100}", timeout=0)


def test_a_server_with_a_full_backlog_keeps_its_address(tmp_path):
    path = str(tmp_path / "s")
    with velocity.open() as db, ExitStack() as stack:
        stack.enter_context(socket.create_server(path, family=socket.AF_UNIX, backlog=1))
        with pytest.raises(BlockingIOError if sys.platform == "linux" else ConnectionRefusedError):
            for _ in range(10):
                waiting = stack.enter_context(socket.socket(socket.AF_UNIX))
                waiting.setblocking(False)
                waiting.connect(path)
        with pytest.raises(velocity.StorageError, match="already in use"):
            velocity.serve(db, f"unix:{path}")


def test_a_reset_is_reported_by_the_next_use_and_not_by_an_option(connected):
    ours, theirs = connected
    theirs.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    theirs.close()
    eventually(lambda: sockets.has_hung_up(ours))
    configure_tcp(ours)
    sockets.set_send_timeout(ours, 3)
    with pytest.raises(ConnectionError):
        ours.send(b"x")


def test_a_half_closed_connection_is_detected_and_shut_down(connected):
    ours, theirs = connected
    theirs.sendall(b"unread")
    assert not sockets.tcp_has_ended(ours)
    theirs.shutdown(socket.SHUT_WR)
    eventually(lambda: sockets.tcp_has_ended(ours))
    sockets.shut_down(ours.shutdown)
    assert receive(theirs) == b""
